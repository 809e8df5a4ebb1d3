//go:build processes && linux

package install

import (
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"kvorum/integration/kit/manual"
	"kvorum/internal/testkit/testrepo"
)

// inlineCommand matches a command in a sentence or table: a word with arguments.
var inlineCommand = regexp.MustCompile("`([a-z][a-z0-9-]* [^`\n]+)`")

// page holds the commands of a page of the manual, and tracks the ones that no test has used.
type page struct {
	blocks manual.Page
	text   string
	unused map[string]bool
}

// readPage reads a page, with this host's architecture in the file names.
func readPage(t *testing.T, path string) *page {
	t.Helper()
	content, err := os.ReadFile(testrepo.Path(path))
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(content), "_amd64.", "_"+runtime.GOARCH+".")
	p := &page{blocks: manual.Parse(text), text: text, unused: map[string]bool{}}
	for _, block := range p.blocks {
		for _, c := range block.Commands {
			p.unused[c.Line] = true
		}
	}
	for _, match := range inlineCommand.FindAllStringSubmatch(text, -1) {
		p.unused[match[1]] = true
	}
	return p
}

// block returns the command lines of a code block, by its heading and its index under that heading.
func (p *page) block(t *testing.T, heading string, index int) (lines []string) {
	t.Helper()
	blocks := p.blocks.Section(t, heading)
	if index >= len(blocks) {
		t.Fatalf("the section %q has only %d blocks of commands", heading, len(blocks))
	}
	for _, c := range blocks[index].Commands {
		lines = append(lines, c.Line)
		delete(p.unused, c.Line)
	}
	return lines
}

// inline returns the first command in a sentence or table that starts with prefix.
func (p *page) inline(t *testing.T, prefix string) string {
	t.Helper()
	matches := inlineCommand.FindAllStringSubmatch(p.text, -1)
	i := slices.IndexFunc(matches, func(match []string) bool { return strings.HasPrefix(match[1], prefix) })
	if i < 0 {
		t.Fatalf("the page has no command that starts with %q", prefix)
	}
	delete(p.unused, matches[i][1])
	return matches[i][1]
}
