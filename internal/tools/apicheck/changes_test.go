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

var onlyAdmin = promise{packages: []string{"kvorum/admin"}}

func TestOnlyChangesToExposedNamesAreReported(t *testing.T) {
	released := check(t, innerSource, publicSource)
	exposed := exposedNames(released, onlyAdmin)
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
		got := strings.Join(incompatibleChanges(exposed, released, check(t, source, publicSource)), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s replaced by %s: got %q, want %q", c.old, c.replacement, got, c.want)
		}
	}
}

func TestMovedTypesAreComparedThroughTheirAliases(t *testing.T) {
	const (
		before = `package admin
type Topic struct{ Config; Name string; State State }
func (*Topic) Close() error { return nil }
type Config struct{ Key string; Term *term }
type term struct{ Text string }
type State int
const Ready State = 1
func Describe() []Topic { panic(0) }`
		moved = `package inner
type Details struct{ Config; Name string; State State }
func (*Details) Close() error { return nil }
type Config struct{ Key string; Term *term }
type term struct{ Text string }
type State int
const Ready State = 1`
		forwarders = `package admin
import "kvorum/inner"
type (Topic = inner.Details; Config = inner.Config; State = inner.State)
const Ready = inner.Ready
func Describe() []inner.Details { panic(0) }`
	)
	released := check(t, "package inner", before)
	exposed := exposedNames(released, onlyAdmin)
	for _, c := range []struct{ old, replacement, want string }{
		{"Details", "Renamed", ""},
		{"Name string", "Name, Added string", ""},
		{"Name string;", "", "kvorum/admin: Topic.Name: removed"},
		{"Name string", "Name int", "Topic.Name: changed from string to int"},
		{"Close", "Stop", "(*Topic).Close: removed"},
		{"Name string", "Name string `json:\"name\"`", "Topic.Name: tag changed"},
		{"Close()", "Close(bool)", "(*Topic).Close: changed"},
		{"{ Config;", "{ Key string;", "Topic.Config: removed"},
		{"Key string", "Key string; hidden []int", "Config: old is comparable, new is not"},
		{"Text string", "", "term.Text: removed"},
		{"State = 1", "State = 2", "Ready: value changed"},
		{"Topic = inner.Details;", "", "Topic: removed"},
		{"Topic = inner.Details", "Topic inner.Details", "Describe: changed"},
	} {
		edit := strings.NewReplacer(c.old, c.replacement).Replace
		got := strings.Join(incompatibleChanges(exposed, released, check(t, edit(moved), edit(forwarders))), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%q replaced by %q: got %q, want %q", c.old, c.replacement, got, c.want)
		}
	}
}

// check type-checks the public package and the package that it imports.
func check(t *testing.T, inner, public string) tree {
	t.Helper()
	return checkAt(t, "kvorum/inner", inner, public)
}

// checkAt is like check, but gives the imported package another path.
func checkAt(t *testing.T, path, inner, public string) tree {
	t.Helper()
	public = strings.ReplaceAll(public, "kvorum/inner", path)
	all, fset := tree{}, token.NewFileSet()
	for _, p := range []struct{ path, source string }{{path, inner}, {"kvorum/admin", public}} {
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
