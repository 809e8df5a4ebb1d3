package declared

import (
	"reflect"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Pruning deletes what the files do not declare, so it is safe only if the reader understood all of its input. Skipped input is
// handled in one of two ways. If the reader knows which topic or user it skipped, the name is protected (Desired.Unmanaged).
// Otherwise the reader records a Gap, and Compare rejects a plan that prunes anything that the gap could have declared.

// Scope is a set of resource kinds.
type Scope uint8

// The scopes match the lists under owns.
const (
	ScopeTopics     Scope = 1 << iota // topics and their configs
	ScopeUsers                        // users, their ACLs and their quotas
	ScopeGuardrails                   // guardrails, which a gap with ScopeAll also covers
	ScopeAll        = ScopeTopics | ScopeUsers
)

// Gap is a place in the input where declarations may be missing, because the input there was skipped or is suspiciously empty.
type Gap struct {
	Mistake
	// Scope is what the missing declarations could be about.
	Scope Scope
}

// Unmanaged lists the topics and users whose declarations were skipped. They are never pruned.
type Unmanaged struct{ Topics, Users map[string]bool }

// gap records a Gap. The text says what is wrong and how to fix it.
func (r *reader) gap(n *yaml.Node, scope Scope, format string, args ...any) {
	r.out.Gaps = append(r.out.Gaps, Gap{r.mistake(n, format, args...), scope})
}

// blockingGaps returns an error that lists the gaps which make it unsafe to apply pruned instead of unpruned.
func blockingGaps(gaps []Gap, pruned, unpruned *Plan) error {
	var affected Scope
	if !reflect.DeepEqual(pruned.Topics, unpruned.Topics) {
		affected |= ScopeTopics
	}
	if !reflect.DeepEqual([]any{pruned.Users, pruned.ACLs, pruned.Quotas}, []any{unpruned.Users, unpruned.ACLs, unpruned.Quotas}) {
		affected |= ScopeUsers
	}
	if len(pruned.Guardrails) != len(unpruned.Guardrails) {
		affected |= ScopeGuardrails
	}
	var blocking FileErrors
	for _, g := range gaps {
		if g.Scope&affected != 0 || g.Scope == ScopeAll && affected != 0 {
			blocking = append(blocking, Mistake{g.Place, "cannot prune, because declarations may be missing: " + g.Text})
		}
	}
	return blocking.err()
}

// isEmpty reports whether n is null, or a list or mapping without content.
func isEmpty(n *yaml.Node) bool {
	return isNull(n) || n.Kind != yaml.ScalarNode && len(n.Content) == 0
}

// anyNode reports whether match is true for n or a node below n. It does not follow aliases.
func anyNode(n *yaml.Node, match func(*yaml.Node) bool) bool {
	return match(n) || slices.ContainsFunc(n.Content, func(child *yaml.Node) bool { return anyNode(child, match) })
}

// extraFields records a gap for each top-level field of a Strimzi or topicctl document that is not known. The usual causes are
// wrong indentation and a missing document separator.
func (r *reader) extraFields(document mapping, known ...string) {
	for _, e := range document.entries {
		if !slices.Contains(known, e.key.Value) && !r.isTemplate(document, e) {
			r.gap(e.key, ScopeAll, "the field %s is skipped: check its spelling and indentation, or start a new document with ---", e.key.Value)
		}
	}
}
