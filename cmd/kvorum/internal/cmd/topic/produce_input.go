package topic

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/textfile"
	"kvorum/internal/unixtime"
)

var (
	// sized matches formats with length prefixes or binary numbers, whose input can contain arbitrary bytes.
	sized          = regexp.MustCompile(`%[TKV]|\{(big|little|byte)`)
	startsWithText = regexp.MustCompile(`^%[tkv]\{(json|hex|base64)\}`)
	startsWithJSON = regexp.MustCompile(`^%[tkv]\{json\}`)
	endsWithJSON   = regexp.MustCompile(`^%.*\{json\}$`)
)

// noTimestamp is what `kvorum topic consume` prints for a record without a timestamp.
const noTimestamp = -1

// recordInput reads the records of `kvorum topic produce`.
type recordInput struct {
	source  recordLimiter
	records *kgo.RecordReader
	// buffer is shared with records, because bufio.NewReader does not wrap a bufio.Reader again.
	buffer *bufio.Reader
	// counter is nil unless the format contains JSON.
	counter *lineCounter
	// between lists the characters to skip before a record. A JSON value ends at its last token, so the newline after it belongs to no record.
	between string
	// timed is set if the format has a timestamp. count is the number of the current record.
	timed bool
	count int
	// inSeconds is set once a timestamp appears to be in seconds. It is stored unchanged, so that such records can be copied with a pipe.
	inSeconds bool
}

// newRecordInput follows a UTF-16 byte order mark only if the input starts with a field that must be text: by its format, or because jsonFirst is
// set. Any other first field may be binary.
func newRecordInput(from io.Reader, format string, jsonFirst bool, limit int64) (in *recordInput, err error) {
	in = &recordInput{timed: strings.Contains(strings.ReplaceAll(format, "%%", ""), "%d")}
	in.source = recordLimiter{from: from, limit: limit}
	from = &in.source
	isText := !sized.MatchString(format)
	if isText && (jsonFirst || startsWithText.MatchString(format)) {
		from = textfile.NewReader(from)
	}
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
	in.source.read = 0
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
	if in.count++; in.timed && err == nil && r.Timestamp.UnixMilli() != noTimestamp {
		if ms := r.Timestamp.UnixMilli(); unixtime.IsPresentDay(ms, time.Second) {
			in.inSeconds = true
		} else if err := unixtime.CheckMillis(ms); err != nil {
			return nil, fmt.Errorf("record %d: %w", in.count, err)
		}
	} else if in.timed && err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("record %d does not match --format, in which %%d is an integer of Unix milliseconds: %w", in.count, err)
	} else if errors.Is(err, io.ErrUnexpectedEOF) && in.counter == nil {
		err = fmt.Errorf("record %d does not match --format: check for a blank line or a missing separator: %w", in.count, err)
	}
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

// inputLimit returns the limit on the input for one record. Hexadecimal and JSON input is larger than the record that it encodes.
func inputLimit(maxRecordBytes int64) int64 { return 32<<20 + 8*maxRecordBytes }

// recordLimiter fails if one record takes more than limit bytes of input, because the record reader buffers until it finds a delimiter.
type recordLimiter struct {
	from        io.Reader
	read, limit int64
}

func (l *recordLimiter) Read(p []byte) (int, error) {
	if l.read > l.limit {
		return 0, fmt.Errorf("no record ends within %s of input: check --format, or raise --max-message-bytes", output.Bytes(l.limit))
	}
	n, err := l.from.Read(p)
	l.read += int64(n)
	return n, err
}
