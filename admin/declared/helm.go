package declared

import (
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Helm renders text, so its output often has repeated keys and missing values. Within a Kubernetes resource, the reader accepts the repeated keys that
// have only one interpretation. If a declaration may have been lost, the reader reports it and records a gap.

// isKubernetes reports whether a document has the fields that identify a Kubernetes resource.
func isKubernetes(n *yaml.Node) bool { return hasKey(n, "apiVersion") && hasKey(n, "kind") }

// isHelmPreamble reports whether a document consists of the two lines that helm template prints before a chart from an OCI registry.
func isHelmPreamble(n *yaml.Node) bool {
	return len(n.Content) == 4 && hasKey(n, "Pulled") && hasKey(n, "Digest")
}

func hasKey(n *yaml.Node, key string) bool {
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return true
		}
	}
	return false
}

// helmFloat matches a number of at least a million as Helm prints it. The template function quote turns that text into a string.
var helmFloat = regexp.MustCompile(`^-?\d(\.\d+)?e\+\d\d$`)

// tolerate reports input that is applied although it may be incomplete, and prevents pruning based on it.
func (r *reader) tolerate(n *yaml.Node, scope Scope, format string, args ...any) {
	if !r.skipped[n] {
		r.skipped[n] = true
		r.note(n, format, args...)
		r.gap(n, scope, format, args...)
	}
}

// resourceFields are repeated only if the separator between two resources is missing.
var resourceFields = []string{"apiVersion", "kind", "metadata", "spec", "items"}

// repeat checks a key that a mapping defines again. Two different values are an error, because choosing one could turn a DENY ACL into an ALLOW ACL,
// or shorten a topic's retention.
func (m *merge) repeat(first, again entry) {
	key, a, b := again.key.Value, first.value, again.value
	same := a.Kind == yaml.ScalarNode && b.Kind == yaml.ScalarNode && a.Value == b.Value && isNull(a) == isNull(b)
	unused := m.usedKeys != nil && !slices.Contains(m.usedKeys, key)
	if !m.inKubernetes || slices.Contains(resourceFields, key) || !same && !unused {
		m.errorf(again.key, "duplicate key %s, first defined on line %d", key, first.key.Line)
	}
}

// metadata is like mapping for a part of a resource's metadata. Only the given keys affect the cluster, so the other keys can repeat.
func (r *reader) metadata(n *yaml.Node, what string, keys ...string) mapping {
	r.usedKeys = keys
	defer func() { r.usedKeys = nil }()
	return r.mapping(n, what)
}
