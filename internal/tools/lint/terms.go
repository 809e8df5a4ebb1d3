package lint

import (
	"fmt"
	"go/ast"
	"go/token"
	"regexp"
	"strings"
)

// commandLineSyntax matches command-line syntax: a flag, or a kvorum command in backquotes or followed by its command group.
var commandLineSyntax = regexp.MustCompile("(^|[^-\\w])--[a-z]|`kvorum |kvorum (compat|group|metadata|migrate|partitions|profile|quorum|storage|topic) ")

// checkOwnTerms keeps flags and commands out of package admin, which the console and applications also use. Package admin states what is needed
// (advice.Step), and the CLI explains how to do it.
func (t *Tree) checkOwnTerms(p *sourcePackage) []Violation {
	if !under(p.dir, "admin") {
		return nil
	}
	var found []Violation
	check := func(f *sourceFile, at token.Pos, text string) {
		if word := commandLineSyntax.FindString(text); word != "" {
			found = append(found, Violation{File: f.path, Line: t.line(at), Rule: "terms",
				Text: fmt.Sprintf("%q is command-line syntax; state what is needed and return an advice.Step", strings.TrimSpace(word))})
		}
	}
	for _, f := range p.files {
		if f.test {
			continue
		}
		for _, group := range f.syntax.Comments {
			for _, c := range group.List {
				check(f, c.Pos(), c.Text)
			}
		}
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			if text, ok := n.(*ast.BasicLit); ok && text.Kind == token.STRING {
				check(f, text.Pos(), text.Value[1:])
			}
			return true
		})
	}
	return found
}
