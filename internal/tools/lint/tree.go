// Package lint checks rules that the linters in .golangci.yml cannot express: the order of the layers, indirect dependencies, what a pure package may not
// use, and how code is named, documented and split into files. It is not part of the product: its test reads the whole tree, and no package imports it.
// Each rule has a bad example in testdata that proves it can fail.
package lint

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"sort"
	"strconv"
	"strings"
)

// Violation is one violation of one rule.
type Violation struct {
	File string // slash-separated, relative to the module root
	Line int    // 0 if the violation applies to the whole file or directory
	Rule string
	Text string
}

// String formats the violation like a compiler diagnostic.
func (v Violation) String() string {
	if v.Line == 0 {
		return fmt.Sprintf("%s: %s (%s)", v.File, v.Text, v.Rule)
	}
	return fmt.Sprintf("%s:%d: %s (%s)", v.File, v.Line, v.Text, v.Rule)
}

// Tree is the parsed source of one module.
type Tree struct {
	module   string
	set      *token.FileSet
	packages []*sourcePackage
	byDir    map[string]*sourcePackage
}

// sourcePackage is one directory with Go files.
type sourcePackage struct {
	dir   string // slash-separated, relative to the module root
	files []*sourceFile
}

// sourceFile is one Go file.
type sourceFile struct {
	path      string
	lines     int
	test      bool
	generated bool
	syntax    *ast.File
}

// has reports whether the file has a comment line that consists of the directive.
func (f *sourceFile) has(directive string) bool {
	for _, group := range f.syntax.Comments {
		for _, comment := range group.List {
			if comment.Text == directive {
				return true
			}
		}
	}
	return false
}

var moduleLine = regexp.MustCompile(`(?m)^module (\S+)$`)

// Load parses every Go file under root, except what the go command ignores:
// testdata, other modules, and directories that begin with a dot or an underscore.
func Load(root fs.FS) (*Tree, error) {
	mod, err := fs.ReadFile(root, "go.mod")
	if err != nil {
		return nil, fmt.Errorf("read go.mod: %w", err)
	}
	name := moduleLine.FindSubmatch(mod)
	if name == nil {
		return nil, errors.New("go.mod has no module line")
	}
	t := &Tree{module: string(name[1]), set: token.NewFileSet(), byDir: map[string]*sourcePackage{}}
	err = fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if entry.IsDir() {
			if base := path.Base(name); base == "testdata" || base[0] == '.' || base[0] == '_' {
				return fs.SkipDir
			}
			if _, err := fs.Stat(root, path.Join(name, "go.mod")); err == nil {
				return fs.SkipDir
			}
			return nil
		}
		if path.Ext(name) != ".go" {
			return nil
		}
		return t.add(root, name)
	})
	sort.Slice(t.packages, func(i, j int) bool { return t.packages[i].dir < t.packages[j].dir })
	return t, err
}

// add parses one file into its package.
func (t *Tree) add(root fs.FS, name string) error {
	text, err := fs.ReadFile(root, name)
	if err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	syntax, err := parser.ParseFile(t.set, name, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return fmt.Errorf("parse %s: %w", name, err)
	}
	dir := path.Dir(name)
	p := t.byDir[dir]
	if p == nil {
		p = &sourcePackage{dir: dir}
		t.byDir[dir] = p
		t.packages = append(t.packages, p)
	}
	p.files = append(p.files, &sourceFile{
		path:      name,
		lines:     strings.Count(string(text), "\n"),
		test:      strings.HasSuffix(name, "_test.go"),
		generated: ast.IsGenerated(syntax),
		syntax:    syntax,
	})
	return nil
}

// Check applies every rule and returns the violations, sorted by file and line.
func (t *Tree) Check() []Violation {
	var found []Violation
	for _, p := range t.packages {
		found = append(found, t.checkImports(p)...)
		found = append(found, t.checkReach(p)...)
		found = append(found, t.checkPurity(p)...)
		found = append(found, t.checkDocs(p)...)
		found = append(found, t.checkPublicDocs(p)...)
		found = append(found, t.checkNames(p)...)
		found = append(found, t.checkLength(p)...)
		found = append(found, t.checkOwnTerms(p)...)
		found = append(found, t.checkLogKeys(p)...)
		found = append(found, t.checkRunbooks(p)...)
	}
	sort.SliceStable(found, func(i, j int) bool {
		if found[i].File != found[j].File {
			return found[i].File < found[j].File
		}
		return found[i].Line < found[j].Line
	})
	return found
}

// line returns the line of a position.
func (t *Tree) line(p token.Pos) int { return t.set.Position(p).Line }

// imported returns the path of an import.
func imported(spec *ast.ImportSpec) string {
	text, err := strconv.Unquote(spec.Path.Value)
	if err != nil {
		panic(fmt.Sprintf("the parser accepted an import path that is not a string: %s", spec.Path.Value))
	}
	return text
}
