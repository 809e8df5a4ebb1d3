// Package jsonvalue parses the JSON that users supply for records, and builds errors that locate the part of a value that does not match a schema.
//
//kvorum:pure
package jsonvalue

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/jsonfile"
)

// MaxBytes is the maximum size of the input in bytes. It equals the limit for JSON decoded from a record.
const MaxBytes = 16 << 20

var errLong = errors.New("the JSON exceeds the limit of 16 MiB")

// ErrEncoding indicates that the input is not UTF-8. Parsing it would lose characters.
var ErrEncoding = errors.New("invalid UTF-8")

// Parse parses one JSON value. The result is nil, bool, string, json.Number, []any or map[string]any.
func Parse(text []byte) (v any, err error) {
	if len(text) > MaxBytes {
		return nil, errLong
	}
	if !utf8.Valid(text) {
		return nil, ErrEncoding
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, errors.New("invalid JSON: the input is empty")
	}
	// The caller reports the position of a single line, such as one record of an input file.
	if bytes.ContainsRune(bytes.TrimSpace(text), '\n') && !json.Valid(text) {
		return nil, fmt.Errorf("invalid JSON: %w", jsonfile.Unmarshal(text, &v))
	}
	d := jsondoc.Large().NewDecoder(text)
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, errors.New("invalid JSON: unexpected end of input")
		}
		return nil, fmt.Errorf("invalid JSON: %w", err)
	}
	if rest := bytes.TrimSpace(text[d.InputOffset():]); len(rest) > 0 {
		return nil, fmt.Errorf("unexpected %.40q after the JSON value", rest)
	}
	return v, nil
}

// Error describes a value that does not match a schema.
type Error struct {
	steps []string // path from the value up to the root
	why   string
}

// Depth returns the nesting depth of the value. The root has depth 0.
func (e *Error) Depth() int { return len(e.steps) }

// Error returns the path of the value, such as lines[2].sku, followed by the reason.
func (e *Error) Error() string {
	var path strings.Builder
	for _, step := range slices.Backward(e.steps) {
		if path.Len() > 0 && step[0] != '[' {
			path.WriteByte('.')
		}
		path.WriteString(step)
	}
	if path.Len() > 0 {
		path.WriteString(": ")
	}
	return path.String() + e.why
}

// Errorf returns an error about the current value. Callers that process the enclosing values add the path with In or At.
func Errorf(format string, args ...any) error { return &Error{why: fmt.Sprintf(format, args...)} }

// Mismatch returns an error which states that v is not the expected kind of value.
func Mismatch(v any, expected string) error {
	return &Error{why: "expected " + expected + ", got " + Brief(v)}
}

// In prepends an object member to the path of err.
func In(name string, err error) error {
	if name == "" || strings.ContainsAny(name, ".[] \"") {
		name = "[" + strconv.Quote(name) + "]"
	}
	return within(name, err)
}

// At prepends a list index to the path of err.
func At(i int, err error) error { return within("["+strconv.Itoa(i)+"]", err) }

// Deeper returns the more informative of two errors from alternative interpretations of a value. It prefers a fatal error, and otherwise the mismatch
// with the longer path. If a is nil, it returns b.
func Deeper(a, b error) error {
	x, fitA := a.(*Error)
	y, fitB := b.(*Error)
	if a == nil || fitA && (!fitB || y.Depth() > x.Depth()) {
		return b
	}
	return a
}

func within(step string, err error) error {
	if e, ok := err.(*Error); ok {
		e.steps = append(e.steps, step)
	}
	return err
}

// OneOf formats a list of alternatives for an error message, and truncates a long list.
func OneOf(names []string) string {
	if limit := 20; len(names) > limit {
		return fmt.Sprintf("one of %s and %d others", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	return "one of " + strings.Join(names, ", ")
}

// Brief formats a value for an error message.
func Brief(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
	case string:
		if cut := 40; len(v) > cut {
			return strconv.Quote(strings.ToValidUTF8(v[:cut], "")) + "…"
		}
		return strconv.Quote(v)
	case []any:
		return "a list"
	case map[string]any:
		return "an object"
	}
	return fmt.Sprintf("%.40v", v)
}

// maxExactInt is the limit up to which a float64 represents every integer exactly.
const maxExactInt = 1 << 53

// Int converts n to a signed integer of the given bit size. It also accepts forms such as 1.0 and 1e3.
func Int(n json.Number, bits int) (int64, bool) {
	i, err := strconv.ParseInt(string(n), 10, bits)
	if err == nil || !strings.ContainsAny(string(n), ".eE") {
		return i, err == nil
	}
	f, err := n.Float64()
	if err != nil || f != math.Trunc(f) || math.Abs(f) > maxExactInt {
		return 0, false
	}
	i = int64(f)
	return i, i>>(bits-1) == 0 || i>>(bits-1) == -1
}

// Uint is like Int, for unsigned integers.
func Uint(n json.Number, bits int) (uint64, bool) {
	if u, err := strconv.ParseUint(string(n), 10, bits); err == nil {
		return u, true
	}
	i, ok := Int(n, 64)
	return uint64(i), ok && i >= 0 && uint64(i)>>(bits-1)>>1 == 0
}

// Float converts v to a 32-bit or 64-bit float. It also accepts the strings NaN, Infinity and -Infinity, which JSON has no numbers for.
func Float(v any, bits int) (float64, bool) {
	switch v := v.(type) {
	case json.Number:
		f, err := strconv.ParseFloat(string(v), bits)
		return f, err == nil
	case string:
		f, err := strconv.ParseFloat(v, bits)
		return f, err == nil && (math.IsNaN(f) || math.IsInf(f, 0))
	}
	return 0, false
}
