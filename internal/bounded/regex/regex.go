// Package regex compiles every regular expression that is not a constant. Package regexp matches in linear time, but a short pattern can take hundreds
// of megabytes or several seconds to compile, so the cost is estimated before each stage.
//
//kvorum:pure
package regex

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Limit is the maximum size of a pattern, both in bytes and in steps. A step is a character, class or operator, counted once for each repetition. The
// memory of a compiled pattern and the worst time to match one character are proportional to its steps.
type Limit int

const (
	// Remote applies to patterns that arrive over the network. It allows an alternation of 1,000 names with 60 characters each.
	Remote Limit = 64 << 10
	// Local applies to patterns from the command line and from config files. Only this limit preserves capturing groups.
	Local Limit = 1 << 20
)

// The errors for patterns that exceed a Limit.
var (
	ErrTooLong        = errors.New("the pattern is too long")
	ErrTooManyRepeats = errors.New("the pattern has too many repetitions; use smaller repeat counts")
	ErrTooManyGroups  = errors.New("the pattern has too many capturing groups")
	ErrTooManyClasses = errors.New("the pattern has too many Unicode classes")
)

// noOnePass precedes every pattern. If a program starts with an anchor, package regexp tries to build a one-pass matcher, which copies the character
// classes for each pair of steps and can take gigabytes.
const noOnePass = `(?:)`

// Parse validates a pattern without compiling it. It returns one of this package's errors or a *syntax.Error.
func (l Limit) Parse(pattern string) (*syntax.Regexp, error) {
	switch {
	case len(pattern) > int(l):
		return nil, ErrTooLong
	case classCost(pattern) > classCostPerByte*int(max(l, Remote)):
		return nil, ErrTooManyClasses
	}
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	switch {
	case err != nil:
		return nil, err
	case l.steps(parsed) > int(l):
		return nil, ErrTooManyRepeats
	}
	return parsed, nil
}

// Compile returns an expression that matches anywhere in a text.
func (l Limit) Compile(pattern string) (*regexp.Regexp, error) {
	pattern, err := l.prepare(pattern)
	if err != nil {
		return nil, err
	}
	return regexp.Compile(noOnePass + pattern)
}

// CompileWhole returns an expression that matches only a whole text, like Java's Matcher.matches. The pattern is first parsed alone, so that it cannot
// close the group around it.
func (l Limit) CompileWhole(pattern string) (*regexp.Regexp, error) {
	pattern, err := l.prepare(pattern)
	if err != nil {
		return nil, err
	}
	compiled, err := regexp.Compile(noOnePass + `\A(?:` + pattern + `)\z`)
	if invalid, ok := errors.AsType[*syntax.Error](err); ok && invalid.Code == syntax.ErrMissingParen { // A \Q without \E has quoted the parenthesis.
		return regexp.Compile(noOnePass + `\A(?:` + pattern + `\E)\z`)
	}
	return compiled, err
}

// maxCaptures limits the capturing groups of a compiled pattern. A match keeps the positions of all groups for each step, even if they are not read.
const maxCaptures = 8

// groupStart matches the start of a group, and the constructs in which a parenthesis is literal: a quotation, an escape and a class.
var groupStart = regexp.MustCompile(`(?s)\((?:\?P?<\w+>|\?)?|\\Q.*?(?:\\E|$)|\\.|\[\^?\]?(?:\[:\^?[a-z]+:\]|\\.|[^\]\\])*\]`)

// prepare validates a pattern. If it has too many groups, prepare returns an equivalent pattern whose groups do not capture.
func (l Limit) prepare(pattern string) (string, error) {
	parsed, err := l.Parse(pattern)
	if err != nil || l == Local || parsed.MaxCap() <= maxCaptures {
		return pattern, err
	}
	pattern = groupStart.ReplaceAllStringFunc(pattern, func(token string) string {
		if token[0] == '(' && token != "(?" {
			return "(?:"
		}
		return token
	})
	if parsed, err = syntax.Parse(pattern, syntax.Perl); err != nil || parsed.MaxCap() > 0 {
		return "", ErrTooManyGroups
	}
	return pattern, nil
}

// steps returns the number of steps in a pattern, or l+1 if there are more than l.
func (l Limit) steps(r *syntax.Regexp) int {
	n := 1
	if r.Op == syntax.OpLiteral {
		n = len(r.Rune)
	}
	for _, sub := range r.Sub {
		n += l.steps(sub)
	}
	return min(n*max(1, r.Min, r.Max), int(l)+1)
}

// Class costs are in code points that the parser visits.
const (
	classCostPerByte = 8
	namedClassCost   = 2 << 10
	maxRangeCost     = 128 << 10 // No later code point has another case.
)

var ignoresCase = regexp.MustCompile(`\(\?[msU]*i`)

// classCost returns an upper estimate of the parser's work on classes. The parser copies a table for a class such as \pL, and visits every code point
// of a range if case is ignored.
func classCost(pattern string) int {
	cost := namedClassCost * (strings.Count(pattern, `\p`) + strings.Count(pattern, `\P`))
	if _, classes, found := strings.Cut(pattern[:strings.LastIndex(pattern, "]")+1], "["); found && ignoresCase.MatchString(pattern) {
		for rest := range strings.SplitSeq(classes, "-") {
			if end := firstCodePoint(rest); end >= utf8.RuneSelf {
				cost += min(end, maxRangeCost)
			}
		}
	}
	return cost
}

// firstCodePoint returns an upper bound of the code point at the start of a part of a pattern, or 0 if there is none.
func firstCodePoint(text string) int {
	if escaped, ok := strings.CutPrefix(text, `\x{`); ok {
		digits, _, _ := strings.Cut(escaped, "}")
		n, _ := strconv.ParseInt(digits, 16, 32) // The parser reports an invalid escape.
		return int(n)
	}
	if strings.HasPrefix(text, `\`) {
		return 0o777 // the highest value of any other escape
	}
	for _, r := range text {
		return int(r)
	}
	return 0
}

// FromGlob returns the regular expression for a glob, in which * matches any characters and ? matches one.
func FromGlob(glob string) string {
	return strings.NewReplacer(`\*`, ".*", `\?`, ".").Replace(regexp.QuoteMeta(glob))
}
