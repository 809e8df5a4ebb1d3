// Package jaas parses JAAS login module entries, such as
//
//	org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="s";
//
// Kafka nodes and clients configure user names and passwords in this format.
//
//kvorum:pure
package jaas

import (
	"errors"
	"fmt"
	"strings"
)

// Login is one login module entry.
type Login struct {
	Module  string // Java class name
	Options map[string]string
}

// Parse parses the value of sasl.jaas.config, which holds one entry. Errors include only names from the text, because values may be passwords.
func Parse(text string) (Login, error) {
	tokens, err := split(text)
	if err != nil {
		return Login{}, err
	}
	return login(tokens)
}

// login parses the tokens of one entry, including its semicolon.
func login(tokens []token) (Login, error) {
	switch {
	case len(tokens) == 0:
		return Login{}, errors.New("login module not specified")
	case len(tokens) == 1 || !flags[strings.ToLower(tokens[1].text)]:
		return Login{}, fmt.Errorf("missing control flag after %s: expected required, requisite, sufficient or optional", tokens[0].name())
	}
	out, rest := Login{Module: tokens[0].text, Options: map[string]string{}}, tokens[2:]
	last := ""
	for len(rest) > 0 && !rest[0].is(';') {
		noValue := len(rest) < 3 || !rest[1].is('=') || rest[2].is(';') || rest[2].is('=')
		if noValue && last != "" { // this token may be the rest of a password, so the error must not include it
			return Login{}, fmt.Errorf("the option after %s has no value; quote values that contain characters other than letters and digits", last)
		}
		if noValue {
			return Login{}, fmt.Errorf("missing value for %s; quote values that contain characters other than letters and digits", rest[0].name())
		}
		last = rest[0].name()
		out.Options[rest[0].text], rest = rest[2].text, rest[3:]
	}
	switch len(rest) {
	case 0:
		return Login{}, errors.New("missing semicolon at the end of the entry")
	case 1:
		return out, nil
	}
	return Login{}, errors.New("only one login module is allowed")
}

// flags is the set of JAAS control flags, which define how the results of several modules combine.
var flags = map[string]bool{"required": true, "requisite": true, "sufficient": true, "optional": true}

// token is an unquoted word, a quoted string, or a punctuation character such as = or ;.
type token struct {
	text string
	kind kind
}

type kind uint8

const (
	word kind = iota
	quoted
	punctuation
)

func (t token) is(c byte) bool { return t.kind == punctuation && t.text[0] == c }

// name returns the token for use in an error. It hides quoted strings, which may be passwords.
func (t token) name() string {
	if t.kind == word {
		return t.text
	}
	return "a quoted string"
}

// space reports whether Java's StreamTokenizer treats r as white space.
func space(r rune) bool { return r <= ' ' }

// split tokenizes text like Java's StreamTokenizer, but allows more characters in unquoted words.
func split(text string) ([]token, error) {
	var out []token
	for {
		text = strings.TrimLeftFunc(text, space)
		switch {
		case text == "":
			return out, nil
		case strings.HasPrefix(text, "//"):
			_, text, _ = strings.Cut(text, "\n")
		case strings.HasPrefix(text, "/*"):
			_, text, _ = strings.Cut(text, "*/")
		case text[0] == '=' || text[0] == ';':
			out, text = append(out, token{text[:1], punctuation}), text[1:]
		case text[0] == '"' || text[0] == '\'':
			value, rest, err := unquote(text)
			if err != nil {
				return nil, err
			}
			out, text = append(out, token{value, quoted}), rest
		default:
			end := strings.IndexFunc(text, func(r rune) bool { return space(r) || strings.ContainsRune(`=;"'`, r) })
			if end < 0 {
				end = len(text)
			}
			out, text = append(out, token{text[:end], word}), text[end:]
		}
	}
}

// escapes holds the C escape sequences that Java supports in addition to octal numbers. Any other escaped character stands for itself.
var escapes = map[byte]byte{'a': 7, 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

// unquote parses the quoted string at the start of text.
func unquote(text string) (value, rest string, err error) {
	var out strings.Builder
	for i := 1; i < len(text); i++ {
		switch c := text[i]; {
		case c == text[0]:
			return out.String(), text[i+1:], nil
		case c == '\n' || c == '\r':
			return "", "", errUnterminated
		case c != '\\':
			out.WriteByte(c)
		case i+1 == len(text):
			return "", "", errUnterminated
		default:
			escaped, length := escape(text[i+1:])
			out.WriteString(escaped)
			i += length
		}
	}
	return "", "", errUnterminated
}

var errUnterminated = errors.New("unterminated quoted value")

// escape parses the sequence after a backslash, which is either one byte or up to three octal digits with a value of at most 377.
func escape(text string) (value string, length int) {
	n := 0
	for length < 3 && length < len(text) && text[length] >= '0' && text[length] <= '7' && n*8 < 256 {
		n = n*8 + int(text[length]-'0')
		length++
	}
	switch {
	case length > 0:
		return string(rune(n)), length
	case escapes[text[0]] != 0:
		return string(rune(escapes[text[0]])), 1
	}
	return text[:1], 1
}
