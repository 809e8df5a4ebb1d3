// Package jsontext builds JSON text of bounded size for the record decoders. A tiny record can expand to arbitrarily long text: an Avro array of a
// million nulls takes four bytes.
//
//kvorum:pure
package jsontext

import (
	"errors"
	"math"
	"strconv"
	"unicode/utf8"
)

// MaxBytes is the maximum size of the text in bytes. The last value can exceed it by an amount bounded by the sizes of the schema and the record.
const MaxBytes = 16 << 20

// ErrLong indicates that the text exceeds the maximum size.
var ErrLong = errors.New("the decoded JSON exceeds the limit of 16 MiB")

// Text is an append-only JSON buffer.
type Text []byte

// Check returns ErrLong if the text is too long. Decoders call it before every value, so that they stop early.
func (t *Text) Check() error {
	if len(*t) > MaxBytes {
		return ErrLong
	}
	return nil
}

// Raw appends a JSON fragment verbatim.
func (t *Text) Raw(json string) { *t = append(*t, json...) }

// Next appends a comma, except at the start of the text, an array or an object.
func (t *Text) Next() {
	if n := len(*t); n > 0 && (*t)[n-1] != '[' && (*t)[n-1] != '{' {
		*t = append(*t, ',')
	}
}

// Name starts an object member.
func (t *Text) Name(name string) {
	t.Next()
	t.String(name)
	*t = append(*t, ':')
}

// Int appends an integer.
func (t *Text) Int(n int64) { *t = strconv.AppendInt(*t, n, 10) }

// Float appends a 32-bit or 64-bit float. NaN, Infinity and -Infinity, which JSON cannot represent, become strings.
func (t *Text) Float(f float64, bits int) {
	switch {
	case math.IsNaN(f):
		t.String("NaN")
		return
	case math.IsInf(f, 1):
		t.String("Infinity")
		return
	case math.IsInf(f, -1):
		t.String("-Infinity")
		return
	}
	format := byte('f')
	if size := math.Abs(f); size != 0 && (size < 1e-6 || size >= 1e21) {
		format = 'e'
	}
	*t = strconv.AppendFloat(*t, f, format, -1, bits)
}

const hex = "0123456789abcdef"

// String appends a quoted string. It replaces invalid UTF-8 with U+FFFD.
func (t *Text) String(s string) {
	b := append(*t, '"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case r == '\n':
			b = append(b, '\\', 'n')
		case r == '\t':
			b = append(b, '\\', 't')
		case r < ' ' || r == 0x7f:
			b = append(b, '\\', 'u', '0', '0', hex[r>>4], hex[r&15])
		default:
			b = utf8.AppendRune(b, r)
		}
	}
	*t = append(b, '"')
}
