package topic

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/internal/textfile"
)

var (
	// sized matches formats with length prefixes or binary numbers, whose input can contain arbitrary bytes.
	sized          = regexp.MustCompile(`%[TKV]|\{(big|little|byte)`)
	startsWithJSON = regexp.MustCompile(`^%[tkv]\{json\}`)
	endsWithJSON   = regexp.MustCompile(`^%.*\{json\}$`)
)

// recordInput reads the records of `kvorum topic produce`.
type recordInput struct {
	records *kgo.RecordReader
	// buffer is shared with records, because bufio.NewReader does not wrap a bufio.Reader again.
	buffer *bufio.Reader
	// counter is nil unless the format contains JSON.
	counter *lineCounter
	// between lists the characters to skip before a record. A JSON value ends at its last token, so the newline after it belongs to no record.
	between string
}

func newRecordInput(from io.Reader, format string) (in *recordInput, err error) {
	in = new(recordInput)
	isText := !sized.MatchString(format)
	if isText && (strings.HasSuffix(format, `\n`) || strings.HasSuffix(format, "\n") || endsWithJSON.MatchString(format)) {
		from = textfile.Lines(from)
	}
	if startsWithJSON.MatchString(format) {
		in.between = " \t\r\n"
	} else if isText && endsWithJSON.MatchString(format) {
		in.between = "\n"
	}
	if strings.Contains(format, "{json}") {
		in.counter = new(lineCounter)
		from = io.TeeReader(from, in.counter)
	}
	in.buffer = bufio.NewReader(from)
	in.records, err = kgo.NewRecordReader(in.buffer, format)
	return in, err
}

// next returns the next record, or io.EOF at the end of the input.
func (in *recordInput) next() (*kgo.Record, error) {
	for in.between != "" {
		ahead, err := in.buffer.Peek(1)
		if err != nil {
			return nil, err
		}
		if !bytes.ContainsAny(ahead, in.between) {
			break
		}
		_, _ = in.buffer.Discard(1) // Discarding a buffered byte cannot fail.
	}
	r, err := in.records.ReadRecord()
	if err != nil && !errors.Is(err, io.EOF) && in.counter != nil {
		unread, _ := in.buffer.Peek(in.buffer.Buffered())
		return nil, fmt.Errorf("line %d: %w", 1+in.counter.newlines-bytes.Count(unread, []byte("\n")), err)
	}
	return r, err
}

// lineCounter counts the newlines that are written to it.
type lineCounter struct{ newlines int }

func (c *lineCounter) Write(p []byte) (int, error) {
	c.newlines += bytes.Count(p, []byte("\n"))
	return len(p), nil
}
