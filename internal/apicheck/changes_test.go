package apicheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

const (
	innerSource = `package inner
type Outer struct{ Items map[string][]*Nested }
type Nested struct{ State State; hidden Hidden }
func (*Nested) Close() error { return nil }
type State int
const Ready State = 1
type Hidden struct{ Field int }
func Unrelated() {}`
	publicSource = `package admin
import "kvorum/inner"
func Describe() inner.Outer { panic(0) }`
)

func TestOnlyChangesToExposedNamesAreReported(t *testing.T) {
	released := check(t, innerSource)
	exposed := exposedNames(released, []string{"kvorum/admin"})
	for _, c := range []struct{ old, replacement, want string }{
		{"Items", "Entries", "kvorum/inner: Outer.Items: removed"},
		{"Close", "Stop", "kvorum/inner: (*Nested).Close: removed"},
		{"Ready", "Started", "kvorum/inner: Ready: removed"},
		{"State int", "State int8", "kvorum/inner: State: changed from int to int8"},
		{"Field", "Other", ""},
		{"Unrelated", "Other", ""},
		{"hidden Hidden", "Added int", ""},
	} {
		source := strings.ReplaceAll(innerSource, c.old, c.replacement)
		got := strings.Join(incompatibleChanges(exposed, released, check(t, source)), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s replaced by %s: got %q, want %q", c.old, c.replacement, got, c.want)
		}
	}
}

// check type-checks the public package with the given source of the package that it imports.
func check(t *testing.T, inner string) tree {
	t.Helper()
	all, fset := tree{}, token.NewFileSet()
	for _, p := range []struct{ path, source string }{{"kvorum/inner", inner}, {"kvorum/admin", publicSource}} {
		file, err := parser.ParseFile(fset, p.path, p.source, 0)
		if err != nil {
			t.Fatal(err)
		}
		if all[p.path], err = (&types.Config{Importer: all}).Check(p.path, fset, []*ast.File{file}, nil); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

func (all tree) Import(path string) (*types.Package, error) { return all[path], nil }
