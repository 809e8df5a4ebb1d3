//go:build processes

package zookeeper

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	gotoken "go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testrepo"
	"kvorum/migration"
)

// adviceCase tests advice of a plan by following it on a cluster of type C.
type adviceCase[C any] struct {
	name string
	// advice holds the start of each piece of advice, as it is written in the source.
	advice []string
	// cause creates the problem, and returns the function that follows the advice.
	cause func(C) (follow func())
	// allow lists the checks whose advice ends with --allow, or whose note remains after the operator has followed it.
	allow []string
}

// followAdvice runs the cases in order on one cluster. In each case, the plan must give the advice. After the advice is followed, the plan must have
// no blockers and must not repeat the advice, and intact must pass.
func followAdvice[C any](t *testing.T, c C, cases []adviceCase[C], plan func(context.Context) ([]migration.Finding, error), intact func()) {
	t.Helper()
	for _, test := range cases {
		await := func(followed bool) {
			err := cluster.Until(t.Context(), 45*time.Second, func(ctx context.Context) error {
				findings, err := plan(ctx)
				if err != nil {
					return err
				}
				if followed {
					findings = slices.DeleteFunc(findings, func(f migration.Finding) bool { return slices.Contains(test.allow, f.Check) })
					if stops := migration.BlockingFindings(findings, false, []string{"setting-withheld"}); len(stops) > 0 {
						return fmt.Errorf("blockers remain: %+v", stops)
					}
				}
				for _, advice := range test.advice {
					start, _, _ := strings.Cut(advice, "%")
					if given := slices.ContainsFunc(findings, func(f migration.Finding) bool { return strings.HasPrefix(f.Do, start) }); given == followed {
						return fmt.Errorf("advice %q is given: %v; findings: %+v", advice, given, findings)
					}
				}
				return nil
			})
			if err != nil && followed {
				t.Fatalf("%s, after following the advice: %v", test.name, err)
			} else if err != nil {
				t.Errorf("%s: %v", test.name, err)
			}
		}
		start, follow := time.Now(), test.cause(c)
		await(false)
		follow()
		await(true)
		intact()
		t.Logf("%s: %v", test.name, time.Since(start).Round(time.Millisecond))
	}
}

// TestEveryAdviceHasACase fails if a finding of either plan has advice that no test follows.
func TestEveryAdviceHasACase(t *testing.T) {
	var starts []string
	for _, c := range slices.Concat(topicAdvice, znodeAdvice, controllerAdvice, brokerAdvice, tieredAdvice, releaseAdvice, sizeAdvice) {
		starts = append(starts, c.advice...)
	}
	for _, c := range slices.Concat(kraftAdvice, oldKRaftAdvice) {
		starts = append(starts, c.advice...)
	}
	slices.SortFunc(starts, func(a, b string) int { return len(b) - len(a) })
	matched := map[string]string{}
	for text, at := range adviceInSource(t) {
		i := slices.IndexFunc(starts, func(start string) bool { return strings.HasPrefix(text, start) })
		switch {
		case i < 0:
			t.Errorf("%v: no case follows the advice %q", at, text)
		case matched[starts[i]] != "":
			t.Errorf("%v: the advice %q and the advice %q need separate cases", at, text, matched[starts[i]])
		default:
			matched[starts[i]] = text
		}
	}
	for _, start := range starts {
		if matched[start] == "" {
			t.Errorf("no finding has the advice %q", start)
		}
	}
}

// adviceInSource returns the text and the position of every value of Finding.Do in the migration packages.
func adviceInSource(t *testing.T) map[string]gotoken.Position {
	t.Helper()
	files, constants := gotoken.NewFileSet(), map[string]ast.Expr{}
	var values []ast.Expr
	for _, pattern := range []string{"migration/*.go", "migration/*/*.go", "admin/migrate/*.go"} {
		paths, err := filepath.Glob(testrepo.Path(pattern))
		noError(t, err)
		for _, path := range slices.DeleteFunc(paths, func(path string) bool {
			// The advice about configs is computed. TestFollowingTheAdvice and TestSettingsFindings follow it.
			return strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, "settings.go") || filepath.Base(filepath.Dir(path)) == "settings"
		}) {
			file, err := parser.ParseFile(files, path, nil, 0)
			noError(t, err)
			for n := range ast.Preorder(file) {
				if spec, ok := n.(*ast.ValueSpec); ok && len(spec.Values) == 1 {
					constants[spec.Names[0].Name] = spec.Values[0]
				}
				values = append(values, adviceValues(n)...)
			}
		}
	}
	found := map[string]gotoken.Position{}
	for _, value := range values {
		if text := adviceText(value, constants); text != "" {
			found[text] = files.Position(value.Pos())
		}
	}
	return found
}

// adviceValues returns the expressions that a node stores in Finding.Do.
func adviceValues(n ast.Node) (values []ast.Expr) {
	switch n := n.(type) {
	case *ast.KeyValueExpr:
		if types.ExprString(n.Key) == "Do" {
			return []ast.Expr{n.Value}
		}
	case *ast.AssignStmt:
		for i, left := range n.Lhs {
			if strings.HasSuffix(types.ExprString(left), ".Do") {
				values = append(values, n.Rhs[min(i, len(n.Rhs)-1)])
			}
		}
	case *ast.CompositeLit:
		if n.Type == nil || !strings.HasSuffix(types.ExprString(n.Type), "Finding") {
			return nil
		}
		literals := []ast.Expr{n}
		if _, isSlice := n.Type.(*ast.ArrayType); isSlice {
			literals = n.Elts
		}
		for _, e := range literals {
			if literal, ok := e.(*ast.CompositeLit); ok && len(literal.Elts) == 4 {
				if _, keyed := literal.Elts[3].(*ast.KeyValueExpr); !keyed {
					values = append(values, literal.Elts[3])
				}
			}
		}
	}
	return values
}

// adviceText returns the constant text of an expression. Any other part appears as source code, so that it cannot pass unnoticed.
func adviceText(e ast.Expr, constants map[string]ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return text
		}
	case *ast.BinaryExpr:
		return adviceText(e.X, constants) + adviceText(e.Y, constants)
	case *ast.CallExpr:
		if types.ExprString(e.Fun) == "fmt.Sprintf" {
			return adviceText(e.Args[0], constants)
		}
	case *ast.Ident:
		if value, ok := constants[e.Name]; ok && strings.HasSuffix(e.Name, "Advice") {
			return adviceText(value, constants)
		}
	}
	return "{" + types.ExprString(e) + "}"
}

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
