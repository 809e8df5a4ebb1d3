package lint

import (
	"fmt"
	"strings"
)

// offlineTools are the packages below admin that read the files of a node or a copy of the metadata log.
var offlineTools = []string{"admin/features", "admin/internal/localdir", "admin/metadata", "admin/migrate", "admin/restore", "admin/storage"}

// unreachable lists libraries that some directories may not depend on, even indirectly. Every test binary and every program that imports one of these
// directories would have to link the library. A library of another module includes the packages below it, and one of this module does not.
var unreachable = []struct {
	from, except []string
	library      string
	remedy       string
}{
	{
		[]string{"admin/internal/conn", "admin/storage", "broker/storage", "internal/diskspace"}, nil,
		"github.com/prometheus/client_golang", "return plain statistics, and let package broker or node export them",
	},
	{[]string{"admin", "security/login"}, nil, "github.com/aws", "import broker/remote/blobstore or security/login, and let the program import the SDK"},
	{[]string{"admin"}, nil, "github.com/Azure", "import broker/remote/blobstore, and let the caller open the bucket"},
	{[]string{"admin"}, offlineTools, "github.com/lni/dragonboat", "move the code that needs Raft to admin/metadata"},
	{[]string{"admin"}, offlineTools, "github.com/cockroachdb/pebble", "move the code that needs the metadata store to admin/metadata"},
	{[]string{"admin"}, offlineTools, "kvorum/broker/storage", "declare the types that clients decode outside the storage engine"},
}

// checkReach reports each library in unreachable that a package imports, directly or through other packages of this module. Test files do not count.
func (t *Tree) checkReach(p *sourcePackage) []Violation {
	var found []Violation
	for _, rule := range unreachable {
		if !under(p.dir, rule.from...) || under(p.dir, rule.except...) || supportsTests(p.dir) {
			continue
		}
		if chain := t.importChain(p, rule.library, map[*sourcePackage]bool{}); chain != nil {
			found = append(found, Violation{File: p.dir, Rule: "imports",
				Text: fmt.Sprintf("%s may not depend on %s (%s): %s", p.dir, rule.library, strings.Join(chain, " -> "), rule.remedy)})
		}
	}
	return found
}

// importChain returns the packages of this module that lead from p to a library, starting with p, or nil if p does not depend on the library.
func (t *Tree) importChain(p *sourcePackage, library string, visited map[*sourcePackage]bool) []string {
	if p == nil || visited[p] {
		return nil
	}
	visited[p] = true
	for _, f := range p.files {
		if f.test {
			continue
		}
		for _, spec := range f.syntax.Imports {
			target, ours := strings.CutPrefix(imported(spec), t.module+"/")
			if imported(spec) == library || !ours && under(target, library) {
				return []string{p.dir}
			}
			if ours {
				if chain := t.importChain(t.byDir[target], library, visited); chain != nil {
					return append([]string{p.dir}, chain...)
				}
			}
		}
	}
	return nil
}
