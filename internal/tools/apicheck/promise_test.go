package apicheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const connectionPackage = "kvorum/admin/connection"

// promise is the API that one commit promises to keep: everything that its public packages export, unless the documentation has an "Unstable:" paragraph.
// A release is checked against its own promise, so adding such a paragraph later does not withdraw a name.
type promise struct {
	packages []string
	// unstable holds the exempt names, as "path: Name" or "path: Type.Method".
	unstable map[string]bool
}

var unstableNotice = regexp.MustCompile(`(?m)^Unstable: `)

func isUnstable(doc *ast.CommentGroup) bool { return unstableNotice.MatchString(doc.Text()) }

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }

// add adds what a package promises.
func (p *promise) add(path string, files []*ast.File) {
	if isInternal(path) || slices.ContainsFunc(files, func(f *ast.File) bool { return isUnstable(f.Doc) }) {
		return
	}
	p.packages = append(p.packages, path)
	mark := func(name string, docs ...*ast.CommentGroup) {
		if slices.ContainsFunc(docs, isUnstable) {
			p.unstable[path+": "+name] = true
		}
	}
	for _, file := range files {
		for _, declaration := range file.Decls {
			switch d := declaration.(type) {
			case *ast.FuncDecl:
				mark(receiverPrefix(d)+d.Name.Name, d.Doc)
			case *ast.GenDecl:
				for _, spec := range d.Specs {
					switch s := spec.(type) {
					case *ast.TypeSpec:
						mark(s.Name.Name, d.Doc, s.Doc)
					case *ast.ValueSpec:
						for _, name := range s.Names {
							mark(name.Name, d.Doc, s.Doc)
						}
					}
				}
			}
		}
	}
}

// receiverPrefix returns "Type." for a method, and "" for a function.
func receiverPrefix(d *ast.FuncDecl) string {
	if d.Recv != nil {
		for n := range ast.Preorder(d.Recv.List[0].Type) {
			if name, ok := n.(*ast.Ident); ok {
				return name.Name + "."
			}
		}
	}
	return ""
}

// withdrawForwarders exempts the one deliberate break with 0.10.0: the methods and aliases of package admin that forwarded to the packages below it.
// Those were all of its names except the ones in the two files about the connection, and the two that its manual shows in an example.
func (p *promise) withdrawForwarders(admin *types.Package) {
	withdraw := func(name string, object types.Object) {
		file := filepath.Base(positions.Position(object.Pos()).Filename)
		kept := file == "connect.go" || file == "authenticate.go" || name == "Group" || name == "Cluster.ListGroups"
		if !kept || name == "NoController" || name == "ErrOnZooKeeper" { // These two aliases were in connect.go.
			p.unstable[admin.Path()+": "+name] = true
		}
	}
	for _, name := range admin.Scope().Names() {
		withdraw(name, admin.Scope().Lookup(name))
	}
	for _, name := range []string{"Access", "Cluster"} {
		for method := range admin.Scope().Lookup(name).Type().(*types.Named).Methods() {
			withdraw(name+"."+method.Name(), method)
		}
	}
}

// exempts reports whether a result of incompatibleChanges concerns an unstable method. exposedNames has already omitted the other unstable names.
func (p promise) exempts(change string) bool {
	path, rest, _ := strings.Cut(change, ": ")
	name, _, _ := strings.Cut(rest, ": ")
	return p.unstable[path+": "+strings.NewReplacer("(*", "", ")", "").Replace(name)]
}

// checkPromise checks which names a commit promises, and that they expose nothing internal or unstable.
func checkPromise(t *testing.T, all tree, promised promise) {
	t.Helper()
	exposed := exposedNames(all, promised)
	for name, want := range map[string]bool{
		"topics.Create": true, "mirrors.Describe": true, "mirrors/cutover.Promote": true, "guardrails.Set": true, "balancing.Client": true, "clients.List": true,
		"topics.SizesRequest": false, "clients.ByBytes": false, "kafkatools.Cluster": false, "ranges.Reader": false,
	} {
		if path, symbol, _ := strings.Cut("kvorum/admin/"+name, "."); all[path].Scope().Lookup(symbol) == nil || exposed[path][symbol] != want {
			t.Errorf("%s should exist, and whether it is promised should be %t", name, want)
		}
	}
	for path, names := range exposed {
		if strings.HasPrefix(path, "kvorum/admin/") && isInternal(path) {
			t.Errorf("the public API exposes %v of %s, whose documentation applications cannot see", slices.Sorted(maps.Keys(names)), path)
		}
		for name := range names {
			if promised.unstable[path+": "+name] {
				t.Errorf("%s.%s is marked as unstable, but a stable name exposes it", path, name)
			}
		}
	}
}

func TestUnstableNoticeExemptsOnlyItsOwnDeclaration(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "", `package topics
type Topic struct{}
func (*Topic) Close() {}
// Send is plumbing.
//
// Unstable: it can change.
func (*Topic) Send() {}
// Send mentions Unstable: in a sentence.
func Send() {}`, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	p := promise{unstable: map[string]bool{}}
	p.add("kvorum/admin/topics", []*ast.File{file})
	for name, want := range map[string]bool{"(*Topic).Send": true, "(*Topic).Close": false, "Send": false, "Topic": false} {
		if got := p.exempts("kvorum/admin/topics: " + name + ": removed"); got != want {
			t.Errorf("%s: exempt is %t, want %t", name, got, want)
		}
	}
}
