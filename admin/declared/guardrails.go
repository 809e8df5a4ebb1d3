package declared

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"kvorum/metadatalog/guardrail"
)

// Guardrail is a guardrail that must exist exactly as declared or, if Delete is set, must not exist.
type Guardrail struct {
	Rule   guardrail.Rule
	Delete bool
	At     Place
}

// GuardrailChange is a change to a guardrail.
type GuardrailChange struct {
	Action Action `json:"action"`
	Name   string `json:"name"`
	// From is nil if the guardrail is new, or if the cluster cannot decode it. To is nil if the guardrail is deleted.
	From *guardrail.Rule `json:"from"`
	To   *guardrail.Rule `json:"to"`
}

// guardrails reads guardrails, given as a mapping by name or as a list.
func (r *reader) guardrails(n *yaml.Node) {
	r.named(n, "guardrail", func(named namedNode) {
		g := Guardrail{Rule: guardrail.Rule{Name: named.name}, At: r.at(named.at)}
		before := len(*r.mistakes)
		r.object(named.body, "guardrail "+named.name, append(r.ruleFields(&g.Rule),
			ignored("name guardrail"), newField("delete", func(n *yaml.Node) { g.Delete = r.boolean(n, "delete") }))...)
		if !g.Delete && len(*r.mistakes) == before {
			if rule, err := guardrail.Normalize(g.Rule); err != nil {
				r.errorf(named.at, "%v", err)
			} else {
				g.Rule = rule
			}
		}
		r.out.Guardrails = append(r.out.Guardrails, g)
	})
}

// ruleFields returns the fields of a guardrail. A field without a value is an error, because ignoring it would widen the selection or drop a limit.
func (r *reader) ruleFields(rule *guardrail.Rule) []field {
	required := func(names string, read func(n *yaml.Node, what string)) field {
		what, _, _ := strings.Cut(names, " ")
		return newField(names, func(n *yaml.Node) {
			if isEmpty(n) {
				r.errorf(n, "%s is empty: set a value, or remove the field", what)
				return
			}
			read(n, what)
		}).nullable()
	}
	list := func(names string, to *[]string) field {
		return required(names, func(n *yaml.Node, what string) {
			for _, item := range r.items(n) {
				*to = append(*to, strings.TrimSpace(r.text(item, what)))
			}
		})
	}
	number := func(names string, to *int) field {
		return required(names, func(n *yaml.Node, what string) { *to = r.number(n, what, 1) })
	}
	return []field{
		newField("description", func(n *yaml.Node) { rule.Description = strings.Join(strings.Fields(r.text(n, "description")), " ") }),
		required("mode", func(n *yaml.Node, what string) {
			rule.Mode = guardrail.Mode(strings.ToLower(strings.TrimSpace(r.text(n, what))))
		}),
		list("topics", &rule.Topics), list("except_topics", &rule.ExceptTopics),
		list("principals", &rule.Principals), list("except_principals", &rule.ExceptPrincipals), list("allowed_names", &rule.AllowedNames),
		number("min_replication_factor", &rule.MinReplicationFactor), number("min_insync_replicas min_isr", &rule.MinInsyncReplicas),
		number("max_partitions", &rule.MaxPartitions), number("max_partitions_per_principal", &rule.MaxPartitionsPerPrincipal),
		required("configs config", func(n *yaml.Node, what string) {
			rule.Configs = map[string]guardrail.Allowed{}
			for _, e := range r.entries(n, what, strings.TrimSpace) {
				rule.Configs[strings.TrimSpace(e.key.Value)] = r.allowed(e.value, e.key.Value)
			}
		}),
		required("protect_deletion", func(n *yaml.Node, what string) { rule.ProtectDeletion = r.boolean(n, what) }),
	}
}

// allowed reads the allowed values of a config: a mapping with min, max or values, a list of values, or a single value.
func (r *reader) allowed(n *yaml.Node, key string) (a guardrail.Allowed) {
	values := func(n *yaml.Node) {
		for _, item := range r.items(n) {
			a.Values = append(a.Values, r.value(item, key))
		}
	}
	if n.Kind != yaml.MappingNode {
		values(n)
		return a
	}
	bound := func(name string, to *json.Number) field {
		return newField(name, func(n *yaml.Node) { *to = json.Number(r.value(n, name)) }).nullable()
	}
	r.object(n, "config "+key, bound("min", &a.Min), bound("max", &a.Max), newField("values", values))
	return a
}

func (c *comparison) guardrails() {
	named := map[string]bool{}
	for _, g := range c.want.Guardrails {
		name := g.Rule.Name
		named[name] = true
		from, exists := c.have.Guardrails[name]
		switch {
		case c.have.GuardrailsErr != nil:
			c.errs = append(c.errs, Mistake{g.At, "cannot apply guardrail " + name + ": " + c.have.GuardrailsErr.Error()})
		case g.Delete && exists:
			c.plan.Guardrails = append(c.plan.Guardrails, GuardrailChange{Action: Delete, Name: name, From: from})
		case g.Delete:
		case !exists:
			c.plan.Guardrails = append(c.plan.Guardrails, GuardrailChange{Action: Create, Name: name, To: &g.Rule})
		case from == nil || !guardrail.Equal(*from, g.Rule):
			c.plan.Guardrails = append(c.plan.Guardrails, GuardrailChange{Action: Change, Name: name, From: from, To: &g.Rule})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.have.Guardrails)) {
		if !named[name] && MatchesAny(c.want.Owns.Guardrails, name) {
			c.plan.Guardrails = append(c.plan.Guardrails, GuardrailChange{Action: Delete, Name: name, From: c.have.Guardrails[name]})
		}
	}
}

// exportGuardrails returns the rules by name. It omits the rules that the cluster cannot decode.
func exportGuardrails(all map[string]*guardrail.Rule) (exported map[string]guardrail.Rule) {
	for name, rule := range all {
		if rule == nil {
			continue
		}
		if exported == nil {
			exported = map[string]guardrail.Rule{}
		}
		unnamed := *rule
		unnamed.Name = ""
		exported[name] = unnamed
	}
	return exported
}
