// Package textfile reads text files in the encodings that editors produce: UTF-8 with or without a byte order mark, and the UTF-16 that PowerShell's
// > and Windows editors write. Use it for any file that a user may have edited.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"kvorum/internal/bounded/readall"
)

// Read returns the contents of a file as UTF-8, without a byte order mark and with \n line endings. A file without a byte order mark must already be
// UTF-8; Read does not guess other encodings.
func Read(path string) (string, error) {
	content, err := readall.File(path)
	if err != nil {
		return "", err
	}
	return Decode(path, content)
}

// Decode is like Read for content that the caller has read from path.
func Decode(path string, content []byte) (string, error) {
	text, err := DecodeProperties(path, content)
	if err != nil {
		return "", err
	}
	if at := invalid(text); at < len(text) {
		return "", fmt.Errorf("%s: line %d is not valid UTF-8; save the file as UTF-8", path, 1+strings.Count(text[:at], "\n"))
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), nil
}

// ReadProperties is like Read, but returns a file without a byte order mark unchanged and does not convert line endings. It is for secrets and for
// properties files, whose comments may be in any encoding, as in Java. config.Parse validates the keys and values.
func ReadProperties(path string) (string, error) {
	content, err := readall.File(path)
	if err != nil {
		return "", err
	}
	return DecodeProperties(path, content)
}

// DecodeProperties is like ReadProperties for content that the caller has read from path.
func DecodeProperties(path string, content []byte) (string, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), content)
	if err != nil {
		return "", fmt.Errorf("%s: decode text: %w", path, err)
	}
	if bytes.IndexByte(text, 0) >= 0 {
		return "", fmt.Errorf("%s is a binary file, or UTF-16 without a byte order mark; save it as UTF-8", path)
	}
	if hasUTF16Mark(content) && bytes.ContainsRune(text, utf8.RuneError) { // The decoder replaces what it cannot decode.
		return "", fmt.Errorf("%s has a UTF-16 byte order mark, but is not valid UTF-16; save it as UTF-8", path)
	}
	return string(text), nil
}

// invalid returns the index of the first invalid UTF-8 byte in text, or len(text) if there is none.
func invalid(text string) int {
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		if r == utf8.RuneError && size == 1 {
			return i
		}
		i += size
	}
	return len(text)
}

// NewReader decodes a stream that is known to be text, such as JSON, according to its byte order mark. It must not read records that may be binary, which
// can start with the same bytes as a mark.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// hasUTF16Mark reports whether data starts with a UTF-16 byte order mark.
func hasUTF16Mark(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff"))
}

// errUTF16Records is the error for lines that could be UTF-16 text as well as binary records. Either guess would store wrong records for some input.
var errUTF16Records = errors.New("the input starts with a UTF-16 byte order mark, but records may be binary and are never transcoded: " +
	"convert text with `iconv -f UTF-16 -t UTF-8`, or give binary records to `kvorum topic produce` in a format such as `%v{hex}\\n` or `%V{big32}%v`")

// Lines returns a reader for records that are separated by line endings. It skips a UTF-8 byte order mark, converts \r\n to \n and ensures that the last
// line also ends with \n. It fails on a UTF-16 byte order mark.
func Lines(r io.Reader) io.Reader {
	return &lines{from: bufio.NewReader(r), ended: true}
}

type lines struct {
	from  *bufio.Reader
	begun bool
	ended bool // whether the last byte ended a line
}

// Read returns the available data without waiting for more, because the input may be interactive.
func (l *lines) Read(p []byte) (n int, err error) {
	if !l.begun {
		if err := l.skipMark(); err != nil {
			return 0, err
		}
		l.begun = true
	}
	for n < len(p) && (n == 0 || l.from.Buffered() > 0) {
		c, err := l.from.ReadByte()
		if errors.Is(err, io.EOF) && !l.ended {
			c, err = '\n', nil
		}
		if err != nil {
			if n > 0 {
				return n, nil // the next Read returns the error
			}
			return 0, err
		}
		if c == '\r' {
			if next, _ := l.from.Peek(1); len(next) == 1 && next[0] == '\n' {
				continue
			}
		}
		p[n], l.ended = c, c == '\n'
		n++
	}
	return n, nil
}

// skipMark checks the first byte on its own, so that a short line from a terminal does not wait for enough bytes to form a mark.
func (l *lines) skipMark() error {
	const mark = "\ufeff" // No other mark starts with a lower byte.
	if first, _ := l.from.Peek(1); string(first) < mark[:1] {
		return nil
	}
	start, _ := l.from.Peek(len(mark))
	if hasUTF16Mark(start) {
		return errUTF16Records
	}
	if string(start) == mark {
		_, _ = l.from.Discard(len(mark)) // Discarding buffered bytes cannot fail.
	}
	return nil
}
