package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// knownTags are the build tags that a test file may use. CI sets no other tag, so another tag could hide a test from every tier.
var knownTags = []string{"planted", "processes", "linux", "darwin", "windows", "unix", "amd64", "arm64"}

// scanner collects the declarations of one module. Packages are named as on the command line, such as ./listener.
type scanner struct {
	positions  *token.FileSet
	found      map[string][]string // output lines by kind
	pure       map[string]bool     // packages in which internal/tools/lint forbids goroutines
	tested     map[string]bool     // packages with test files
	concurrent map[string]bool     // packages whose test files use goroutines
	problems   []error
}

// scan returns the sorted output lines of each kind. It skips nested modules, which .ci/full tests separately.
func scan(tree fs.FS) (map[string][]string, error) {
	s := &scanner{
		positions: token.NewFileSet(), found: map[string][]string{}, pure: map[string]bool{}, tested: map[string]bool{}, concurrent: map[string]bool{},
	}
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case entry.IsDir():
			if _, err := fs.Stat(tree, path.Join(name, "go.mod")); err == nil || entry.Name() == "testdata" || entry.Name()[0] == '.' {
				return fs.SkipDir
			}
		case path.Ext(name) == ".go":
			return s.file(tree, name)
		}
		return nil
	})
	for pkg := range s.tested {
		if !isIntegration(pkg) && (!s.pure[pkg] || s.concurrent[pkg]) {
			s.add("race", pkg)
		}
	}
	for kind, lines := range s.found {
		slices.Sort(lines)
		s.found[kind] = slices.Compact(lines)
	}
	return s.found, errors.Join(append(s.problems, err)...)
}

func isIntegration(pkg string) bool { return strings.HasPrefix(pkg, "./integration/") }

func (s *scanner) add(kind, line string) { s.found[kind] = append(s.found[kind], line) }

func (s *scanner) reject(at ast.Node, problem string) {
	s.problems = append(s.problems, fmt.Errorf("%s: %s", s.positions.Position(at.Pos()), problem))
}

func (s *scanner) file(tree fs.FS, name string) error {
	source, err := fs.ReadFile(tree, name)
	if err != nil {
		return err
	}
	file, err := parser.ParseFile(s.positions, name, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	pkg, isTest := "./"+path.Dir(name), strings.HasSuffix(name, "_test.go")
	if hasDirective(file.Doc, "//kvorum:pure") {
		s.pure[pkg] = true
	}
	var tags []string
	if isTest {
		tags = s.buildTags(file)
		s.tested[pkg] = true
		s.concurrent[pkg] = s.concurrent[pkg] || usesGoroutines(file)
	}
	if slices.Contains(tags, "processes") {
		s.add("processes", pkg)
	}
	for _, declaration := range file.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if !ok || pkg == "./internal/testkit/testtier" {
			continue
		}
		is := func(prefix string) bool {
			return isTest && function.Recv == nil && strings.HasPrefix(function.Name.Name, prefix)
		}
		switch {
		case is("Test") && slices.Contains(tags, "planted"):
			s.add("planted", pkg+" "+function.Name.Name)
		case is("Test") && hasDirective(function.Doc, "//kvorum:gate"):
			s.add("gate", pkg+" "+function.Name.Name)
		case is("Benchmark") && !isIntegration(pkg):
			s.add("benchmark", pkg)
		case is("Fuzz"):
			s.add("fuzz", pkg)
		}
		s.declarations(pkg, function, is("Test"))
	}
	return nil
}

func hasDirective(doc *ast.CommentGroup, directive string) bool {
	return doc != nil && slices.ContainsFunc(doc.List, func(c *ast.Comment) bool { return c.Text == directive })
}

// buildTags returns the tags that the file's build constraint names, and rejects unknown tags.
func (s *scanner) buildTags(file *ast.File) (tags []string) {
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if expression, err := constraint.Parse(comment.Text); err == nil {
				expression.Eval(func(tag string) bool { // Eval visits every tag.
					if !slices.Contains(knownTags, tag) {
						s.reject(comment, "the build tag "+tag+" can hide tests from CI; use package testtier")
					}
					tags = append(tags, tag)
					return true
				})
			}
		}
	}
	return tags
}

func usesGoroutines(file *ast.File) bool {
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.GoStmt:
			return true
		case *ast.ImportSpec:
			if node.Path.Value == `"sync"` || node.Path.Value == `"golang.org/x/sync/errgroup"` {
				return true
			}
		}
	}
	return false
}

// declarations records the tiers that a function declares, and rejects skips that bypass package testtier.
func (s *scanner) declarations(pkg string, function *ast.FuncDecl, isTest bool) {
	for node := range ast.Preorder(function) {
		switch node := node.(type) {
		case *ast.SelectorExpr:
			switch name := types.ExprString(node); name {
			case "testtier.Soak", "testtier.Sequential", "testtier.Manual":
				if !isTest && name != "testtier.Manual" {
					s.reject(node, "the scripts in .ci cannot find this test; call "+name+" from the test function itself")
				}
				sameName := func(line string) bool { return strings.HasSuffix(line, " "+function.Name.Name) }
				if name == "testtier.Soak" && slices.ContainsFunc(s.found["soak"], sameName) {
					s.reject(node, ".ci/soak assigns tests to its parts by name; give this test a unique name")
				}
				s.add(strings.ToLower(node.Sel.Name), pkg+" "+function.Name.Name)
			}
		case *ast.IfStmt:
			if slices.ContainsFunc(node.Body.List, isSkip) && mentionsEnvironment(node) {
				s.reject(node, "this skip depends on the environment, so CI may never run the test; use package testtier")
			}
		}
	}
}

func isSkip(statement ast.Stmt) bool {
	expression, ok := statement.(*ast.ExprStmt)
	if !ok {
		return false
	}
	callee, _, _ := strings.Cut(types.ExprString(expression.X), "(")
	return slices.Contains([]string{".Skip", ".Skipf", ".SkipNow"}, path.Ext(callee))
}

// mentionsEnvironment reports whether the statement reads an environment variable or names one of kvorum's, as the message of a skip usually does.
func mentionsEnvironment(statement ast.Stmt) bool {
	for node := range ast.Preorder(statement) {
		switch node := node.(type) {
		case *ast.Ident:
			if node.Name == "Getenv" || node.Name == "LookupEnv" {
				return true
			}
		case *ast.BasicLit:
			if strings.Contains(node.Value, "KVORUM_") {
				return true
			}
		}
	}
	return false
}
