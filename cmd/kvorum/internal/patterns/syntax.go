package patterns

import (
	"regexp"
	"strings"

	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/bounded/regex"
)

// Syntax is the way in which a command interprets a pattern.
type Syntax int

const (
	// Glob has * for any characters and ? for one character.
	Glob Syntax = iota
	// Wildcard has only *.
	Wildcard
	// Prefix has * only at the end.
	Prefix
	// Literal has * only as the whole pattern.
	Literal
	// Regex is a regular expression that must match a whole name.
	Regex
)

// Matcher returns the function that matches names against a pattern. An invalid pattern matches nothing.
func (s Syntax) Matcher(text string) func(name string) bool {
	expression := regexp.QuoteMeta(text)
	switch {
	case s == Regex:
		expression = text
	case s == Glob:
		expression = regex.FromGlob(text)
	case s == Wildcard || text == "*":
		expression = strings.ReplaceAll(expression, `\*`, ".*")
	case s == Prefix && strings.HasSuffix(text, "*"):
		expression = strings.TrimSuffix(expression, `\*`) + ".*"
	}
	compiled, err := regex.Local.CompileWhole(expression)
	return func(name string) bool { return err == nil && compiled.MatchString(name) }
}

var (
	// regexShape matches what is unlikely in a name or a glob. It excludes prod.*, because many names have dots as separators.
	regexShape = regexp.MustCompile(`(^|[-_.:=])\.\*|\.\+|^\^|\*\$$|\\[.dw]|\[.+\]|\||\(.*\*\)`)
	// globStar matches a * that repeats nothing, or one literal character.
	globStar = regexp.MustCompile(`(^|\||(?:^|[^\\])[\w-]|\\\.)\*`)
	// simpleGlob matches a pattern that has no operator except for *.
	simpleGlob = regexp.MustCompile(`^[\w.:=*{}-]+$`)
)

// other returns the syntax that users confuse with s.
func (s Syntax) other() Syntax {
	if s == Regex {
		return Glob
	}
	return Regex
}

// mistake describes how a pattern appears to be written in another syntax, or returns "". otherSelects specifies that the pattern selects something
// only in the other syntax, which decides the cases that its shape leaves open.
func (s Syntax) mistake(text string, otherSelects bool) string {
	switch {
	case s == Regex && (otherSelects || globStar.MatchString(text) && !strings.Contains(text, "[")):
		meant := globStar.ReplaceAllString(text, "${1}.*")
		return "looks like a glob, but is read as a regular expression, in which .* matches any characters" + suggestion(meant, meant != text)
	case s == Regex || text == "*":
	case s == Literal && strings.Contains(text, "*"):
		return "looks like a pattern, but is matched literally: * is a wildcard only on its own"
	case s == Literal:
	case otherSelects || regexShape.MatchString(text):
		meant := strings.NewReplacer(".*", "*", ".+", "*", `\.`, ".", "^", "", "$", "").Replace(text)
		usable := meant != text && simpleGlob.MatchString(meant) && (s != Prefix || !hasInnerWildcard(meant))
		return "looks like a regular expression, but is read as a glob, in which a dot is literal" + suggestion(meant, usable)
	case s == Prefix && hasInnerWildcard(text):
		return "looks like a glob, but only a * at the end is a wildcard"
	}
	return ""
}

func hasInnerWildcard(text string) bool {
	return strings.ContainsAny(strings.TrimSuffix(text, "*"), "*?")
}

func suggestion(meant string, usable bool) string {
	if !usable {
		return ""
	}
	return ": did you mean " + output.ShellQuote(meant) + "?"
}
