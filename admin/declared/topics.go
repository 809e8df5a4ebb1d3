package declared

import (
	"strings"

	"go.yaml.in/yaml/v3"
)

// topics reads topics, given as a mapping by name or as a list.
func (r *reader) topics(n *yaml.Node) {
	r.named(n, "topic", func(t namedNode) {
		topic := Topic{Name: t.name, At: r.at(t.at)}
		r.object(t.body, "topic "+t.name,
			ignored("name topic"), ignored("description"), ignored("owner"), ignored("labels"),
			newField("partitions num.partitions partition_count", func(n *yaml.Node) { topic.Partitions = r.number(n, "partitions", 1) }),
			newField("replicas replication_factor replication", func(n *yaml.Node) { topic.Replicas = r.number(n, "replicas", 1) }),
			newField("configs config settings", func(n *yaml.Node) { topic.Configs = r.configs(n) }).holding(ScopeTopics),
			newField("delete", func(n *yaml.Node) { topic.Delete = r.boolean(n, "delete") }),
		)
		r.out.Topics = append(r.out.Topics, topic)
	})
}

// configs reads config names and values. A null value resets the config to its default.
func (r *reader) configs(n *yaml.Node) map[string]*string {
	found := map[string]*string{}
	for _, e := range r.entries(n, "configs", strings.TrimSpace) {
		switch {
		case isNull(e.value):
			found[e.key.Value] = nil
		case e.value.Kind == yaml.SequenceNode: // cleanup.policy: [compact, delete]
			var items []string
			for _, item := range r.items(e.value) {
				items = append(items, r.value(item, e.key.Value))
			}
			found[e.key.Value] = new(strings.Join(items, ","))
		default:
			found[e.key.Value] = new(r.value(e.value, e.key.Value))
		}
	}
	return found
}

// namedNode is the declaration of a topic or user. If body is null, the cluster's defaults apply.
type namedNode struct {
	name     string
	at, body *yaml.Node
}

// named calls read for each declaration in n. n is a mapping by name, a list of objects with a name field, or a list of bare names.
func (r *reader) named(n *yaml.Node, what string, read func(namedNode)) {
	if n = resolveAlias(n); n.Kind == yaml.MappingNode {
		for _, e := range r.entries(n, what+"s", func(name string) string { return name }) {
			if e.key.Value == "" {
				r.errorf(e.key, "this %s has no name", what)
				continue
			}
			read(namedNode{e.key.Value, e.key, e.value})
		}
		return
	}
	for _, item := range r.items(n) {
		name, body := r.nameOf(item, what)
		if name == "" {
			r.errorf(item, "this %s has no name: set name: NAME", what)
			continue
		}
		read(namedNode{name, item, body})
	}
}

// nameOf returns the name of a list item and the node that holds its fields. A scalar item is its own name.
func (r *reader) nameOf(item *yaml.Node, what string) (name string, body *yaml.Node) {
	if item.Kind == yaml.ScalarNode {
		return r.text(item, "the name"), &yaml.Node{Line: item.Line}
	}
	for _, e := range r.entries(item, "a "+what, normalizeName) {
		if key := normalizeName(e.key.Value); (key == "name" || key == what) && !isNull(e.value) {
			name = r.text(e.value, "the name")
		}
	}
	return name, item
}
