package protobuf

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// tokens splits the text of a .proto file into names, numbers, quoted strings and punctuation.
type tokens struct {
	text string // remaining input
	line int
	next string // next token; empty at the end of the input
	err  error
}

var errUnclosed = errors.New("unterminated comment or string")

func read(text string) *tokens {
	t := &tokens{text: text, line: 1}
	t.step()
	return t
}

// take consumes and returns the next token.
func (t *tokens) take() string {
	token := t.next
	t.step()
	return token
}

// skip consumes the next token if it equals token, and reports whether it did.
func (t *tokens) skip(token string) bool {
	if t.next != token {
		return false
	}
	t.step()
	return true
}

// want consumes the next token, and returns an error if it does not equal token.
func (t *tokens) want(token string) error {
	if !t.skip(token) {
		return t.unexpected(fmt.Sprintf("%q", token))
	}
	return nil
}

func (t *tokens) unexpected(expected string) error {
	if t.err != nil {
		return fmt.Errorf("line %d: %w", t.line, t.err)
	}
	return fmt.Errorf("line %d: unexpected %.40q, expected %s", t.line, t.next, expected)
}

func (t *tokens) step() {
	t.skipSpace()
	n := 0
	switch {
	case t.text == "":
	case t.text[0] == '"' || t.text[0] == '\'':
		n = quoted(t.text)
	case inWord(t.text[0]):
		for n < len(t.text) && inWord(t.text[n]) {
			n++
		}
	default:
		_, n = utf8.DecodeRuneInString(t.text)
	}
	if n < 0 {
		t.err, n, t.text = errUnclosed, 0, ""
	}
	t.next, t.text = t.text[:n], t.text[n:]
}

// inWord reports whether c can be part of a number or a dotted name.
func inWord(c byte) bool {
	return c == '_' || c == '.' || c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}

// quoted returns the length of a string literal including its quotes, or -1 if it is unterminated.
func quoted(text string) int {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case text[0]:
			return i + 1
		}
	}
	return -1
}

// skipSpace skips whitespace and comments.
func (t *tokens) skipSpace() {
	for t.text != "" {
		n := 1
		switch {
		case strings.ContainsRune(" \t\r\n\f\v", rune(t.text[0])):
		case strings.HasPrefix(t.text, "\ufeff"):
			n = len("\ufeff")
		case strings.HasPrefix(t.text, "//"):
			if n = strings.IndexByte(t.text, '\n'); n < 0 {
				n = len(t.text)
			}
		case strings.HasPrefix(t.text, "/*"):
			if n = strings.Index(t.text[2:], "*/"); n < 0 {
				t.err, t.text = errUnclosed, ""
				return
			}
			n += 4
		default:
			return
		}
		t.line += strings.Count(t.text[:n], "\n")
		t.text = t.text[n:]
	}
}

// statement skips to the next semicolon or, if block is set, to the end of a block in braces. It skips bracketed content of any kind as a unit.
func (t *tokens) statement(block bool) error {
	for depth := 0; ; {
		switch token := t.take(); token {
		case "":
			return t.unexpected("the end of a statement")
		case "{", "[", "(":
			depth++
		case "}", "]", ")":
			if depth--; depth == 0 && block && token == "}" {
				return nil
			}
			if depth < 0 {
				return fmt.Errorf("line %d: unexpected %q before the end of the statement", t.line, token)
			}
		case ";":
			if depth == 0 {
				return nil
			}
		}
	}
}
