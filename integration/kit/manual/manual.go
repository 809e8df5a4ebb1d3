// Package manual reads the commands in the project's Markdown pages, so that tests run what
// users are told to run.
package manual

import (
	"os"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/testkit/testrepo"
)

// Command is one shell command of a page.
type Command struct {
	Line    string // Continuation lines are joined, and the comment is removed.
	Comment string // The text after "#", if any.
}

// Block is a code block of shell commands: either indented, or fenced as sh.
type Block struct {
	Heading  string // The closest heading above the block, of any level.
	Commands []Command
}

// Page is the command blocks of a page, in order.
type Page []Block

// Read parses a page. The path is relative to the repository.
func Read(t testing.TB, path string) Page {
	t.Helper()
	text, err := os.ReadFile(testrepo.Path(path))
	if err != nil {
		t.Fatal(err)
	}
	return Parse(string(text))
}

// codeIndent is the minimum indentation of a code block. Text in a list item is indented less.
const codeIndent = "    "

// Parse returns the command blocks of a Markdown text.
func Parse(text string) Page {
	var page Page
	heading := ""
	lines := strings.Split(text, "\n")
	// end returns the index of the first line from start on that ends a block.
	end := func(start int, ends func(line string) bool) int {
		if n := slices.IndexFunc(lines[start:], ends); n >= 0 {
			return start + n
		}
		return len(lines)
	}
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		switch language, fenced := strings.CutPrefix(strings.TrimSpace(line), "```"); {
		case fenced:
			last := end(i+1, func(line string) bool { return strings.TrimSpace(line) == "```" })
			if language == "sh" {
				page = append(page, Block{heading, commands(lines[i+1 : last])})
			}
			i = last
		case strings.HasPrefix(line, "#"):
			heading = strings.TrimLeft(line, "# ")
		case strings.HasPrefix(line, codeIndent) && (i == 0 || lines[i-1] == ""):
			last := end(i, func(line string) bool { return !strings.HasPrefix(line, codeIndent) })
			page = append(page, Block{heading, commands(lines[i:last])})
			i = last - 1
		}
	}
	return page
}

func commands(lines []string) []Command {
	var all []Command
	pending := ""
	for _, line := range lines {
		line, comment, _ := strings.Cut(" "+line, " #")
		line, continued := strings.CutSuffix(pending+strings.TrimSpace(line), `\`)
		pending = ""
		if continued {
			pending = line
		} else if line != "" {
			all = append(all, Command{Line: line, Comment: strings.TrimSpace(comment)})
		}
	}
	return all
}

// Section returns the blocks under a heading. The test fails if there are none.
func (p Page) Section(t testing.TB, heading string) []Block {
	t.Helper()
	blocks := slices.DeleteFunc(slices.Clone(p), func(b Block) bool { return b.Heading != heading })
	if len(blocks) == 0 {
		t.Fatalf("the page has no commands under the heading %q", heading)
	}
	return blocks
}
