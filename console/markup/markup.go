// Package markup generates HTML for the console. It always escapes text and attribute values, so user-supplied names, records and configs can never
// become markup.
//
// Pages are Go expressions instead of templates, so that the compiler checks every field that a page uses.
//
//kvorum:pure
package markup

import (
	"html"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Part is a component of an element: an attribute, a child element or text.
type Part interface{ addTo(*Element) }

// Element is an HTML element with its attributes and children.
type Element struct {
	name  string
	attrs []Attr
	parts []Part
}

// Attr is an attribute. Attributes that hold a URL must be created with To or Local.
type Attr struct {
	name, value string
	rooted      bool // The value is an absolute path, to which rendering adds the path prefix.
}

// Text is text content. It is escaped on output.
type Text string

// Parts is a sequence of parts.
type Parts []Part

func (e *Element) addTo(to *Element) { to.parts = append(to.parts, e) }
func (a Attr) addTo(to *Element)     { to.attrs = append(to.attrs, a) }
func (t Text) addTo(to *Element)     { to.parts = append(to.parts, t) }
func (p Parts) addTo(to *Element) {
	for _, part := range p {
		if part != nil {
			part.addTo(to)
		}
	}
}

// El returns an element. It skips nil parts.
func El(name string, parts ...Part) *Element {
	e := &Element{name: name}
	Parts(parts).addTo(e)
	return e
}

// A returns an attribute. It panics for attributes that can hold a URL.
func A(name, value string) Attr {
	switch name {
	case "href", "src", "action", "hx-get", "style":
		panic("markup: " + name + " is not allowed in A: use To or Local for URLs")
	}
	return Attr{name: name, value: value}
}

// Class returns a class attribute.
func Class(name string) Attr { return A("class", name) }

// Local returns an attribute whose value is a trusted URL built by the program.
func Local(name, address string) Attr { return Attr{name, address, strings.HasPrefix(address, "/")} }

// To returns an href to the page with the given path segments. A segment may contain any character.
func To(segments ...string) Attr {
	return Local("href", Path(segments...))
}

// Path returns a URL path with each segment escaped.
func Path(segments ...string) string {
	var b strings.Builder
	for _, s := range segments {
		b.WriteByte('/')
		b.WriteString(escapeSegment(s))
	}
	return b.String()
}

// escapeSegment percent-encodes every byte that can be special in a URL. It also encodes a segment that consists only of dots, which browsers and
// servers would treat as a directory reference.
func escapeSegment(s string) string {
	dots := strings.Trim(s, ".") == ""
	var b strings.Builder
	for _, c := range []byte(s) {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '-', c == '_', c == '~', c == '.' && !dots:
			b.WriteByte(c)
		default:
			b.WriteString("%" + strings.ToUpper(strconv.FormatUint(uint64(c)+0x100, 16)[1:]))
		}
	}
	return b.String()
}

// Number formats an integer as text.
func Number[N ~int | ~int32 | ~int64](n N) Text { return Text(strconv.FormatInt(int64(n), 10)) }

// void lists the elements that have no end tag.
var void = map[string]bool{"meta": true, "link": true, "input": true, "br": true, "hr": true}

// Page renders a complete HTML document. It adds prefix to every URL that is an absolute path.
func Page(prefix string, e *Element) []byte { return e.append([]byte("<!doctype html>\n"), prefix) }

// Inner is like Page, but renders parts without an enclosing element.
func Inner(prefix string, parts ...Part) []byte { return El("div", parts...).content(nil, prefix) }

func (e *Element) append(to []byte, prefix string) []byte {
	to = append(append(to, '<'), e.name...)
	for _, a := range e.attrs {
		to = append(append(append(to, ' '), a.name...), `="`...)
		if a.rooted {
			a.value = prefix + a.value
		}
		to = append(append(to, html.EscapeString(strings.ToValidUTF8(a.value, "\uFFFD"))...), '"')
	}
	to = append(to, '>')
	if void[e.name] {
		return to
	}
	return append(append(append(e.content(to, prefix), "</"...), e.name...), '>')
}

func (e *Element) content(to []byte, prefix string) []byte {
	for _, p := range e.parts {
		switch p := p.(type) {
		case *Element:
			to = p.append(to, prefix)
		case Text:
			to = append(to, html.EscapeString(visible(string(p)))...)
		}
	}
	return to
}

// visible escapes invalid UTF-8, invisible characters, and bidirectional controls, which could reorder the surrounding text.
func visible(s string) string {
	if strings.IndexFunc(s, hidden) < 0 && utf8.ValidString(s) {
		return s
	}
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == utf8.RuneError && !strings.HasPrefix(s[i:], "\uFFFD"):
			b.WriteString(`\x` + strconv.FormatUint(uint64(s[i]), 16))
		case hidden(r):
			q := strconv.QuoteRuneToASCII(r)
			b.WriteString(q[1 : len(q)-1])
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

func hidden(r rune) bool {
	switch {
	case r == '\n' || r == '\t':
		return false
	case r < 0x20, 0x7f <= r && r < 0xa0:
		return true
	}
	return 0x202a <= r && r <= 0x202e || 0x2066 <= r && r <= 0x2069 || r == 0x200e || r == 0x200f || r == 0xfeff
}

// PlainText returns the text in part, without tags.
func PlainText(part Part) string {
	var text strings.Builder
	for _, p := range El("", part).parts {
		switch p := p.(type) {
		case *Element:
			text.WriteString(PlainText(Parts(p.parts)))
		case Text:
			text.WriteString(string(p))
		}
	}
	return text.String()
}
