package lint

import (
	"fmt"
	"go/ast"
	"path"
	"slices"
	"strings"
)

// pureDirective ends the package comment of a package whose results depend only on its inputs. Time, randomness and the outside world are passed in as
// arguments, so a decision can be replayed and simulated.
const pureDirective = "//kvorum:pure"

// pure reports whether the purity rules apply to the package. They always apply to a package named core.
func (p *sourcePackage) pure() bool {
	return path.Base(p.dir) == "core" || slices.ContainsFunc(p.files, func(f *sourceFile) bool { return f.has(pureDirective) })
}

// impure lists the packages that a pure package may not import, including their subpackages. net/netip is an exception, because it contains only
// value types and their formatting.
var impure = []string{"os", "net", "sync", "syscall", "log", "crypto/rand", "io/ioutil", "runtime", "unsafe"}

// impureTime lists the functions of package time that read a clock or wait. Its types and arithmetic are allowed.
var impureTime = map[string]bool{
	"Now": true, "Since": true, "Until": true, "Sleep": true, "After": true, "AfterFunc": true,
	"Tick": true, "NewTicker": true, "NewTimer": true,
}

// seededRandom lists the names in math/rand and math/rand/v2 that use a source provided by the caller. All others use the global source.
var seededRandom = map[string]bool{
	"Rand": true, "New": true, "Source": true, "Source64": true, "NewSource": true,
	"PCG": true, "NewPCG": true, "ChaCha8": true, "NewChaCha8": true, "Zipf": true, "NewZipf": true,
}

// purityExceptions lists the impure packages of this module that a pure package may still import, each with the names that it may use, or nil for all
// names.
var purityExceptions = map[string][]string{
	"internal/clock":     {"Steady", "SteadyFrom"}, // arithmetic on times that are passed in as values
	"protocol/batch":     nil,                      // its compressor pools do not affect results
	"config/objectstore": nil,                      // it uses net/url only to parse and format text
}

// checkPurity applies the purity rules to a pure package. Its tests and code generators are exempt.
func (t *Tree) checkPurity(p *sourcePackage) []Violation {
	if !p.pure() {
		return nil
	}
	var found []Violation
	for _, f := range p.files {
		if !f.test && f.syntax.Name.Name != "main" {
			found = append(found, t.impurities(f)...)
		}
	}
	return found
}

// impurities reports the purity violations in one file.
func (t *Tree) impurities(f *sourceFile) []Violation {
	var found []Violation
	report := func(n ast.Node, format string, args ...any) {
		found = append(found, Violation{File: f.path, Line: t.line(n.Pos()), Rule: "purity", Text: fmt.Sprintf(format, args...)})
	}
	named := map[string]string{} // local name → import path
	for _, spec := range f.syntax.Imports {
		p := imported(spec)
		if !t.mayBePure(p) {
			report(spec, "a pure package may not import %s", p)
		}
		named[localName(spec, p)] = p
	}
	ast.Inspect(f.syntax, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			report(n, "a pure package may not start a goroutine")
		case *ast.SelectorExpr:
			x, ok := n.X.(*ast.Ident)
			if !ok {
				break
			}
			p := named[x.Name]
			own, _ := strings.CutPrefix(p, t.module+"/")
			switch names := purityExceptions[own]; {
			case p == "time" && impureTime[n.Sel.Name]:
				report(n, "a pure package may not call time.%s; pass the time in as a value", n.Sel.Name)
			case strings.HasPrefix(p, "math/rand") && !seededRandom[n.Sel.Name]:
				report(n, "a pure package may not use the global source of %s; pass randomness in as a value", p)
			case names != nil && !slices.Contains(names, n.Sel.Name):
				report(n, "a pure package may use only %s of %s", strings.Join(names, " and "), own)
			}
		}
		return true
	})
	return found
}

// mayBePure reports whether a pure package may import p, because p is pure or is listed in purityExceptions.
func (t *Tree) mayBePure(p string) bool {
	if own, ours := strings.CutPrefix(p, t.module+"/"); ours {
		target := t.byDir[own]
		_, excepted := purityExceptions[own]
		return target == nil || target.pure() || excepted
	}
	return p == "net/netip" || !under(p, impure...)
}

// localName returns the name that a file uses for an imported package.
func localName(spec *ast.ImportSpec, p string) string {
	if spec.Name != nil {
		return spec.Name.Name
	}
	if base := path.Base(p); base != "v2" {
		return base
	}
	return path.Base(path.Dir(p))
}
