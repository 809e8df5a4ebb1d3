package declared

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"kvorum/config"
)

// reader reads the YAML nodes of one file. It descends only into known fields, so a large alias expansion costs nothing unless it is used.
type reader struct {
	file string
	// left is the number of keys and items that may still be visited. Aliases and merges let a short file refer to the same nodes many times.
	left       int
	mistakes   *FileErrors
	out        *Desired
	normalized map[string]string // cache of normalizeName for field names
	// lookup resolves the environment variables that topicctl files can refer to. If it is nil, variables are not expanded.
	lookup func(string) (string, bool)
	// skipped holds the skipped nodes that were already reported. Aliases can list one node many times.
	skipped map[*yaml.Node]bool
	// inKubernetes is set while the reader is in a Kubernetes resource.
	inKubernetes bool
	// usedKeys is set while the reader is in a mapping in which only these keys affect the cluster.
	usedKeys []string
}

// maxVisits is the initial value of reader.left. It allows 50,000 topics with a few configs each, which takes a few seconds to read.
const maxVisits = 500_000

func (r *reader) at(n *yaml.Node) Place { return Place{r.file, n.Line} }

// errorf records an error. It keeps only the first 1,000, because more than that means the user passed the wrong file.
func (r *reader) errorf(n *yaml.Node, format string, args ...any) {
	if len(*r.mistakes) < 1000 {
		*r.mistakes = append(*r.mistakes, r.mistake(n, format, args...))
	}
}

func (r *reader) mistake(n *yaml.Node, format string, args ...any) Mistake {
	return Mistake{r.at(n), fmt.Sprintf(format, args...)}
}

// visit counts a node and reports whether the file is still within maxVisits.
func (r *reader) visit(n *yaml.Node) bool {
	if r.left--; r.left == 0 {
		r.errorf(n, "the file is too large after expanding aliases: split it into several files")
	}
	return r.left > 0
}

// field is a field that an object may have. Its names are synonyms, and the first one is canonical.
type field struct {
	names []string
	read  func(*yaml.Node)
	null  bool // whether a null value is meaningful
	// holds is set if the field contains declarations that pruning depends on. A missing value is then a gap.
	holds Scope
}

// newField returns a field with the given space-separated names.
func newField(names string, read func(*yaml.Node)) field {
	return field{names: strings.Fields(names), read: read}
}

// holding marks a field as one that contains declarations of the given scope.
func (f field) holding(scope Scope) field {
	f.holds = scope
	return f
}

// nullable returns a field that is read even if its value is null.
func (f field) nullable() field {
	f.null = true
	return f
}

// ignored returns a field that is accepted but has no effect on the cluster. As in newField, several names are synonyms.
func ignored(names string) field { return newField(names, func(*yaml.Node) {}) }

// normalizeName makes replicationFactor, replication_factor and replication-factor equivalent.
func normalizeName(name string) string { return separators.Replace(strings.ToLower(name)) }

var separators = strings.NewReplacer("_", "", "-", "", ".", "")

// object reads a mapping with known fields. A field with a null value is treated as absent.
func (r *reader) object(n *yaml.Node, what string, fields ...field) {
	if isNull(resolveAlias(n)) {
		return
	}
	known := map[string]*field{}
	var names []string
	for i, f := range fields {
		names = append(names, f.names...)
		for _, name := range f.names {
			normalized, exists := r.normalized[name]
			if !exists {
				normalized = normalizeName(name)
				r.normalized[name] = normalized
			}
			known[normalized] = &fields[i]
		}
	}
	canonical := func(name string) string {
		if f := known[normalizeName(name)]; f != nil {
			return f.names[0]
		}
		return name
	}
	for _, e := range r.entries(n, what, canonical) {
		f := known[normalizeName(e.key.Value)]
		switch {
		case f == nil:
			hint := ""
			if suggestion, ok := config.Nearest(e.key.Value, names); ok {
				hint = ": did you mean " + suggestion + "?"
			}
			r.errorf(e.key, "%s has no field %s%s", what, e.key.Value, hint)
		case f.null || !isNull(e.value):
			f.read(e.value)
		case f.holds != 0:
			r.gap(e.key, f.holds, "%s has no value: restore its content, or remove the field", e.key.Value)
		}
	}
}

// entry is a key and value of a mapping, with aliases resolved.
type entry struct{ key, value *yaml.Node }

// entries returns the entries of a mapping, including merged ones (<<). canonical maps synonymous keys to one name.
func (r *reader) entries(n *yaml.Node, what string, canonical func(string) string) []entry {
	if n = resolveAlias(n); n.Kind != yaml.MappingNode {
		if !isNull(n) {
			r.errorf(n, "%s must be a mapping: put its fields below it, each as NAME: VALUE", what)
		}
		return nil
	}
	m := merge{reader: r, canonical: canonical, seen: map[string]int{}}
	m.add(n, 0)
	return m.found
}

// merge collects the entries of a mapping.
type merge struct {
	*reader
	canonical func(string) string
	seen      map[string]int // index in found by canonical name
	found     []entry
}

// maxMergeDepth limits the nesting of merges. It also stops a mapping that merges itself.
const maxMergeDepth = 20

// add collects the keys of a mapping and then the keys that it merges. The mapping's own keys take precedence over merged keys, and earlier merges
// take precedence over later ones.
func (m *merge) add(n *yaml.Node, depth int) {
	var merged []*yaml.Node
	own := map[string]bool{}
	for i := 0; i+1 < len(n.Content) && m.visit(n); i += 2 {
		key, value := resolveAlias(n.Content[i]), resolveAlias(n.Content[i+1])
		if key.Kind != yaml.ScalarNode {
			m.errorf(key, "a key must be a name, not a list or a mapping")
			continue
		}
		if key.ShortTag() == "!!merge" {
			merged = append(merged, value)
			continue
		}
		name := m.canonical(key.Value)
		switch index, exists := m.seen[name]; {
		case own[name]:
			m.repeat(m.found[index], entry{key, value})
		case !exists:
			m.seen[name] = len(m.found)
			m.found = append(m.found, entry{key, value})
		}
		own[name] = true
	}
	for _, value := range merged {
		m.addMerged(value, depth+1)
	}
}

func (m *merge) addMerged(value *yaml.Node, depth int) {
	switch {
	case depth > maxMergeDepth:
		m.errorf(value, "merges are nested more than %d levels deep", maxMergeDepth)
	case value.Kind == yaml.MappingNode:
		m.add(value, depth)
	case value.Kind == yaml.SequenceNode:
		for _, item := range value.Content {
			switch item = resolveAlias(item); {
			case !m.visit(item):
				return
			case item.Kind == yaml.MappingNode:
				m.add(item, depth)
			default:
				m.errorf(item, "<< requires a mapping, as in <<: *NAME")
			}
		}
	default:
		m.errorf(value, "<< requires a mapping, as in <<: *NAME")
	}
}

// resolveAlias returns the node that an alias refers to, or n if it is not an alias. An alias never refers to another alias.
func resolveAlias(n *yaml.Node) *yaml.Node {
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

// mapping reads n. See merge.repeat for duplicate keys.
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

// items returns the items of a list. Any other node counts as a list of one.
func (r *reader) items(n *yaml.Node) []*yaml.Node {
	if n = resolveAlias(n); n.Kind != yaml.SequenceNode {
		return []*yaml.Node{n}
	}
	var found []*yaml.Node
	for _, item := range n.Content {
		switch item = resolveAlias(item); {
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
