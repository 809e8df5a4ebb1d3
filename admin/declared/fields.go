package declared

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"kvorum/config"
)

// reader reads the nodes of one file. It goes only where a form has fields, so that what an
// alias makes large costs nothing until it is used.
type reader struct {
	file string
	// left is how many keys and items may still be looked at. Aliases and merges let a short
	// file name the same ones again and again.
	left     int
	mistakes *Mistakes
	out      *Desired
	plain    map[string]string // plainName of each field's name, for it is asked for again and again
	// lookup has the variables that a text may name, as files of topicctl do; nil: none.
	lookup func(string) (string, bool)
	// skipped holds the resources of other kinds that were already inspected. Aliases can list one resource many times.
	skipped map[*yaml.Node]bool
}

// visits is what left begins with: 50,000 topics with some configs each. It takes a few seconds.
const visits = 500_000

func (r *reader) at(n *yaml.Node) Place { return Place{r.file, n.Line} }

// wrong notes a mistake. Those after the first thousand are not kept: somebody has given the
// wrong file.
func (r *reader) wrong(n *yaml.Node, format string, args ...any) {
	if len(*r.mistakes) < 1000 {
		*r.mistakes = append(*r.mistakes, r.mistake(n, format, args...))
	}
}

func (r *reader) mistake(n *yaml.Node, format string, args ...any) Mistake {
	return Mistake{r.at(n), fmt.Sprintf(format, args...)}
}

// visit counts, and is false once the file asks for too much.
func (r *reader) visit(n *yaml.Node) bool {
	if r.left--; r.left == 0 {
		r.wrong(n, "this is too much for one file, with what aliases stand for: make several files of it")
	}
	return r.left > 0
}

// field is one that an object may have. Its names mean the same; the first is the one to use.
type field struct {
	names []string
	read  func(*yaml.Node)
	null  bool // no value says something, too
	// holds is set if the field contains declarations that pruning depends on. A missing value is then a gap.
	holds Scope
}

// one is a field with its names, which are separated by spaces.
func one(names string, read func(*yaml.Node)) field {
	return field{names: strings.Fields(names), read: read}
}

// holding marks a field as one that contains declarations of the given scope.
func (f field) holding(scope Scope) field {
	f.holds = scope
	return f
}

// ignored are fields that say nothing about the cluster.
func ignored(names ...string) field { return field{names: names, read: func(*yaml.Node) {}} }

// plainName lets people write replicationFactor, replication_factor and replication-factor.
func plainName(name string) string { return joints.Replace(strings.ToLower(name)) }

var joints = strings.NewReplacer("_", "", "-", "", ".", "")

// object reads a mapping whose fields are known. A field without a value counts as not there.
func (r *reader) object(n *yaml.Node, what string, fields ...field) {
	if isNull(followed(n)) {
		return
	}
	known := map[string]*field{}
	var names []string
	for i, f := range fields {
		names = append(names, f.names...)
		for _, name := range f.names {
			plain, there := r.plain[name]
			if !there {
				plain = plainName(name)
				r.plain[name] = plain
			}
			known[plain] = &fields[i]
		}
	}
	same := func(name string) string {
		if f := known[plainName(name)]; f != nil {
			return f.names[0]
		}
		return name
	}
	for _, e := range r.entries(n, what, same) {
		f := known[plainName(e.key.Value)]
		switch {
		case f == nil:
			hint := ""
			if meant, ok := config.Nearest(e.key.Value, names); ok {
				hint = ": did you mean " + meant + "?"
			}
			r.wrong(e.key, "%s has no field %s%s", what, e.key.Value, hint)
		case f.null || !isNull(e.value):
			f.read(e.value)
		case f.holds != 0:
			r.gap(e.key, f.holds, "%s has no value: restore its content, or remove the field", e.key.Value)
		}
	}
}

// entry is a key of a mapping with its value, which is no alias.
type entry struct{ key, value *yaml.Node }

