package apicheck

import (
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// releases are the commits whose API must keep working.
var releases = flag.String("releases", "9c5ee7c,9e5e26f,741bd2d3,3a8b9129", "comma-separated commits to compare with")

// superseded lists the incompatible changes that a later release has already shipped, and that cannot be undone without breaking that release.
var superseded = map[string][]string{
	"9c5ee7c": { // 9e5e26f added slice or map fields to both types, and supports later metadata versions.
		"kvorum/admin: GroupMember: old is comparable, new is not",
		"kvorum/migration/kraft: Controller: old is comparable, new is not",
		"kvorum/metadatalog/image: MaxMetadataVersion: value changed from 30 to 33",
	},
	"9e5e26f": { // 741bd2d3 renamed both, before the package was promised.
		"kvorum/admin/declared: Mistakes: removed",
		"kvorum/admin/declared: Named: removed",
	},
}

const repository = "../../.."

func TestAPIIsCompatibleWithTheRelease(t *testing.T) {
	for release := range strings.SplitSeq(*releases, ",") {
		t.Run(release, func(t *testing.T) {
			released, promised := load(t, checkOut(t, release))
			current, promisedNow := load(t, repository) // incompatibleChanges modifies it, so each release needs its own.
			backdated := released[connectionPackage] == nil
			if backdated {
				promised = promisedNow.backdatedTo(released)
			}
			exposed := exposedNames(released, promised)
			if len(exposed) <= len(promised.packages) {
				t.Fatalf("found exposed names in only %d packages; the public packages also expose types of other packages", len(exposed))
			}
			for _, change := range incompatibleChanges(exposed, released, current) {
				if !slices.Contains(superseded[release], change) && !promised.exempts(change) && (!backdated || !onlyWidensConnections(change)) {
					t.Errorf("incompatible with %s: %s", release, change)
				}
			}
			checkProgram(t, released)
		})
	}
}

// checkProgram type-checks admin/released_test.go against a release. The tests of admin run that program against this commit, and this check keeps
// the program from being adapted to a newer API.
func checkProgram(t *testing.T, released tree) {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, filepath.Join(repository, "admin", "released_test.go"), nil, 0)
	if err == nil {
		_, err = (&types.Config{Importer: released}).Check("program", fset, []*ast.File{file}, nil)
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
		Dir: dir, Env: append(os.Environ(), "GOWORK=", "CGO_ENABLED=0"),
		Mode:      packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax,
		ParseFile: parseDeclarations,
	}, append([]string{"kvorum/admin/..."}, alwaysPublic...)...)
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
