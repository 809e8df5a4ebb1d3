package lint

import (
	"fmt"
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strings"
)

// publicRoots are the directories whose packages applications import. internal/tools/apicheck checks the same packages for compatibility.
var publicRoots = []string{"admin", publicTestPackage}

var (
	// unstableNotice matches the paragraph that exempts a package or a declaration from the compatibility promise.
	unstableNotice = regexp.MustCompile(`(?m)^Unstable: `)
	// packageMention matches a path through an internal directory, the package in pkg.Name, or the package in "package pkg".
	packageMention = regexp.MustCompile(`[\w/]*\binternal/[\w/]*|\b([a-z]\w*)\.[A-Z]|\b[Pp]ackage (\w+)`)
)

// checkPublicDocs reports the places where the output of go doc for a public package would send the reader to an internal package: an alias, a signature,
// a field, a value or a comment. Applications cannot import such a package, and documentation sites hide it.
//
// The value types in the module's own internal directory, such as kafka.NodeID, may appear in signatures and fields, because released names use them.
func (t *Tree) checkPublicDocs(p *sourcePackage) []Violation {
	if !under(p.dir, publicRoots...) || isInternal(p.dir) || slices.ContainsFunc(p.files, func(f *sourceFile) bool { return isUnstable(f.syntax.Doc) }) {
		return nil
	}
	hidden := t.hiddenPackageNames()
	var found []Violation
	for _, f := range p.files {
		if f.test {
			continue
		}
		report := func(n ast.Node, target string) {
			found = append(found, Violation{File: f.path, Line: t.line(n.Pos()), Rule: "docs",
				Text: fmt.Sprintf("public documentation refers to %s, which is internal; define and document it in a public package", target)})
		}
		inspectPublic(f.syntax, func(n ast.Node) {
			switch n := n.(type) {
			case *ast.Comment:
				for _, m := range packageMention.FindAllStringSubmatch(n.Text, -1) {
					if name := m[1] + m[2]; name == "" {
						report(n, m[0])
					} else if hidden[name] {
						report(n, "package "+name)
					}
				}
			case *ast.TypeSpec:
				if name := f.qualifiedName(n.Type); strings.HasPrefix(name, t.module+"/internal/") {
					report(n, name)
				}
			case *ast.SelectorExpr:
				if name := strings.TrimPrefix(f.qualifiedName(n), t.module+"/"); isInternal(name) && !under(name, "internal") {
					report(n, name)
				}
			}
		})
	}
	return found
}

// hiddenPackageNames returns the names of the internal packages below the public roots. It omits a name that a public package also has.
func (t *Tree) hiddenPackageNames() map[string]bool {
	hidden := map[string]bool{}
	for _, p := range t.packages {
		if name := path.Base(p.dir); under(p.dir, publicRoots...) {
			others, seen := hidden[name]
			hidden[name] = isInternal(p.dir) && (others || !seen)
		}
	}
	return hidden
}

// inspectPublic visits the nodes of a file that go doc prints, apart from those that are marked as unstable.
func inspectPublic(file *ast.File, visit func(ast.Node)) {
	anyExported := func(names []*ast.Ident) bool { return slices.ContainsFunc(names, (*ast.Ident).IsExported) }
	var shown func(ast.Node) bool
	shown = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			return n.Name.IsExported() && (n.Recv == nil || ast.IsExported(receiver(n))) && !isUnstable(n.Doc)
		case *ast.GenDecl:
			return !isUnstable(n.Doc) && slices.ContainsFunc(n.Specs, func(s ast.Spec) bool { return shown(s) })
		case *ast.TypeSpec:
			return n.Name.IsExported() && !isUnstable(n.Doc)
		case *ast.ValueSpec:
			return anyExported(n.Names) && !isUnstable(n.Doc)
		case *ast.ImportSpec, *ast.BlockStmt:
			return false
		}
		return true
	}
	private := map[ast.Node]bool{} // A parameter is an ast.Field too, so fields are classified at their struct.
	ast.Inspect(file, func(n ast.Node) bool {
		if n == nil || private[n] || !shown(n) {
			return false
		}
		if s, ok := n.(*ast.StructType); ok {
			for _, field := range s.Fields.List {
				private[field] = len(field.Names) > 0 && !anyExported(field.Names)
			}
		}
		visit(n)
		return true
	})
}

func isUnstable(doc *ast.CommentGroup) bool { return unstableNotice.MatchString(doc.Text()) }

func isInternal(dir string) bool { return slices.Contains(strings.Split(dir, "/"), "internal") }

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