// entries are those of a mapping, with what is merged into it (<<). same gives the keys that
// mean the same one name.
func (r *reader) entries(n *yaml.Node, what string, same func(string) string) []entry {
	if n = followed(n); n.Kind != yaml.MappingNode {
		if !isNull(n) {
			r.wrong(n, "%s is no mapping: write its fields below it, each as NAME: VALUE", what)
		}
		return nil
	}
	m := merge{reader: r, same: same, seen: map[string]int{}}
	m.add(n, 0)
	return m.found
}

// merge collects the entries of a mapping.
type merge struct {
	*reader
	same  func(string) string
	seen  map[string]int // line of each name
	found []entry
}

// mergesDeep is how far a merged mapping may merge others. One that merges itself ends here.
const mergesDeep = 20

// add takes the keys of a mapping, and after them those that it merges: a key of its own counts
// before them, and the first merged one before the next.
func (m *merge) add(n *yaml.Node, deep int) {
	var merged []*yaml.Node
	own := map[string]bool{}
	for i := 0; i+1 < len(n.Content) && m.visit(n); i += 2 {
		key, value := followed(n.Content[i]), followed(n.Content[i+1])
		if key.Kind != yaml.ScalarNode {
			m.wrong(key, "a name is wanted here, not a list or a mapping")
			continue
		}
		if key.ShortTag() == "!!merge" {
			merged = append(merged, value)
			continue
		}
		name := m.same(key.Value)
		switch line, there := m.seen[name]; {
		case own[name]:
			m.wrong(key, "%s is here twice, first in line %d: which one counts?", key.Value, line)
		case !there:
			m.seen[name] = key.Line
			m.found = append(m.found, entry{key, value})
		}
		own[name] = true
	}
	for _, value := range merged {
		m.addMerged(value, deep+1)
	}
}

func (m *merge) addMerged(value *yaml.Node, deep int) {
	switch {
	case deep > mergesDeep:
		m.wrong(value, "this merges more than %d mappings into each other", mergesDeep)
	case value.Kind == yaml.MappingNode:
		m.add(value, deep)
	case value.Kind == yaml.SequenceNode:
		for _, item := range value.Content {
			switch item = followed(item); {
			case !m.visit(item):
				return
			case item.Kind == yaml.MappingNode:
				m.add(item, deep)
			default:
				m.wrong(item, "<< merges a mapping, as <<: *NAME")
			}
		}
	default:
		m.wrong(value, "<< merges a mapping, as <<: *NAME")
	}
}

// followed is what an alias stands for. An alias never stands for another one.
func followed(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// mapping is a YAML mapping with its merges resolved, for looking up some keys and ignoring the others.
type mapping struct {
	node    *yaml.Node
	entries []entry
}

// mapping reads n. A duplicate key is a mistake: it usually means that two documents were joined without a separator.
func (r *reader) mapping(n *yaml.Node, what string) mapping {
	return mapping{n, r.entries(n, what, func(name string) string { return name })}
}

// get returns the value of a key. If the key is absent, the node is null and its Kind is zero.
func (m mapping) get(key string) *yaml.Node {
	for _, e := range m.entries {
		if e.key.Value == key {
			return e.value
		}
	}
	return &yaml.Node{Line: m.node.Line}
}

func isNull(n *yaml.Node) bool {
	return n.Kind == 0 || n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null"
}

// items are those of a list, or the one thing that stands in its place.
func (r *reader) items(n *yaml.Node) []*yaml.Node {
	if n = followed(n); n.Kind != yaml.SequenceNode {
		return []*yaml.Node{n}
	}
	var found []*yaml.Node
	for _, item := range n.Content {
		switch item = followed(item); {
		case !r.visit(item):
			return found
		case isNull(item):
			r.gap(item, ScopeAll, "this list item is empty: restore its content, or remove the item")
		default:
			found = append(found, item)
		}
	}
	return found
}
