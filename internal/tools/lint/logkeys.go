package lint

import (
	"fmt"
	"go/ast"
	"regexp"
)

// logMethod matches the methods of slog.Logger that take attributes.
var logMethod = regexp.MustCompile(`^((Debug|Info|Warn|Error)(Context)?|Log|With)$`)

// standardLogKeys maps the literals of nonstandard attribute keys to the keys that replace them.
var standardLogKeys = map[string]string{`"err"`: "error", `"because"`: "reason", `"why"`: "reason", `"ends"`: "expires"}

// checkLogKeys rejects synonyms of common log attribute keys, so that an operator's search for one key finds every message.
func (t *Tree) checkLogKeys(p *sourcePackage) []Violation {
	var found []Violation
	for _, f := range p.files {
		for n := range ast.Preorder(f.syntax) {
			for _, arg := range logArguments(n) {
				if key, ok := arg.(*ast.BasicLit); ok && standardLogKeys[key.Value] != "" {
					found = append(found, Violation{File: f.path, Line: t.line(key.Pos()), Rule: "logs",
						Text: fmt.Sprintf("use the attribute key %q instead of %s", standardLogKeys[key.Value], key.Value)})
				}
			}
		}
	}
	return found
}

// logArguments returns the arguments of n if it calls a logging method.
func logArguments(n ast.Node) []ast.Expr {
	if call, ok := n.(*ast.CallExpr); ok {
		if method, ok := call.Fun.(*ast.SelectorExpr); ok && logMethod.MatchString(method.Sel.Name) {
			return call.Args
		}
	}
	return nil
}
