package lint

import (
	"fmt"
	"path"
	"strings"
)

// checkImports applies the import rules to the files of one package.
func (t *Tree) checkImports(p *sourcePackage) []Violation {
	if owner, layer := layerOf(p.dir); layer < 0 {
		return []Violation{{File: p.dir, Rule: "layers", Text: fmt.Sprintf("the directory %s has no layer in %s", owner, layersFile)}}
	}
	var found []Violation
	for _, f := range p.files {
		for _, spec := range f.syntax.Imports {
			var reason string
			target, ours := strings.CutPrefix(imported(spec), t.module+"/")
			switch {
			case ours && under(target, "integration") && !under(p.dir, "integration"):
				reason = "only integration tests may"
			case f.test: // A test may need any real component.
			case ours:
				reason = layerViolation(p.dir, target)
			default:
				reason = confinementViolation(p.dir, target)
			}
			if reason != "" {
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
	for _, rule := range forbidden {
		if under(from, rule.from) && under(to, rule.to...) {
			return rule.reason
		}
	}
	return ""
}

// supportsTests reports whether a package exists only for tests, as rafttest and testcert do.
func supportsTests(dir string) bool {
	name := path.Base(dir)
	return strings.HasPrefix(name, "test") || strings.HasSuffix(name, "test") || under(dir, "integration", "internal/testkit", "internal/tools")
}

// confinementViolation returns the reason why a package may not import a third-party package, or "" if it may.
func confinementViolation(from, to string) string {
	for module, allowed := range confined {
		if under(to, module) && !under(from, allowed...) {
			return "only " + strings.Join(allowed, ", ") + " may"
		}
	}
	return ""
}
