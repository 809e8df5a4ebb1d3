package lint

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// maxLines is the maximum length of a file. A longer file almost certainly covers more than one concern.
const maxLines = 600

// maxColumns is the maximum length of a line, in characters.
const maxColumns = 160

// longLines returns the numbers of the lines with more than maxColumns characters.
func longLines(text string) []int {
	var long []int
	for i, line := range strings.Split(text, "\n") {
		if utf8.RuneCountInString(line) > maxColumns {
			long = append(long, i+1)
		}
	}
	return long
}

// checkLength reports long files and long lines, except in generated code.
func (t *Tree) checkLength(p *sourcePackage) []Violation {
	var found []Violation
	for _, f := range p.files {
		if !f.generated && f.lines > maxLines {
			found = append(found, Violation{File: f.path, Rule: "length",
				Text: fmt.Sprintf("file has %d lines, more than the limit of %d; split it by concern", f.lines, maxLines)})
		}
		if f.generated {
			continue
		}
		for _, line := range f.long {
			found = append(found, Violation{File: f.path, Line: line, Rule: "length", Text: fmt.Sprintf("line exceeds %d characters", maxColumns)})
		}
	}
	return found
}
