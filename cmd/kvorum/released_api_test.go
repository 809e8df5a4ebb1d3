package main

import (
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// TestReleasedGoAPIIsUnchanged checks that the public packages still have every exported name of earlier releases, with the same type.
func TestReleasedGoAPIIsUnchanged(t *testing.T) {
	for _, dir := range []string{"admin", "broker/kvorumtest"} {
		released(t, path.Base(dir)+".txt", 0, func() []string { return exported(t, filepath.Join("..", "..", dir)) })
	}
}

// api collects the exported declarations of a package, one per line.
type api struct {
	set   *token.FileSet
	lines []string
}

func exported(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	a := &api{set: token.NewFileSet()}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(a.set, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		nameByPath(file)
		for _, d := range file.Decls {
			a.declaration(d)
		}
	}
	return a.lines
}

// nameByPath replaces package names with import paths, because each file can choose its own name for an import.
func nameByPath(file *ast.File) {
	paths := map[string]string{}
	for _, i := range file.Imports {
		is, _ := strconv.Unquote(i.Path.Value) // the parser has validated it
		name := path.Base(is)
		if i.Name != nil {
			name = i.Name.Name
		}
		paths[name] = is
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok {
			if of, ok := s.X.(*ast.Ident); ok && paths[of.Name] != "" {
				of.Name = paths[of.Name]
			}
		}
		return true
	})
}

func (a *api) declaration(d ast.Decl) {
	switch d := d.(type) {
	case *ast.FuncDecl:
		of := ""
		if d.Recv != nil {
			of = a.text(d.Recv.List[0].Type)
		}
		if d.Name.IsExported() && (of == "" || ast.IsExported(strings.TrimPrefix(of, "*"))) {
			a.lines = append(a.lines, strings.TrimSpace(of+" func "+d.Name.Name+a.types(d.Type.Params)+" "+a.types(d.Type.Results)))
		}
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			switch spec := spec.(type) {
			case *ast.ValueSpec:
				for _, name := range spec.Names {
					line := d.Tok.String() + " " + name.Name
					if spec.Type != nil {
						line += " " + a.text(spec.Type)
					}
					a.add(name, line)
				}
			case *ast.TypeSpec:
				a.typeSpec(spec)
			}
		}
	}
}

func (a *api) typeSpec(spec *ast.TypeSpec) {
	fields, ok := spec.Type.(*ast.StructType)
	if !ok {
		a.add(spec.Name, "type "+spec.Name.Name+" "+a.text(spec.Type))
		return
	}
	a.add(spec.Name, "type "+spec.Name.Name+" struct")
	if !spec.Name.IsExported() {
		return
	}
	for _, f := range fields.Fields.List {
		is := a.text(f.Type)
		if f.Tag != nil {
			is += " " + f.Tag.Value // the field's name in JSON output
		}
		for _, name := range f.Names {
			a.add(name, spec.Name.Name+"."+name.Name+" "+is)
		}
		if f.Names == nil {
			a.add(spec.Name, spec.Name.Name+" embeds "+is)
		}
	}
}

func (a *api) add(name *ast.Ident, line string) {
	if name.IsExported() {
		a.lines = append(a.lines, line)
	}
}

// types formats the types of parameters or results, without their names.
func (a *api) types(list *ast.FieldList) string {
	if list == nil {
		return ""
	}
	var all []string
	for _, f := range list.List {
		for range max(1, len(f.Names)) {
			all = append(all, a.text(f.Type))
		}
	}
	return "(" + strings.Join(all, ", ") + ")"
}

func (a *api) text(n ast.Node) string {
	var b strings.Builder
	_ = printer.Fprint(&b, a.set, n) // writing to a strings.Builder cannot fail
	return strings.Join(strings.Fields(b.String()), " ")
}
