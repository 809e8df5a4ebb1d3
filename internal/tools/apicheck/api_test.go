package apicheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"golang.org/x/tools/go/packages"
)

const (
	// release is the commit of the last release. Each release kept the API of its predecessor, so there is no need to compare with earlier ones.
	release    = "3a8b9129"
	repository = "../../.."
)

// positions holds the files of both commits.
var positions = token.NewFileSet()

// TestAPIIsCompatibleWithTheRelease has subtests so that each commit is loaded only once.
func TestAPIIsCompatibleWithTheRelease(t *testing.T) {
	dir := checkOut(t, release)
	released, promised := load(t, dir)
	current, promisedNow := load(t, repository)
	t.Run("the promise covers the packages below admin", func(t *testing.T) { checkPromise(t, current, promisedNow) })
	// The tests of admin run this program against this commit. This check keeps the program from being adapted to a newer API.
	t.Run("the released program uses the released API", func(t *testing.T) {
		checkProgram(t, released, filepath.Join(repository, "admin", "released_test.go"))
	})
	t.Run("the examples of the released manual compile", func(t *testing.T) { checkExamples(t, dir, current) })
	t.Run("no incompatible change", func(t *testing.T) { // This subtest is last, because incompatibleChanges modifies current.
		promised.withdrawForwarders(released["kvorum/admin"])
		exposed := exposedNames(released, promised)
		if len(exposed) <= len(promised.packages) {
			t.Fatalf("found exposed names in only %d packages; the public packages also expose types of other packages", len(exposed))
		}
		for _, change := range incompatibleChanges(exposed, released, current) {
			if !promised.exempts(change) {
				t.Errorf("incompatible with %s: %s", release, change)
			}
		}
	})
}

// checkExamples type-checks the example files to which the manual in dir links.
func checkExamples(t *testing.T, dir string, current tree) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(dir, "docs", "reference", "go-client.md"))
	if err != nil {
		t.Fatal(err)
	}
	links := regexp.MustCompile(`admin/[\w/]+_test\.go`).FindAllString(string(page), -1)
	if len(links) == 0 {
		t.Fatal("the page about the Go client links to no example")
	}
	for _, link := range links {
		checkProgram(t, current, filepath.Join(dir, link))
	}
}

// checkProgram type-checks one file against the packages of a commit.
func checkProgram(t *testing.T, commit tree, path string) {
	t.Helper()
	file, err := parser.ParseFile(positions, path, nil, 0)
	if err == nil {
		_, err = (&types.Config{Importer: commit}).Check("program", positions, []*ast.File{file}, nil)
	}
	if err != nil {
		t.Error(err)
	}
}

// checkOut extracts a commit into a temporary directory.
func checkOut(t *testing.T, commit string) string {
	t.Helper()
	dir := t.TempDir()
	archive := filepath.Join(t.TempDir(), "source.tar")
	for _, args := range [][]string{{"git", "-C", repository, "archive", "--output", archive, commit}, {"tar", "-xf", archive, "-C", dir}} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("extract commit %s, which needs a clone with full history: %v\n%s", commit, err, out)
		}
	}
	return dir
}

// load type-checks the public packages in dir and everything that they import, and reads what their documentation promises. It works from source
// without function bodies, which is much faster than compiling the release.
func load(t *testing.T, dir string) (tree, promise) {
	t.Helper()
	roots, err := packages.Load(&packages.Config{
		Dir: dir, Fset: positions, Env: append(os.Environ(), "GOWORK=", "CGO_ENABLED=0"),
		Mode:      packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax,
		ParseFile: parseDeclarations,
	}, "kvorum/admin/...", "kvorum/broker/kvorumtest", "kvorum/protocol/errcode")
	if err != nil {
		t.Fatalf("load the packages in %s: %v", dir, err)
	}
	all := tree{}
	for p := range packages.Postorder(roots) {
		for _, err := range p.Errors {
			if err.Kind != packages.TypeError {
				t.Fatalf("load %s in %s: %v", p.PkgPath, dir, err)
			}
		}
		for _, err := range p.TypeErrors {
			if !err.Soft { // Removing the bodies leaves unused imports, which are soft errors.
				t.Fatalf("type-check %s in %s: %v", p.PkgPath, dir, err)
			}
		}
		all[p.PkgPath] = p.Types
	}
	promised := promise{unstable: map[string]bool{}}
	for _, p := range roots {
		promised.add(p.PkgPath, p.Syntax)
	}
	return all, promised
}

func parseDeclarations(fset *token.FileSet, name string, source []byte) (*ast.File, error) {
	file, err := parser.ParseFile(fset, name, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, declaration := range file.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok && function.Body != nil {
			function.Body.List = []ast.Stmt{&ast.ForStmt{Body: &ast.BlockStmt{}}} // An endless loop is a valid body for any signature.
		}
	}
	return file, nil
}

// tree is the type-checked packages of one commit, by import path.
type tree map[string]*types.Package
