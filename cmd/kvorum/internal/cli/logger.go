package cli

import (
	"io"
	"log/slog"

	"kvorum/cmd/kvorum/internal/exit"
)

// NewLogger returns a logger that writes to w. level is the value of --log-level.
func NewLogger(w io.Writer, level string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, exit.UsageError("invalid --log-level: must be debug, info, warn or error")
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: l, ReplaceAttr: plainErrors})), nil
}

// plainErrors logs only the message of an error. Some error types would otherwise also print a stack trace.
func plainErrors(_ []string, a slog.Attr) slog.Attr {
	if err, ok := a.Value.Any().(error); ok {
		a.Value = slog.StringValue(err.Error())
	}
	return a
}
