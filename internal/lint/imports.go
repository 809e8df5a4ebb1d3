package lint

import (
	"fmt"
	"slices"
	"strings"
)

// confined lists the packages that may import each third-party module, so that the choice of Raft library, store and Kafka clients stays
// encapsulated. Tests may import these modules anywhere.
var confined = map[string][]string{
	"github.com/lni/dragonboat/v4":      {"quorum/raft"},
	"github.com/cockroachdb/pebble/v2":  {"metadatalog", "internal/vfs", "internal/vfs/powerloss", "sim"}, // sim uses its file systems
	"github.com/segmentio/kafka-go":     {"admin"},
	"github.com/twmb/franz-go/pkg/kgo":  {"cmd/kvorum", "admin", "broker/kvorumtest", "integration/kit/..."},
	"github.com/twmb/franz-go/pkg/kadm": {"cmd/kvorum", "admin", "broker/kvorumtest"},
	"github.com/spf13/cobra":            {"cmd/kvorum"},
	"github.com/go-zookeeper/zk":        {"migration/zk"},
	"github.com/jcmturner/gokrb5/v8":    {"internal/testkdc"}, // not suitable for a server (see security/kerberos)
}

// plan lists the rows of all layers, lowest first.
type plan []row

func planOf(architecture []layer) plan {
	var p plan
	for _, f := range architecture {
		for _, r := range f.rows {
			r.open = f.open
			p = append(p, r)
		}
	}
	return p
}

// find returns the index of a package's row, or -1 if it has none.
func (p plan) find(dir string) int {
	if at := slices.IndexFunc(p, func(r row) bool { return r.dir == dir }); at >= 0 {
		return at
	}
	return slices.IndexFunc(p, func(r row) bool {
		above, all := strings.CutSuffix(r.dir, "/...")
		return all && under(dir, above)
	})
}

// under reports whether path is dir or below it.
func under(path, dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }

// checkImports applies the import rules to the files of one package. Tests may not import sealed packages but are otherwise unrestricted, because a
// test may need any real component.
func (t *Tree) checkImports(p *sourcePackage) []Violation {
	home := t.plan.find(p.dir)
	if home < 0 {
		return []Violation{{File: p.dir, Rule: "layers",
			Text: "this package is not listed in " + layersFile + "; add it to the layer that describes it"}}
	}
	var found []Violation
	for _, f := range p.files {
		for _, spec := range f.syntax.Imports {
			if imported(spec) == t.module+"/protocol/errcode" && spec.Name != nil {
				found = append(found, Violation{File: f.path, Line: t.line(spec.Pos()), Rule: "imports",
					Text: "import protocol/errcode under its own name, and import the standard package as stderrors"})
			}
			if why := t.checkImport(p.dir, home, imported(spec), f.test); why != "" {
				found = append(found, Violation{File: f.path, Line: t.line(spec.Pos()), Rule: "imports", Text: why})
			}
		}
	}
	return found
}

// checkImport returns the reason why a file in package dir, whose row has index home, may not import path. It returns "" if the import is allowed.
func (t *Tree) checkImport(dir string, home int, path string, test bool) string {
	own, ours := strings.CutPrefix(path, t.module+"/")
	if !ours {
		for module, allowed := range confined {
			if under(path, module) && !test && !slices.Contains(allowed, t.plan[home].dir) {
				return fmt.Sprintf("%s may not import %s: only %s may", dir, path, strings.Join(allowed, ", "))
			}
		}
		return ""
	}
	target := t.plan.find(own)
	if target < 0 || own == dir {
		return "" // an unlisted package is reported separately
	}
	if why := sealed(own, dir); why != "" {
		return why
	}
	switch to, from := t.plan[target], t.plan[home]; {
	case test || target == home:
		return ""
	case target > home:
		return fmt.Sprintf("%s may not import %s, which is above it in %s", dir, own, layersFile)
	case to.open || slices.Contains(from.uses, to.dir) || slices.Contains(from.uses, everything):
		return ""
	}
	return fmt.Sprintf("%s may not import %s: its entry in %s does not list it", dir, own, layersFile)
}

// sealed returns the reason why importer may not import package own even in tests, or "" if there is no such restriction.
func sealed(own, importer string) string {
	switch {
	case under(own, "integration/kit"):
		if !under(importer, "integration") {
			return "only integration tests may import integration/kit"
		}
	case under(own, "cmd"), under(own, "sim"), under(own, "integration"):
		return "no package may import " + own
	}
	return ""
}

// edge is an import. from is the importer's row, and to is a row or a module in confined.
type edge struct{ from, to string }

// edges returns all imports outside tests. A row that matches an existing package has an edge to itself.
func (t *Tree) edges() map[edge]bool {
	all := map[edge]bool{}
	for _, p := range t.packages {
		home := t.plan.find(p.dir)
		if home < 0 {
			continue
		}
		from := t.plan[home].dir
		all[edge{from, from}] = true
		for _, f := range p.files {
			if f.test {
				continue
			}
			for _, spec := range f.syntax.Imports {
				own, ours := strings.CutPrefix(imported(spec), t.module+"/")
				if to := t.plan.find(own); ours && to >= 0 {
					all[edge{from, t.plan[to].dir}] = true
				}
				for module := range confined {
					if under(own, module) {
						all[edge{from, module}] = true
					}
				}
			}
		}
	}
	return all
}

// Unused reports rows without a package, and import permissions that are not used. Either could let a new dependency in without review. It needs the
// whole tree.
func (t *Tree) Unused() []Violation {
	used := t.edges()
	var found []Violation
	report := func(dir, text string) { found = append(found, Violation{File: dir, Rule: "layers", Text: text}) }
	for _, r := range t.plan {
		if !used[edge{r.dir, r.dir}] {
			report(r.dir, layersFile+" lists this package, which does not exist")
			continue
		}
		for _, to := range r.uses {
			if to != everything && !used[edge{r.dir, to}] {
				report(r.dir, "its entry in "+layersFile+" lists "+to+", which it does not import")
			}
		}
	}
	for module, allowed := range confined {
		for _, from := range allowed {
			if !used[edge{from, module}] {
				report(from, "it is allowed to import "+module+" but does not")
			}
		}
	}
	return found
}
