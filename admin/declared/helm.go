package declared

import (
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Helm renders text, so its output often has repeated keys and missing values. Kubernetes accepts these, and so does the reader within a Kubernetes
// resource. If a declaration may have been lost, the reader reports it and records a gap.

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

// repeat handles a key that a mapping defines again. In a Kubernetes resource, the last value applies.
func (m *merge) repeat(first *entry, again entry, merged bool) {
	switch a, b := first.value, again.value; {
	case !m.inKubernetes || merged || first.key.Value != again.key.Value || slices.Contains(resourceFields, again.key.Value):
		m.errorf(again.key, "duplicate key %s, first defined on line %d", again.key.Value, first.key.Line)
		return
	case a.Kind != yaml.ScalarNode || b.Kind != yaml.ScalarNode || a.Value != b.Value:
		m.tolerate(again.key, ScopeAll, "the key %s replaces the value on line %d: remove one of the two", again.key.Value, first.key.Line)
	}
	*first = again
}
