package records

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/bounded/regex"
)

// Filter selects the records that match all of its terms. The zero value matches every record.
type Filter []recordTerm

// recordTerm compares one part of a record.
type recordTerm struct {
	part   recordPart
	header string   // for partHeader
	path   []string // JSON path; nil for the whole part
	holds  func([]byte) bool
	not    bool
	// literal is text that every value for which holds is true contains. It is nil if there is no such text.
	literal []byte
}

type recordPart int

const (
	partKey recordPart = iota
	partValue
	partHeader
)

// ParseFilter parses terms of the form PART=TEXT (equals), PART*=TEXT (contains) and PART~REGEXP (matches). The operators != and !~ negate the
// comparison. PART is key, value, header.NAME, or a JSON path such as value.customer.id or value.items.0.
func ParseFilter(terms []string) (Filter, error) {
	var filter Filter
	for _, text := range terms {
		term, err := parseRecordTerm(text)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", text, err)
		}
		filter = append(filter, term)
	}
	return filter, nil
}

func parseRecordTerm(text string) (term recordTerm, err error) {
	at := strings.IndexAny(text, "=~")
	if at < 0 {
		return term, fmt.Errorf("missing comparison operator: use =, *=, ~, != or !~")
	}
	part, wanted := text[:at], text[at+1:]
	switch {
	case text[at] == '~':
		part, term.not = strings.CutSuffix(part, "!")
		pattern, err := regex.Remote.Compile(wanted)
		if err != nil {
			return term, err
		}
		term.holds = pattern.Match
	case strings.HasSuffix(part, "*"):
		part = part[:len(part)-1]
		term.holds = func(b []byte) bool { return bytes.Contains(b, []byte(wanted)) }
	default:
		part, term.not = strings.CutSuffix(part, "!")
		term.holds = func(b []byte) bool { return string(b) == wanted }
	}
	// JSON decoding turns invalid UTF-8 into U+FFFD, which therefore need not be in the record.
	if text[at] == '=' && !strings.ContainsRune(wanted, utf8.RuneError) {
		term.literal = []byte(wanted)
	}
	return term, term.of(part)
}

// of sets the record part that the term compares.
func (t *recordTerm) of(part string) error {
	name, path, deeper := strings.Cut(part, ".")
	switch {
	case deeper && path == "":
		return fmt.Errorf("missing name after %q", part)
	case name == "header" && deeper:
		t.part, t.header = partHeader, path
		return nil
	case name == "key":
		t.part = partKey
	case name == "value":
		t.part = partValue
	default:
		return fmt.Errorf("invalid record part %q: use key, value, header.NAME, or a JSON path such as value.customer.id", part)
	}
	if deeper {
		t.path = strings.Split(path, ".")
	}
	return nil
}

// Matches reports whether a record matches all terms of the filter.
func (f Filter) Matches(r *kgo.Record) bool {
	for i := range f {
		if f[i].found(r) == f[i].not {
			return false
		}
	}
	return true
}

// found reports whether the record satisfies the comparison, ignoring negation.
func (t *recordTerm) found(r *kgo.Record) bool {
	switch t.part {
	case partKey:
		return t.foundIn(r.Key)
	case partValue:
		return t.foundIn(r.Value)
	}
	for _, h := range r.Headers {
		if h.Key == t.header && t.foundIn(h.Value) {
			return true
		}
	}
	return false
}

// foundIn applies the comparison to b. A nil b is treated as the JSON value null.
func (t *recordTerm) foundIn(b []byte) bool {
	if b == nil {
		b = []byte("null")
	}
	// Parsing JSON costs far more than a substring search. Without escapes, every value in a document is a substring of it.
	if len(t.path) > 0 && !bytes.Contains(b, t.literal) && bytes.IndexByte(b, '\\') < 0 {
		return false
	}
	for _, step := range t.path {
		if b = jsonStep(b, step); b == nil {
			return false
		}
	}
	if len(t.path) > 0 && b[0] == '"' {
		var text string
		if jsondoc.Decode(b, &text) != nil {
			return false
		}
		b = []byte(text)
	}
	return t.holds(b)
}

// jsonStep returns an object's member by name or an array's element by index, or nil if there is none.
func jsonStep(b []byte, step string) json.RawMessage {
	b = bytes.TrimLeft(b, " \t\r\n")
	switch {
	case len(b) == 0:
	case b[0] == '{':
		var object map[string]json.RawMessage
		if jsondoc.Decode(b, &object) == nil {
			return object[step]
		}
	case b[0] == '[':
		var array []json.RawMessage
		if n, err := strconv.Atoi(step); err == nil && n >= 0 && jsondoc.Decode(b, &array) == nil && n < len(array) {
			return array[n]
		}
	}
	return nil
}
