package lint

import "fmt"

// maxLines is the maximum length of a file. A longer file almost certainly covers more than one concern.
const maxLines = 600

// checkLength reports long files, except in generated code.
func (t *Tree) checkLength(p *sourcePackage) []Violation {
	var found []Violation
	for _, f := range p.files {
		if !f.generated && f.lines > maxLines {
			found = append(found, Violation{File: f.path, Rule: "length",
				Text: fmt.Sprintf("file has %d lines, more than the limit of %d; split it by concern", f.lines, maxLines)})
		}
	}
	return found
}
