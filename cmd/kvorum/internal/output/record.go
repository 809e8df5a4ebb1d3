package output

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/records"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/printable"
)

// RecordFormatHelp describes the record format placeholders that produce and consume share.
const RecordFormatHelp = "Format placeholders:\n\n" +
	"  %t topic    %p partition    %o offset    %d timestamp    %k key    %v value\n" +
	"  %h{...}       headers; use %k and %v inside the braces\n" +
	"  %T %K %V %H   length of the topic, key and value, and the number of headers\n" +
	"  \\n \\t \\xNN    escape sequences; %% is a literal percent sign\n\n" +
	"Modifiers such as %v{hex}, %v{base64} and %K{big32} change how a string or a number is encoded."

func appendJSON(b []byte, r *kgo.Record) ([]byte, error) {
	text, err := json.Marshal(records.FromClient(r))
	return append(append(b, printable.JSON(text)...), '\n'), err
}

// RecordFormatter returns a function that formats records according to layout, or as JSON. Records are byte-exact unless to is a terminal.
func RecordFormatter(to io.Writer, flag, layout string) (func([]byte, *kgo.FetchPartition, *kgo.Record) ([]byte, error), error) {
	if layout == JSON {
		return func(b []byte, _ *kgo.FetchPartition, r *kgo.Record) ([]byte, error) { return appendJSON(b, r) }, nil
	}
	f, err := kgo.NewRecordFormatter(layout)
	if err != nil {
		return nil, exit.UsageError(fmt.Sprintf("%s: %v", flag, err))
	}
	// A layout with its own control characters, such as colors, asks for raw output.
	escape := IsTerminal(to) && !strings.Contains(layout, `\x`) && !strings.Contains(layout, `\r`) && !strings.ContainsAny(layout, "\x1b\r")
	return func(b []byte, p *kgo.FetchPartition, r *kgo.Record) ([]byte, error) {
		if escape {
			return append(b, EscapeRecord(f.AppendPartitionRecord(nil, p, r))...), nil
		}
		return f.AppendPartitionRecord(b, p, r), nil
	}, nil
}
