package cli

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

func tooWide(line string) bool { return utf8.RuneCountInString(line) > HelpWidth }

func indentOf(line string) string { return line[:len(line)-len(strings.TrimLeft(line, " \t"))] }

// fill arranges words in lines that fit HelpWidth. The first line starts with first, and the others with indent.
func fill(first, indent string, words []string) string { return fillWith(first, indent, "", words) }

// fillWith is like fill, but ends every line except the last with continuation.
func fillWith(first, indent, continuation string, words []string) string {
	var text strings.Builder
	line := first
	for i, word := range words {
		switch {
		case i == 0:
			line += word
		case tooWide(line + " " + word + continuation):
			text.WriteString(line + continuation + "\n")
			// A word that cannot be broken, such as a JSON sample, gets as much of the indentation as fits.
			line = indent[:min(len(indent), max(HelpWidth-utf8.RuneCountInString(word+continuation), 0))] + word
		default:
			line += " " + word
		}
	}
	return text.String() + line
}

// wrapText refills each run of unindented lines that has a line wider than HelpWidth. An indented line is a table row or code, so it is wrapped on
// its own.
func wrapText(text string) string {
	isProse := func(line string) bool { return line != "" && indentOf(line) == "" }
	var out []string
	for lines := strings.Split(text, "\n"); len(lines) > 0; {
		n := 1
		for isProse(lines[0]) && n < len(lines) && isProse(lines[n]) {
			n++
		}
		run, indent := lines[:n], indentOf(lines[0])
		if slices.ContainsFunc(run, tooWide) {
			run = []string{fill(indent, indent+indent, strings.Fields(strings.Join(run, " ")))}
		}
		out, lines = append(out, run...), lines[n:]
	}
	return strings.Join(out, "\n")
}

// foldExamples breaks the shell commands that are wider than HelpWidth with backslashes.
func foldExamples(examples string) string {
	lines := strings.Split(examples, "\n")
	for i, line := range lines {
		if tooWide(line) {
			lines[i] = foldCommand(line)
		}
	}
	return strings.Join(lines, "\n")
}

// shellWord matches one word of a shell command, including its quoted parts.
const shellWord = `(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|\S)+`

// foldCommand never breaks a quoted string, or a flag from its value. It moves a comment to the line above, because a comment cannot be continued.
func foldCommand(line string) string {
	indent, comment := indentOf(line), ""
	var units []string
	afterFlag := false
	for _, at := range shellWords.FindAllStringIndex(line, -1) {
		word := line[at[0]:at[1]]
		if word[0] == '#' {
			comment = fill(indent+"# ", indent+"# ", strings.Fields(line[at[0]+1:])) + "\n"
			break
		}
		if afterFlag && word[0] != '-' || word == `\` && len(units) > 0 {
			units[len(units)-1] += " " + word
		} else {
			units = append(units, word)
		}
		afterFlag = word[0] == '-' && !strings.Contains(word, "=")
	}
	if len(units) == 0 {
		return strings.TrimSuffix(comment, "\n")
	}
	return comment + fillWith(indent, "    ", ` \`, units)
}

var shellWords = regexp.MustCompile(shellWord)
