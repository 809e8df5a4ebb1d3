// Package textfile reads text files in the encodings that editors produce: UTF-8 with or without a byte order mark, and the UTF-16 that PowerShell's
// > and Windows editors write. Use it for any file that a user may have edited.
package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"kvorum/internal/bounded/readall"
)

// Read returns the contents of a file as UTF-8, without a byte order mark and with \n line endings. A file without a byte order mark must already be
// UTF-8; Read does not guess other encodings.
func Read(path string) (string, error) {
	text, err := ReadProperties(path)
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
	text, _, err := transform.Bytes(encoding.BOMOverride(transform.Nop), content)
	if err != nil {
		return "", fmt.Errorf("%s: decode text: %w", path, err)
	}
	if bytes.IndexByte(text, 0) >= 0 {
		return "", fmt.Errorf("%s is a binary file, or UTF-16 without a byte order mark; save it as UTF-8", path)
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

// Lines returns a reader for line-oriented text of any length. It converts \r\n to \n and ensures that the last line also ends with \n. Input without
// a byte order mark is not decoded.
func Lines(r io.Reader) io.Reader {
	return &lines{from: bufio.NewReader(r), ended: true}
}

// minBOMByte is the lowest first byte of a byte order mark. Checking it first means that a short line typed by a user does not block waiting for
// enough bytes to form a mark.
const minBOMByte = 0xEF

type lines struct {
	from  *bufio.Reader
	begun bool
	ended bool // whether the last byte ended a line
}

// Read returns the available data without waiting for more, because the input may be interactive.
func (l *lines) Read(p []byte) (n int, err error) {
	if !l.begun {
		l.begun = true
		if l.marked() {
			l.from = bufio.NewReader(transform.NewReader(l.from, encoding.BOMOverride(transform.Nop)))
		}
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

// marked reports whether the input may start with a byte order mark and should be decoded.
func (l *lines) marked() bool {
	if first, _ := l.from.Peek(1); len(first) == 0 || first[0] < minBOMByte {
		return false
	}
	switch mark, _ := l.from.Peek(2); string(mark) {
	case "\xff\xfe":
		return l.isUTF16(binary.LittleEndian)
	case "\xfe\xff":
		return l.isUTF16(binary.BigEndian)
	}
	return true // a UTF-8 mark, or no mark, in which case decoding changes nothing
}

// isUTF16 reports whether the data after a UTF-16 byte order mark is text, up to the end of the first line or of the buffer. Binary data can start
// with the same bytes, for example a small negative number in a record.
func (l *lines) isUTF16(order binary.ByteOrder) bool {
	latin := false // text contains spaces or digits, whereas two arbitrary bytes usually decode as a Chinese character
	for n := 4; n <= l.from.Size(); n += 2 {
		seen, _ := l.from.Peek(n)
		if len(seen) < n {
			return latin && len(seen)%2 == 0 && seen[len(seen)-1] != '\n'
		}
		r := rune(order.Uint16(seen[n-2:]))
		switch {
		case r == '\n':
			return true
		case r != '\t' && r != '\r' && !unicode.In(r, unicode.Cf, unicode.Cs) && !unicode.IsGraphic(r):
			return false
		}
		latin = latin || r <= unicode.MaxLatin1
	}
	return latin
}
