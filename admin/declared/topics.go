package declared

import (
	"strings"

	"go.yaml.in/yaml/v3"
)

// topics reads them by their names, or a list of them.
func (r *reader) topics(n *yaml.Node) {
	r.named(n, "topic", func(t thing) {
		topic := Topic{Name: t.name, At: r.at(t.at)}
		r.object(t.body, "topic "+t.name,
			ignored("name", "topic", "description", "owner", "labels"),
			one("partitions num.partitions partition_count", func(n *yaml.Node) { topic.Partitions = r.number(n, "partitions", 1) }),
			one("replicas replication_factor replication", func(n *yaml.Node) { topic.Replicas = r.number(n, "replicas", 1) }),
			one("configs config settings", func(n *yaml.Node) { topic.Configs = r.configs(n) }).holding(ScopeTopics),
			one("delete", func(n *yaml.Node) { topic.Delete = r.yes(n, "delete") }),
		)
		r.out.Topics = append(r.out.Topics, topic)
	})
}

// configs reads keys with their values. A key without a value goes back to its default.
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

// thing is a topic or a user with its name. Without a body all is left to the cluster.
type thing struct {
	name     string
	at, body *yaml.Node
}

// named reads things by their names, or a list of things with a name among their fields, or of
// bare names.
func (r *reader) named(n *yaml.Node, what string, read func(thing)) {
	if n = followed(n); n.Kind == yaml.MappingNode {
		for _, e := range r.entries(n, what+"s", func(name string) string { return name }) {
			if e.key.Value == "" {
				r.wrong(e.key, "this %s has no name", what)
				continue
			}
			read(thing{e.key.Value, e.key, e.value})
		}
		return
	}
	for _, item := range r.items(n) {
		name, body := r.nameOf(item, what)
		if name == "" {
			r.wrong(item, "this %s has no name: write name: NAME", what)
			continue
		}
		read(thing{name, item, body})
	}
}

// nameOf is the name that an item of a list has, or is, and where its fields are.
func (r *reader) nameOf(item *yaml.Node, what string) (name string, body *yaml.Node) {
	if item.Kind == yaml.ScalarNode {
		return r.text(item, "the name"), &yaml.Node{Line: item.Line}
	}
	for _, e := range r.entries(item, "a "+what, plainName) {
		if key := plainName(e.key.Value); (key == "name" || key == what) && !isNull(e.value) {
			name = r.text(e.value, "the name")
		}
	}
	return name, item
}
