// Package patterns reports what the globs and regular expressions of a command select. Commands differ in their syntax, and a pattern in the wrong
// syntax is usually valid but selects nothing. Reports go to standard error, and never change a result or an exit status.
package patterns

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/output"
)

// Detail specifies how much Report prints, so that it does not repeat the command's own output.
type Detail int

const (
	// Selection prints the selected names and all warnings.
	Selection Detail = iota
	// Warnings is for a command that lists the selected names itself.
	Warnings
	// SyntaxOnly is for a command that also reports a pattern that selects nothing.
	SyntaxOnly
)

// Input describes a flag, an argument or a field of a file that takes patterns.
type Input struct {
	// Name introduces a pattern in messages, as in "--topics".
	Name   string
	Syntax Syntax
	// Among is what the patterns select from. Without it, only their shape is checked.
	Among  Candidates
	Detail Detail
	// PlainNames also reports the values that have no wildcard.
	PlainNames bool
	// Matcher, if it is set, replaces Syntax.Matcher for an input that has additional rules.
	Matcher func(text string) func(name string) bool
}

// Check warns about the patterns that appear to be in another syntax.
func Check(cmd *cobra.Command, name string, syntax Syntax, texts ...string) {
	Input{Name: name, Syntax: syntax}.Report(cmd, texts...)
}

// Report shows what each pattern selects, and warns if it selects nothing or appears to be in another syntax.
func (in Input) Report(cmd *cobra.Command, texts ...string) {
	if in.Matcher == nil {
		in.Matcher = in.Syntax.Matcher
	}
	for i, text := range texts {
		if text == "" || slices.Contains(texts[:i], text) {
			continue
		}
		for _, line := range in.describe(text) {
			output.Fprintln(cmd.ErrOrStderr(), line)
		}
	}
}

func (in Input) describe(text string) (lines []string) {
	add := func(detail Detail, kind, message string) {
		if in.Detail <= detail {
			lines = append(lines, kind+": "+in.Name+" "+output.ShellQuote(text)+" "+message)
		}
	}
	mistake := in.Syntax.mistake(text, false)
	plain := in.Syntax != Regex && mistake == "" && !strings.ContainsAny(text, "*?")
	if in.Among.List != nil && (!plain || in.PlainNames) {
		names, err := in.Among.List()
		matches := in.Matcher(text)
		selected := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !matches(name) })
		slices.Sort(selected)
		switch selected = slices.Compact(selected); {
		case err != nil:
			add(Warnings, "warning", "was not checked, because the "+in.Among.Noun+"s cannot be listed: "+err.Error())
		case len(selected) == 0 && text == "*" && in.Syntax != Regex: // It cannot be misspelled.
		case len(selected) == 0:
			add(Warnings, "warning", "selects no "+in.Among.Noun)
			onlyOther := !plain && !slices.ContainsFunc(names, in.Syntax.Matcher(text)) && slices.ContainsFunc(names, in.Syntax.other().Matcher(text))
			// As a regular expression, the glob orders-* also matches orders, which is no sign of a mistake.
			mistake = in.Syntax.mistake(text, onlyOther && (in.Syntax == Regex || !globStar.MatchString(text)))
		case slices.Equal(selected, []string{text}): // It is a name, whatever it looks like.
			mistake = ""
		default:
			if in.Syntax == Regex && !strings.Contains(text+"|", "*|") { // A repetition within a name that selects something is intended.
				mistake = ""
			}
			add(Selection, "note", "selects "+output.Count(len(selected), in.Among.Noun)+": "+output.AbbreviateList(selected))
		}
	}
	if mistake != "" {
		add(SyntaxOnly, "warning", mistake)
	}
	return lines
}
