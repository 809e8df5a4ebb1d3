package protocol

import (
	_ "embed"
	"fmt"
	"strconv"
	"strings"
)

// A shape describes the layout of the body of one request version. kmsg does the decoding, but it trusts the counts in a frame. It allocates an array
// before reading the elements, which can take 80 times the size of a malicious frame. It also keeps iterating over a tag count of 4 billion after the
// data has ended, which takes 30 seconds of CPU time for a 20-byte frame. Every body is therefore validated against its shape first (check.go),
// without allocating, and is decoded only if its counts are consistent with its size.
type shape []field

// field is one element of a shape.
type field struct {
	kind     byte // as in shapes.txt; '(' is a nullable struct
	nullable bool
	inner    shape   // array element or struct
	tags     []shape // known tagged fields of a 'T', indexed by tag
	min      int     // minimum size on the wire
	fixed    bool    // always exactly min bytes
}

//go:embed shapes.txt
var shapesText string

// widths holds the minimum size in bytes of each field kind.
var widths = map[byte]int{'1': 1, '2': 2, '4': 4, '8': 8, 'u': 16, 's': 2, 'c': 1, 'b': 4, 'd': 1, '[': 4, '<': 1, '(': 1, 'T': 1}

// parseShapes parses the format of shapes.txt into a map by API key and version. The text is compiled in, so a syntax error panics at startup.
func parseShapes(text string) map[Key]map[int16]shape {
	shapes := make(map[Key]map[int16]shape)
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if strings.HasPrefix(line, "#") {
			continue
		}
		key, rest, _ := strings.Cut(line, " ") // avoids fmt, because this runs at every program start
		versions, fields, _ := strings.Cut(rest, " ")
		from, to, _ := strings.Cut(versions, "-")
		s, rest := parseShape(fields)
		if rest != "" {
			panic(fmt.Sprintf("protocol: shape line %q: trailing %q", line, rest))
		}
		k := Key(number(line, key))
		if shapes[k] == nil {
			shapes[k] = make(map[int16]shape)
		}
		for v := number(line, from); v <= number(line, to); v++ {
			shapes[k][v] = s
		}
	}
	return shapes
}

func number(line, text string) int16 {
	n, err := strconv.ParseInt(text, 10, 16)
	if err != nil {
		panic(fmt.Sprintf("protocol: shape line %q: %v", line, err))
	}
	return int16(n)
}

// parseShape parses fields up to the end of text or a closing delimiter, which it does not consume.
func parseShape(text string) (s shape, rest string) {
	for text != "" && !strings.ContainsRune("]>);}", rune(text[0])) {
		var f field
		if f.nullable = text[0] == '?'; f.nullable {
			text = text[1:]
		}
		f.kind, text = text[0], text[1:]
		width, known := widths[f.kind]
		if !known {
			panic("protocol: unknown shape kind " + strconv.QuoteRune(rune(f.kind)))
		}
		f.min = width
		f.fixed = strings.IndexByte("1248u", f.kind) >= 0
		switch {
		case f.kind == '[' || f.kind == '<' || f.kind == '(':
			f.inner, text = parseShape(text)
			text = text[1:]
		case f.kind == 'T' && strings.HasPrefix(text, "{"):
			for text = text[1:]; text[0] != '}'; text = text[1:] {
				var tag shape
				tag, text = parseShape(text)
				f.tags = append(f.tags, tag)
			}
			text = text[1:]
		}
		s = append(s, f)
	}
	return s, text
}

// minBytes returns the minimum size of s on the wire.
func (s shape) minBytes() (n int) {
	for i := range s {
		n += s[i].min
	}
	return n
}

// fixedBytes returns the exact size of s, or 0 if the size is variable.
func (s shape) fixedBytes() int {
	for i := range s {
		if !s[i].fixed {
			return 0
		}
	}
	return s.minBytes()
}

// flexible reports whether s is a flexible version (KIP-482), which ends with tagged fields.
func (s shape) flexible() bool { return len(s) > 0 && s[len(s)-1].kind == 'T' }
