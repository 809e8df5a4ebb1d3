package torture

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/integration/torture/age"
	"kvorum/internal/testkit/testrepo"
)

// checkInventory compares names with a file of path.Match patterns. Each paragraph of the file starts with a comment that gives the reason. If a line
// starts with a word that ends in a colon, that word is a prefix of the line's patterns.
func checkInventory(t *testing.T, file string, names []string, remedy string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for paragraph := range strings.SplitSeq(string(text), "\n\n") {
		if !strings.HasPrefix(paragraph, "# ") {
			t.Errorf("%s gives no reason for %q", file, paragraph)
		}
		for line := range strings.Lines(paragraph) {
			line, _, _ = strings.Cut(line, "#")
			prefix := line[:strings.IndexByte(line, ':')+1]
			for pattern := range strings.FieldsSeq(line[len(prefix):]) {
				before := len(names)
				names = slices.DeleteFunc(names, func(name string) bool {
					matches, err := path.Match(prefix+pattern, name)
					return err == nil && matches
				})
				if len(names) == before {
					t.Errorf("%s%s matches nothing: remove it from %s", prefix, pattern, file)
				}
			}
		}
	}
	for _, name := range names {
		t.Errorf("%s is not listed: %s, or add it to %s", name, remedy, file)
	}
}

func TestEveryConfigIsScaledOrExempt(t *testing.T) {
	t.Parallel()
	scaled := age.Properties(allFeatures)
	for name, value := range scaled {
		if strings.HasPrefix(name, "rsm.config.") || strings.HasPrefix(name, "rlmm.config.") {
			continue // The registry does not list the configs of the tiered storage plugins.
		}
		if key, ok := config.Lookup(config.ScopeNode, name); !ok || key.Effect == config.Ignored {
			t.Errorf("%s has no effect", name)
		} else if _, err := key.Parse(value); err != nil {
			t.Error(err)
		}
	}
	measured := regexp.MustCompile(`\b(ms|millis|secs|seconds|minutes|hours|days|ticks|bytes|size|interval|snapshot)\b`)
	var names []string
	for _, key := range config.Keys(config.ScopeNode) { // Topics and groups inherit their defaults from these configs.
		if key.Effect != config.Ignored && key.Effect != config.Rejected && measured.MatchString(key.Name) && scaled[key.Name] == "" {
			names = append(names, key.Name)
		}
	}
	checkInventory(t, "age/testdata/configs.txt", names, "scale it in age.Properties")
}

func TestEveryTimerIsListed(t *testing.T) {
	t.Parallel()
	notServer := regexp.MustCompile(`^(admin|cmd|console|deploy|docs|integration|internal/tools)$|(^|/)(test\w*|\w*test|\.\w+)$`)
	found := timerScan{map[string]bool{}, map[string]bool{}}
	err := fs.WalkDir(os.DirFS(testrepo.Path()), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && notServer.MatchString(name):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), testrepo.Path(name), nil, parser.SkipObjectResolution)
		if err == nil {
			found.file(path.Dir(name)+":", file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(found.timed)), func(name string) bool { return found.scaled[name] })
	checkInventory(t, "age/testdata/timers.txt", names, "use aging.Scale if it is an age")
}

// timerScan collects top-level declarations, as directory:name.
type timerScan struct {
	// timed has the declarations that wait, or that contain a duration of a minute or more. scaled has the constants that are passed to package aging.
	timed, scaled map[string]bool
}

func (s timerScan) file(prefix string, file *ast.File) {
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			name := n.Name.Name
			if n.Recv != nil {
				receiver, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(n.Recv.List[0].Type), "*"), "[")
				name = receiver + "." + name
			}
			s.declaration(prefix, name, n)
		case *ast.ValueSpec:
			for i, value := range n.Values {
				s.declaration(prefix, n.Names[i].Name, value)
			}
		default:
			return true
		}
		return false
	})
}

var timerCall = regexp.MustCompile(`\.(NewTimer|NewTicker|Sleep|StartAfter|every)$|^time\.(After|Tick)$|^loop\.Await$|(time|lock)\.AfterFunc$`)

func (s timerScan) declaration(prefix, name string, root ast.Node) {
	ast.Inspect(root, func(n ast.Node) bool {
		timed := false
		switch n := n.(type) {
		case *ast.CallExpr:
			callee := types.ExprString(n.Fun)
			if callee == "aging.Scale" || callee == "aging.ScaleMs" {
				s.scaled[prefix+types.ExprString(n.Args[0])] = true
				return false
			}
			timed = timerCall.MatchString(callee)
		case *ast.SelectorExpr:
			timed = n.Sel.Name == "Minute" || n.Sel.Name == "Hour"
		case *ast.BinaryExpr:
			timed = literal(n.X) >= 60 && slices.Contains([]string{"time.Second", "1000", "1_000"}, types.ExprString(n.Y))
		case *ast.BasicLit:
			v := literal(n)
			timed = v == 3600 || v >= 60_000 && (v%60_000 == 0 || strings.HasSuffix(name, "Ms"))
		}
		if timed {
			s.timed[prefix+name] = true
		}
		return true
	})
}

// literal returns the value of an integer literal, or 0 for any other expression.
func literal(e ast.Expr) int64 {
	if l, ok := e.(*ast.BasicLit); ok {
		if v, err := strconv.ParseInt(l.Value, 0, 64); err == nil {
			return v
		}
	}
	return 0
}
