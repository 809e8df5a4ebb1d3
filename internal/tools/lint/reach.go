package lint

import (
	"fmt"
	"strings"
)

// checkReach reports each library in unreachable that a package imports, directly or through other packages of this module. Test files do not count.
func (t *Tree) checkReach(p *sourcePackage) []Violation {
	var found []Violation
	for _, rule := range unreachable {
		if !under(p.dir, rule.from...) || supportsTests(p.dir) {
			continue
		}
		if chain := t.importChain(p, rule.library, map[*sourcePackage]bool{}); chain != nil {
			found = append(found, Violation{File: p.dir, Rule: "imports",
				Text: fmt.Sprintf("%s may not depend on %s (%s): %s", p.dir, rule.library, strings.Join(chain, " -> "), rule.remedy)})
		}
	}
	return found
}

// importChain returns the packages of this module that lead from p to a library, starting with p, or nil if p does not depend on the library.
func (t *Tree) importChain(p *sourcePackage, library string, visited map[*sourcePackage]bool) []string {
	if p == nil || visited[p] {
		return nil
	}
	visited[p] = true
	for _, f := range p.files {
		if f.test {
			continue
		}
		for _, spec := range f.syntax.Imports {
			target, ours := strings.CutPrefix(imported(spec), t.module+"/")
			if !ours {
				if under(target, library) {
					return []string{p.dir}
				}
			} else if chain := t.importChain(t.byDir[target], library, visited); chain != nil {
				return append([]string{p.dir}, chain...)
			}
		}
	}
	return nil
}
