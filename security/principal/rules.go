package principal

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"kvorum/internal/bounded/regex"
)

// Rules holds ssl.principal.mapping.rules in order. Create it with ParseRules.
type Rules []rule

// rule rewrites the names that match its pattern. A rule without a pattern is DEFAULT, which leaves every name unchanged.
type rule struct {
	pattern     *regexp.Regexp
	whole       *regexp.Regexp // pattern, anchored at both ends
	atEnd       *regexp.Regexp // one character followed by a match of pattern at the end of the text
	replacement string
	change      func(string) string
}

// ParseRules parses comma-separated rules like SslPrincipalMapper:
//
//	DEFAULT
//	RULE:pattern/replacement/    optionally followed by L or U, for lower or upper case
func ParseRules(text string) (Rules, error) {
	var rules Rules
	for rest := strings.TrimSpace(text); rest != ""; {
		if after, ok := strings.CutPrefix(rest, ","); ok {
			rest = strings.TrimSpace(after) // skip empty rules
			continue
		}
		r, after, err := parseRule(rest)
		if err != nil {
			return nil, err
		}
		if after = strings.TrimSpace(after); after != "" && after[0] != ',' {
			return nil, fmt.Errorf("%q: missing comma before %q", text, after)
		}
		rules, rest = append(rules, r), after
	}
	return rules, nil
}

func parseRule(text string) (r rule, rest string, err error) {
	if rest, ok := strings.CutPrefix(text, "DEFAULT"); ok {
		return rule{}, rest, nil
	}
	body, ok := strings.CutPrefix(text, "RULE:")
	pattern, body, first := cutAtSlash(body)
	replacement, rest, second := cutAtSlash(body)
	if !ok || !first || !second {
		return r, "", fmt.Errorf("invalid rule %q: expected DEFAULT or RULE:pattern/replacement/", text)
	}
	if r, err = compile(pattern, replacement); err != nil {
		return r, "", err
	}
	switch {
	case strings.HasPrefix(rest, "L"):
		r.change, rest = strings.ToLower, rest[1:]
	case strings.HasPrefix(rest, "U"):
		r.change, rest = strings.ToUpper, rest[1:]
	}
	return r, rest, nil
}

// compile returns a rule for a pattern and its replacement.
func compile(pattern, replacement string) (r rule, err error) {
	r = rule{replacement: replacement, change: func(s string) string { return s }}
	if r.pattern, err = regex.Local.Compile(pattern); err != nil {
		return r, fmt.Errorf("%w; Java's lookaround and backreferences are not supported", err)
	}
	var endErr error
	r.whole, err = regex.Local.Compile(`\A(?:` + pattern + `)\z`)
	r.atEnd, endErr = regex.Local.Compile(`\A(?s:.)(?:` + pattern + `)\z`)
	if err := errors.Join(err, endErr); err != nil { // a \Q without \E swallows the closing anchor
		return r, fmt.Errorf("incomplete pattern %q: %w", pattern, err)
	}
	return r, nil
}

// cutAtSlash splits text at the first unescaped slash.
func cutAtSlash(text string) (before, after string, ok bool) {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '/':
			return text[:i], text[i+1:], true
		}
	}
	return "", "", false
}

// Name applies the first rule that matches the whole name. ok is false if no rule matches, in which case the client must be rejected.
func (rules Rules) Name(of string) (name string, ok bool) {
	for _, r := range rules {
		if r.pattern == nil {
			return of, true
		}
		if r.whole.MatchString(of) {
			return r.change(r.replaceAll(of)), true
		}
	}
	return "", false
}

// replaceAll replaces every match as Java does. Java also finds an empty match directly after another match, so (.*) matches "a" twice.
func (r *rule) replaceAll(text string) string {
	var out strings.Builder
	at := 0
	for _, found := range r.pattern.FindAllStringSubmatchIndex(text, -1) {
		out.WriteString(text[at:found[0]])
		r.expand(&out, text, found)
		if at = found[1]; at < len(text) || found[0] == at {
			continue
		}
		_, last := utf8.DecodeLastRuneInString(text)
		if found := r.atEnd.FindStringSubmatchIndex(text[at-last:]); found != nil {
			r.expand(&out, text[at-last:], found)
		}
	}
	return out.String() + text[at:]
}

// replaceFirst replaces only the first match.
func (r *rule) replaceFirst(text string) string {
	found := r.pattern.FindStringSubmatchIndex(text)
	if found == nil {
		return text
	}
	var out strings.Builder
	out.WriteString(text[:found[0]])
	r.expand(&out, text, found)
	return out.String() + text[found[1]:]
}

// expand writes the replacement for a match. $n is group n, and a backslash escapes the next character. If a number exceeds the number of groups, its
// trailing digits are literal text. If no prefix of it is a valid group, the whole reference is literal.
func (r *rule) expand(out *strings.Builder, text string, found []int) {
	groups := len(found)/2 - 1
	for i := 0; i < len(r.replacement); i++ {
		c := r.replacement[i]
		if c == '\\' && i+1 < len(r.replacement) {
			i++
			out.WriteByte(r.replacement[i])
			continue
		}
		group, digits := reference(r.replacement[i:], groups)
		if digits == 0 {
			out.WriteByte(c)
			continue
		}
		if found[2*group] >= 0 {
			out.WriteString(text[found[2*group]:found[2*group+1]])
		}
		i += digits
	}
}

// reference parses $n, using as many digits as form a valid group number.
func reference(text string, groups int) (group, digits int) {
	if text[0] != '$' {
		return 0, 0
	}
	for end := 2; end <= len(text); end++ {
		n, err := strconv.ParseUint(text[1:end], 10, 16)
		if err != nil || int(n) > groups {
			break
		}
		group, digits = int(n), end-1
	}
	return group, digits
}
