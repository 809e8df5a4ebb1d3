package lint

import (
	"fmt"
	"path"
	"strings"
)

// checkImports checks that one package follows the layers.
func (t *Tree) checkImports(p *sourcePackage) []Violation {
	if owner, layer := layerOf(p.dir); layer < 0 {
		return []Violation{{File: p.dir, Rule: "layers", Text: fmt.Sprintf("the directory %s has no layer in %s", owner, layersFile)}}
	}
	var found []Violation
	for _, f := range p.files {
		for _, spec := range f.syntax.Imports {
			target, ours := strings.CutPrefix(imported(spec), t.module+"/")
			if f.test || !ours { // A test may need any real component.
				continue
			}
			if reason := layerViolation(p.dir, target); reason != "" {
				found = append(found, Violation{File: f.path, Line: t.line(spec.Pos()), Rule: "imports",
					Text: fmt.Sprintf("%s may not import %s: %s", p.dir, target, reason)})
			}
		}
	}
	return found
}

// layerViolation returns the reason why one package of this module may not import another, or "" if it may.
func layerViolation(from, to string) string {
	fromOwner, fromLayer := layerOf(from)
	toOwner, toLayer := layerOf(to)
	if fromOwner != toOwner && toLayer >= fromLayer {
		return fmt.Sprintf("%s is not below %s in %s", toOwner, fromOwner, layersFile)
	}
	if supportsTests(to) && !supportsTests(from) {
		return "it exists for tests"
	}
	return ""
}

// supportsTests reports whether a package exists only for tests, as rafttest and testcert do.
func supportsTests(dir string) bool {
	name := path.Base(dir)
	return strings.HasPrefix(name, "test") || strings.HasSuffix(name, "test") || under(dir, "integration", "internal/testkit", "internal/tools")
}
