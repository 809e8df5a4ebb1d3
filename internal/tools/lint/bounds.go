package lint

import (
	"fmt"
	"go/ast"
)

// unbounded lists the library functions whose input decides how much memory they use, each with the package in internal/bounded that replaces it.
var unbounded = map[string]string{
	"regexp.Compile": "regex", "regexp.CompilePOSIX": "regex", "regexp.MustCompile": "regex", "regexp.Match": "regex", "regexp.MatchString": "regex",
	"regexp/syntax.Parse": "regex", "encoding/json.Unmarshal": "jsondoc", "encoding/json.NewDecoder": "jsondoc",
	"os.ReadFile": "readall", "io.ReadAll": "readall", "crypto/tls.LoadX509KeyPair": "readall",
}

// checkBounds rejects the unbounded functions in the product, so that new code cannot forget a limit.
func (t *Tree) checkBounds(p *sourcePackage) []Violation {
	if supportsTests(p.dir) || under(p.dir, "internal/bounded", "internal/testkit/testtier", "internal/vfs/powerloss", "metadatalog/record/gen") {
		return nil
	}
	var found []Violation
	for _, f := range p.files {
		if f.test {
			continue
		}
		for _, decl := range f.syntax.Decls {
			_, inFunction := decl.(*ast.FuncDecl)
			ast.Inspect(decl, func(n ast.Node) bool {
				if name := f.qualifiedName(n); unbounded[name] != "" {
					found = append(found, Violation{File: f.path, Line: t.line(n.Pos()), Rule: "bounds",
						Text: fmt.Sprintf("%s has no limit; use internal/bounded/%s", name, unbounded[name])})
				}
				return !f.hasBoundedArgument(n, inFunction)
			})
		}
	}
	return found
}

// hasBoundedArgument reports whether n compiles a constant pattern or reads from a limited reader.
func (f *sourceFile) hasBoundedArgument(n ast.Node, inFunction bool) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok || len(call.Args) != 1 {
		return false
	}
	switch f.qualifiedName(call.Fun) {
	case "regexp.MustCompile":
		_, literal := call.Args[0].(*ast.BasicLit)
		return literal || !inFunction
	case "io.ReadAll":
		inner, ok := call.Args[0].(*ast.CallExpr)
		return ok && (f.qualifiedName(inner.Fun) == "io.LimitReader" || f.qualifiedName(inner.Fun) == "io.NewSectionReader")
	}
	return false
}

// qualifiedName returns "import/path.Name" if n refers to a name in an imported package, and otherwise "".
func (f *sourceFile) qualifiedName(n ast.Node) string {
	selector, ok := n.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	if x, ok := selector.X.(*ast.Ident); ok {
		for _, spec := range f.syntax.Imports {
			if p := imported(spec); localName(spec, p) == x.Name {
				return p + "." + selector.Sel.Name
			}
		}
	}
	return ""
}
