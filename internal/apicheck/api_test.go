package apicheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/tools/go/packages"
)

// release is the commit whose API must keep working.
const release = "9e5e26f"

const repository = "../.."

var public = []string{"kvorum/admin", "kvorum/broker/kvorumtest"}

func TestAPIIsCompatibleWithTheRelease(t *testing.T) {
	released := load(t, checkOut(t, release))
	exposed := exposedNames(released, public)
	if len(exposed) <= len(public) {
		t.Fatalf("found exposed names in only %d packages; the public packages also expose types of other packages", len(exposed))
	}
	for _, change := range incompatibleChanges(exposed, released, load(t, repository)) {
		t.Errorf("incompatible with %s: %s", release, change)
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

// load type-checks the public packages in dir and everything that they import. It works from source without function bodies, which is much
// faster than compiling the release.
func load(t *testing.T, dir string) tree {
	t.Helper()
	roots, err := packages.Load(&packages.Config{
		Dir: dir, Env: append(os.Environ(), "GOWORK=", "CGO_ENABLED=0"),
		Mode:      packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax,
		ParseFile: parseDeclarations,
	}, public...)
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
	return all
}

func parseDeclarations(fset *token.FileSet, name string, source []byte) (*ast.File, error) {
	file, err := parser.ParseFile(fset, name, source, parser.SkipObjectResolution)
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
