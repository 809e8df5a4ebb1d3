package cli

import (
	"encoding"
	"fmt"
	"io"
	"log/slog"
	"reflect"

	"kvorum/cmd/kvorum/internal/exit"
)

// The values of --log-format.
const (
	TextLogs = "text"
	JSONLogs = "json"
)

// NewLogger returns a logger that writes to w. level and format are the values of --log-level and --log-format.
func NewLogger(w io.Writer, level, format string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, exit.UsageError("invalid --log-level: must be debug, info, warn or error")
	}
	switch format {
	case TextLogs:
		return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: l, ReplaceAttr: plainErrors})), nil
	case JSONLogs:
		return slog.New(withUniqueKeys(slog.NewJSONHandler(w, &slog.HandlerOptions{Level: l, ReplaceAttr: plainValues}))), nil
	}
	return nil, exit.UsageError("invalid --log-format: must be text or json")
}

// plainErrors logs only the message of an error. Some error types would otherwise also print a stack trace.
func plainErrors(_ []string, a slog.Attr) slog.Attr {
	if err, ok := a.Value.Any().(error); ok {
		a.Value = slog.StringValue(err.Error())
	}
	return a
}

// plainValues gives a value the same text as in text logs, unless it is a number or a Boolean. The JSON handler would otherwise ignore String methods
// and encode the fields of a struct, including any that the method hides.
func plainValues(groups []string, a slog.Attr) slog.Attr {
	a = plainErrors(groups, a)
	if kind := a.Value.Kind(); kind != slog.KindAny && kind != slog.KindDuration {
		return a
	}
	switch v := a.Value.Any().(type) {
	case encoding.TextMarshaler:
		if text, err := v.MarshalText(); err == nil {
			return slog.String(a.Key, string(text))
		}
	case []byte:
		return slog.String(a.Key, string(v))
	case fmt.Stringer:
	default:
		// A typed number, such as a broker ID, stays a number, so that an attribute has one type on all lines.
		if n := reflect.ValueOf(v); n.CanInt() {
			return slog.Int64(a.Key, n.Int())
		} else if n.CanUint() {
			return slog.Uint64(a.Key, n.Uint())
		}
	}
	return slog.String(a.Key, fmt.Sprintf("%+v", a.Value.Any()))
}
