package lint

import (
	"fmt"
	"go/ast"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// The rules in this file require a runbook for every health finding and alert. Links checks that the page and the heading of each runbook exist.

var (
	// runbook matches a runbook, with or without quotes. It needs a heading, because a whole page does not tell the operator what to do.
	runbook = regexp.MustCompile(`^"?docs/[a-z/-]+\.md#[a-z0-9_-]+"?$`)
	// alertName and alertManual match the lines of a Prometheus rule that hold its name and its runbook.
	alertName   = regexp.MustCompile(`^[ -]*alert: *(\S+)`)
	alertManual = regexp.MustCompile(`^ *manual: *(\S+)`)
)

// findingTypes lists the types that `kvorum cluster health` displays, by the directory that declares them.
var findingTypes = map[string]string{"admin/health": "Finding", "cmd/kvorum/internal/cmd/cluster": "advisory"}

// problemDir is the package that declares the kinds of problems that nodes report.
const problemDir = "internal/problem"

// checkRunbooks requires a kind in every literal of a finding, and a runbook for every kind of problem.
func (t *Tree) checkRunbooks(p *sourcePackage) []Violation {
	var found []Violation
	report := func(f *sourceFile, n ast.Node, text string) {
		found = append(found, Violation{File: f.path, Line: t.line(n.Pos()), Rule: "runbooks", Text: text})
	}
	listed := kindsWithRunbooks(p)
	for _, f := range p.files {
		if f.test {
			continue
		}
		for n := range ast.Preorder(f.syntax) {
			for _, finding := range literalsOf(n, findingTypes[p.dir], "health.Finding") {
				if kind := fieldOf(finding, "Kind"); kind == nil || isLiteral(kind) {
					report(f, finding, "set Kind to a problem.Kind, from which the finding gets its severity and its runbook")
				}
			}
			for _, problem := range literalsOf(n, "problem.Problem") {
				if isLiteral(fieldOf(problem, "Kind")) {
					report(f, problem, "declare the kind in "+problemDir+", with a runbook")
				}
			}
			spec, ok := n.(*ast.ValueSpec)
			if !ok || len(spec.Values) == 0 || !isType(spec.Type, "problem.Kind") && (p.dir != problemDir || !isType(spec.Type, "Kind")) {
				continue
			}
			for _, name := range spec.Names {
				if !listed[name.Name] {
					report(f, name, fmt.Sprintf("add %s to the catalog of %s, with a page and a heading of the manual", name.Name, problemDir))
				}
			}
		}
	}
	return found
}

// kindsWithRunbooks returns the keys of the package's catalog that have a well-formed runbook.
func kindsWithRunbooks(p *sourcePackage) map[string]bool {
	listed := map[string]bool{}
	if p.dir != problemDir {
		return listed
	}
	for _, f := range p.files {
		for n := range ast.Preorder(f.syntax) {
			spec, ok := n.(*ast.ValueSpec)
			if !ok || f.test || spec.Names[0].Name != "catalog" {
				continue
			}
			for n := range ast.Preorder(spec) {
				if entry, ok := n.(*ast.KeyValueExpr); ok {
					call, ok := entry.Value.(*ast.CallExpr)
					listed[qualifiedName(entry.Key)] = ok && len(call.Args) > 0 && isRunbook(call.Args[0])
				}
			}
		}
	}
	return listed
}

// literalsOf returns n if it is a literal of one of the types. If n is a slice or map of such a type, it returns the elements that omit their type.
func literalsOf(n ast.Node, types ...string) (literals []*ast.CompositeLit) {
	literal, ok := n.(*ast.CompositeLit)
	if !ok {
		return nil
	}
	if isType(literal.Type, types...) {
		return []*ast.CompositeLit{literal}
	}
	var elementType ast.Expr
	switch container := literal.Type.(type) {
	case *ast.ArrayType:
		elementType = container.Elt
	case *ast.MapType:
		elementType = container.Value
	}
	for _, element := range literal.Elts {
		if entry, ok := element.(*ast.KeyValueExpr); ok {
			element = entry.Value
		}
		if inner, ok := element.(*ast.CompositeLit); ok && inner.Type == nil && isType(elementType, types...) {
			literals = append(literals, inner)
		}
	}
	return literals
}

// isType reports whether e names one of the types, or a pointer to one.
func isType(e ast.Expr, types ...string) bool {
	name := qualifiedName(e)
	return name != "" && slices.Contains(types, name)
}

// qualifiedName returns the text of a name such as Finding or health.Finding, and "" for any other expression. It ignores a leading asterisk.
func qualifiedName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.StarExpr:
		return qualifiedName(e.X)
	case *ast.SelectorExpr:
		return qualifiedName(e.X) + "." + e.Sel.Name
	}
	return ""
}

// fieldOf returns the value of a field in a struct literal, or nil.
func fieldOf(literal *ast.CompositeLit, field string) ast.Expr {
	for _, element := range literal.Elts {
		if entry, ok := element.(*ast.KeyValueExpr); ok && qualifiedName(entry.Key) == field {
			return entry.Value
		}
	}
	return nil
}

// isRunbook reports whether e is a runbook as a single string, which Links can check.
func isRunbook(e ast.Expr) bool {
	literal, ok := e.(*ast.BasicLit)
	return ok && runbook.MatchString(literal.Value)
}

func isLiteral(e ast.Expr) bool {
	_, ok := e.(*ast.BasicLit)
	return ok
}

// Alerts checks that every Prometheus alert in a YAML file under deploy has a runbook in its manual annotation.
func Alerts(root fs.FS) ([]Violation, error) {
	var found []Violation
	err := fs.WalkDir(root, "deploy", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || path.Ext(name) != ".yml" && path.Ext(name) != ".yaml" {
			return err
		}
		text, err := fs.ReadFile(root, name)
		if err != nil {
			return fmt.Errorf("read %s: %w", name, err)
		}
		pending := false // the last element of found is the current alert, whose runbook has not appeared yet
		for i, line := range strings.Split(string(text), "\n") {
			if m := alertName.FindStringSubmatch(line); m != nil {
				pending = true
				found = append(found, Violation{File: name, Line: i + 1, Rule: "runbooks", Text: m[1] + " needs a manual annotation with a page and a heading"})
			} else if m := alertManual.FindStringSubmatch(line); pending && m != nil && runbook.MatchString(m[1]) {
				pending, found = false, found[:len(found)-1]
			}
		}
		return nil
	})
	return found, err
}
