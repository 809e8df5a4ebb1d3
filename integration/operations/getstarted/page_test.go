package getstarted

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"kvorum/integration/kit/manual"
	"kvorum/internal/testkit/testrepo"
)

// step is one block of commands on a page.
type step struct {
	manual.Block
	files  map[string]string // The files that the reader saves before running the commands, by name.
	output string            // The output that the page shows, or "" if it shows none.
}

var (
	// fencedBlock matches a code block, which may be indented in a list item. Its groups are the indentation, the language and the content.
	fencedBlock = regexp.MustCompile("(?ms)^( *)```(\\w*)\n(.*?)^ *```$")
	// savedAs matches the end of the text that introduces a file.
	savedAs = regexp.MustCompile("as `([\\w.]+)`:\\s*$")
	// placeholder matches a value that varies in sample output, such as <time>.
	placeholder = regexp.MustCompile(`<\w+>`)
)

// readSteps returns the steps of a page. The test fails if the page has a code block that belongs to no step.
func readSteps(t *testing.T, path string) []step {
	t.Helper()
	content, err := os.ReadFile(testrepo.Path(path))
	if err != nil {
		t.Fatal(err)
	}
	text := string(content)
	blocks := manual.Parse(text)
	var steps []step
	files, previous := map[string]string{}, ""
	for _, m := range fencedBlock.FindAllStringSubmatchIndex(text, -1) {
		indent, language, body := text[m[2]:m[3]], text[m[4]:m[5]], text[m[6]:m[7]]
		body = strings.ReplaceAll("\n"+body, "\n"+indent, "\n")[1:]
		switch name := savedAs.FindStringSubmatch(text[:m[0]]); {
		case language == "sh":
			steps = append(steps, step{Block: blocks[len(steps)], files: files})
			files = map[string]string{}
		case language == "text" && previous == "sh":
			steps[len(steps)-1].output = body
		case name != nil:
			files[name[1]] = body
		default:
			t.Fatalf("%s: this block is not a command, its output or a named file:\n%s", path, body)
		}
		previous = language
	}
	if len(steps) == 0 || len(steps) != len(blocks) || len(files) > 0 {
		t.Fatalf("%s: %d of %d command blocks are fenced as sh, and %d files follow the last one", path, len(steps), len(blocks), len(files))
	}
	return steps
}

// outputPattern converts sample output to a regular expression. A placeholder matches any text within a line, and a line with only "..." matches any
// number of lines.
func outputPattern(sample string) string {
	var pattern strings.Builder
	for line := range strings.Lines(sample) {
		if line == "...\n" {
			pattern.WriteString(`(?:.*\n)*`)
		} else {
			pattern.WriteString(placeholder.ReplaceAllLiteralString(regexp.QuoteMeta(line), ".+"))
		}
	}
	return pattern.String()
}
