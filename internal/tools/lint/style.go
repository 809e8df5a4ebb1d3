package lint

import (
	"fmt"
	"go/ast"
	"go/token"
	"path"
	"strings"
	"unicode"
)

// selfEvident lists the methods of error types, which need no comment.
var selfEvident = map[string]bool{"Error": true, "Unwrap": true}

// vagueWords lists words that say nothing about what a thing does.
var vagueWords = map[string]bool{
	"manager": true, "managers": true, "helper": true, "helpers": true,
	"util": true, "utils": true, "utility": true, "utilities": true, "common": true,
}

// checkDocs requires a package comment, and a comment on every exported name outside generated code. Names in a group share the group's comment, and
// values on consecutive lines share the comment of the first.
func (t *Tree) checkDocs(p *sourcePackage) []Violation {
	var found []Violation
	documented, onlyTests := false, true
	for _, f := range p.files {
		if f.test {
			continue
		}
		onlyTests = false
		if text := f.syntax.Doc.Text(); text != "" {
			documented = true
			if name := f.syntax.Name.Name; name != "main" && !strings.HasPrefix(text, "Package "+name) {
				found = append(found, Violation{File: f.path, Line: t.line(f.syntax.Package), Rule: "docs",
					Text: fmt.Sprintf("the package comment must start with %q", "Package "+name)})
			}
		}
		if !f.generated {
			found = append(found, t.undocumented(f)...)
		}
	}
	if !documented && !onlyTests {
		found = append(found, Violation{File: p.dir, Rule: "docs",
			Text: "missing package comment; describe what the package does and where it fits"})
	}
	return found
}

// undocumented reports the exported declarations in f that have no comment.
func (t *Tree) undocumented(f *sourceFile) []Violation {
	var found []Violation
	want := func(name *ast.Ident, docs ...*ast.CommentGroup) {
		if !name.IsExported() {
			return
		}
		for _, d := range docs {
			if d.Text() != "" {
				return
			}
		}
		found = append(found, Violation{File: f.path, Line: t.line(name.Pos()), Rule: "docs",
			Text: name.Name + " is exported and has no comment"})
	}
	for _, d := range f.syntax.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			if d.Recv == nil || (ast.IsExported(receiver(d)) && !selfEvident[d.Name.Name]) {
				want(d.Name, d.Doc)
			}
		case *ast.GenDecl:
			var shared *ast.CommentGroup
			for i, s := range d.Specs {
				if i > 0 && t.line(s.Pos()) > t.line(d.Specs[i-1].End())+1 {
					shared = nil // a blank line or a new comment ends the run
				}
				switch s := s.(type) {
				case *ast.TypeSpec:
					want(s.Name, s.Doc, s.Comment, d.Doc)
				case *ast.ValueSpec:
					if s.Doc != nil {
						shared = s.Doc
					}
					for _, name := range s.Names {
						want(name, shared, s.Comment, d.Doc)
					}
				}
			}
		}
	}
	return found
}

// receiver returns the name of a method's receiver type.
func receiver(d *ast.FuncDecl) string {
	x := d.Recv.List[0].Type
	for {
		switch v := x.(type) {
		case *ast.StarExpr:
			x = v.X
		case *ast.IndexExpr:
			x = v.X
		case *ast.IndexListExpr:
			x = v.X
		case *ast.Ident:
			return v.Name
		default:
			return ""
		}
	}
}

// checkNames reports vague words in the names of directories, files and top-level declarations.
func (t *Tree) checkNames(p *sourcePackage) []Violation {
	var found []Violation
	check := func(file string, line int, name string) {
		for _, w := range words(name) {
			if vagueWords[w] {
				found = append(found, Violation{File: file, Line: line, Rule: "names", Text: fmt.Sprintf("the name %s contains the vague word %q", name, w)})
			}
		}
	}
	check(p.dir, 0, path.Base(p.dir))
	for _, f := range p.files {
		check(f.path, 0, strings.TrimSuffix(path.Base(f.path), ".go"))
		for _, name := range declared(f.syntax) {
			check(f.path, t.line(name.Pos()), name.Name)
		}
	}
	return found
}

// declared returns the names that a file declares at top level.
func declared(f *ast.File) []*ast.Ident {
	var names []*ast.Ident
	for _, d := range f.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			names = append(names, d.Name)
		case *ast.GenDecl:
			if d.Tok == token.IMPORT {
				continue
			}
			for _, s := range d.Specs {
				switch s := s.(type) {
				case *ast.TypeSpec:
					names = append(names, s.Name)
				case *ast.ValueSpec:
					names = append(names, s.Names...)
				}
			}
		}
	}
	return names
}

// words splits a name into lower-case words at case changes and punctuation.
func words(name string) []string {
	var out []string
	start, previous := 0, rune(0)
	for i, r := range name {
		separator := !unicode.IsLetter(r) && !unicode.IsDigit(r)
		if separator || (unicode.IsUpper(r) && unicode.IsLower(previous)) {
			out = append(out, strings.ToLower(name[start:i]))
			start = i
			if separator {
				start = i + len(string(r))
			}
		}
		previous = r
	}
	return append(out, strings.ToLower(name[start:]))
}
