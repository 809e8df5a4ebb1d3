package main

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"go/types"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/testrepo"
)

// TestReleasedGoAPIIsUnchanged checks that the public packages still have every exported name of earlier releases, with the same type. Unlike
// internal/apicheck, it also compares struct tags, which define the JSON output of the commands.
func TestReleasedGoAPIIsUnchanged(t *testing.T) {
	for _, dir := range []string{"admin", "broker/kvorumtest"} {
		released(t, path.Base(dir)+".txt", 0, func() []string { return exported(t, "kvorum/"+dir) })
	}
}

// api collects the exported declarations of a package, one per line.
type api struct {
	set   *token.FileSet
	lines []string
	// aliases maps the target of each type alias in the public package, as PATH.NAME, to the name of the alias.
	aliases map[string]string
	// from is the import path of the package that is being read for those targets. It is empty for the public package itself.
	from string
}

// exported lists the API of a package. It lists a type alias as if the package declared the type and its methods.
func exported(t *testing.T, pkg string) []string {
	t.Helper()
	a := &api{set: token.NewFileSet(), aliases: map[string]string{}}
	a.read(t, pkg)
	sources := map[string]bool{}
	for target := range a.aliases {
		sources[strings.TrimSuffix(target, path.Ext(target))] = true
	}
	for a.from = range sources {
		a.read(t, a.from)
	}
	return a.lines
}

// public reports whether the public package exports a type of the package that is being read.
func (a *api) public(name string) bool {
	return ast.IsExported(name) && (a.from == "" || a.aliases[a.from+"."+name] != "")
}

func (a *api) read(t *testing.T, pkg string) {
	t.Helper()
	files, err := filepath.Glob(testrepo.Path(strings.TrimPrefix(pkg, "kvorum/"), "*.go"))
	if err != nil {
		t.Fatal(err)
	}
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
		of, public := "", a.from == ""
		if d.Recv != nil {
			receiver := d.Recv.List[0].Type
			of, public = a.text(receiver), a.public(strings.TrimPrefix(types.ExprString(receiver), "*"))
		}
		if d.Name.IsExported() && public {
			a.lines = append(a.lines, strings.TrimSpace(of+" func "+d.Name.Name+a.types(d.Type.Params)+" "+a.types(d.Type.Results)))
		}
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			switch spec := spec.(type) {
			case *ast.ValueSpec:
				if a.from != "" {
					continue
				}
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
	if !a.public(spec.Name.Name) {
		return
	}
	typeName := a.text(spec.Name)
	if target := types.ExprString(spec.Type); a.from == "" && spec.Assign.IsValid() && strings.HasPrefix(target, "kvorum/admin/") {
		a.aliases[target] = typeName
		return
	}
	fields, ok := spec.Type.(*ast.StructType)
	if !ok {
		a.add(spec.Name, "type "+typeName+" "+a.text(spec.Type))
		return
	}
	a.add(spec.Name, "type "+typeName+" struct")
	for _, f := range fields.Fields.List {
		is := a.text(f.Type)
		if f.Tag != nil {
			is += " " + f.Tag.Value // the field's name in JSON output
		}
		for _, name := range f.Names {
			a.add(name, typeName+"."+name.Name+" "+is)
		}
		if f.Names == nil {
			a.add(spec.Name, typeName+" embeds "+is)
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

var qualifiedName = regexp.MustCompile(`\w[\w/.-]*`)

// text formats a type with the names that it has in the public package.
func (a *api) text(n ast.Node) string {
	var b strings.Builder
	_ = printer.Fprint(&b, a.set, n) // writing to a strings.Builder cannot fail
	return qualifiedName.ReplaceAllStringFunc(strings.Join(strings.Fields(b.String()), " "), func(name string) string {
		return cmp.Or(a.aliases[name], a.aliases[a.from+"."+name], name)
	})
}
