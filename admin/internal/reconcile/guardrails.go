package reconcile

import (
	"context"
	"errors"
	"maps"
	"slices"

	"kvorum/admin/declared"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/failure"
	"kvorum/admin/internal/guardrails"
	"kvorum/admin/internal/topics"
	"kvorum/metadatalog/guardrail"
)

func declaredGuardrails(ctx context.Context, c *conn.Cluster, state *declared.State) error {
	d, err := guardrails.Describe(ctx, c, guardrail.Query{})
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, guardrails.ErrNotListed) {
		state.GuardrailsErr = err
		return nil
	} else if err != nil {
		return err
	}
	state.Guardrails = map[string]*guardrail.Rule{}
	for _, r := range d.Rules {
		state.Guardrails[r.Name] = &r
	}
	for _, r := range d.Invalid {
		state.Guardrails[r.Name] = nil
	}
	return nil
}

// checkGuardrails adds the guardrail changes that the cluster would reject, and the topic changes that guardrails would reject, to failed. The cluster
// has validated the topics against its current guardrails, so the violations of guardrails that the plan changes or deletes are replaced.
func (d *Applier) checkGuardrails(ctx context.Context, failed failure.Failures) {
	var deleted []string
	for _, t := range d.Plan.Topics {
		if t.Action == declared.Delete {
			deleted = append(deleted, t.Name)
		}
	}
	maps.Copy(failed, topics.CheckDeletion(ctx, d.Cluster, deleted))
	// A reassignment has no validate-only mode. The error is ignored, because a cluster need not support guardrails.
	_ = d.preview(ctx, nil, failed, lowersReplicationFactor)
	retained := func(rule string) bool {
		return !slices.ContainsFunc(d.Plan.Guardrails, func(g declared.GuardrailChange) bool { return g.Name == rule })
	}
	maps.DeleteFunc(failed, func(_ string, err error) bool {
		violated := guardrail.RulesIn(err.Error())
		return len(violated) > 0 && !slices.ContainsFunc(violated, retained)
	})
	for _, g := range d.Plan.Guardrails {
		err := d.guardrail(ctx, g, true)
		if err == nil && g.To != nil {
			err = d.preview(ctx, g.To, failed, func(t declared.TopicChange) bool { return g.Action == declared.Change || t.Action != declared.Create })
		}
		if err != nil {
			failed["guardrail "+g.Name] = err
		}
	}
}

func lowersReplicationFactor(t declared.TopicChange) bool {
	return t.Action == declared.Change && (len(t.Placement) > 0 || t.Replicas != nil && t.Replicas.To < t.Replicas.From)
}

// preview adds the selected topic changes that a rule would reject to failed. If rule is nil, it applies the cluster's current rules.
func (d *Applier) preview(ctx context.Context, rule *guardrail.Rule, failed failure.Failures, selects func(declared.TopicChange) bool) error {
	rejected, err := guardrails.Preview(ctx, d.Cluster, rule, plannedTopics(d.Plan, selects))
	for _, t := range d.Plan.Topics {
		if message, found := rejected[t.Name]; found && failed[t.Name] == nil {
			maps.Copy(failed, topics.PolicyFailures(string(t.Action), map[string]string{t.Name: message}))
		}
	}
	return err
}

// NewTopicViolations returns a message for each new topic of a plan that violates one of its new guardrails in enforce mode. Apply creates such a topic.
func NewTopicViolations(ctx context.Context, c *conn.Cluster, p *declared.Plan) (messages []string, _ error) {
	created := plannedTopics(p, func(t declared.TopicChange) bool { return t.Action == declared.Create })
	for _, g := range p.Guardrails {
		if g.Action != declared.Create {
			continue
		}
		rejected, err := guardrails.Preview(ctx, c, g.To, created)
		if err != nil {
			return nil, err
		}
		for _, topic := range slices.Sorted(maps.Keys(rejected)) {
			messages = append(messages, rejected[topic])
		}
	}
	return messages, nil
}

func plannedTopics(p *declared.Plan, selects func(declared.TopicChange) bool) (all []guardrail.Planned) {
	for _, t := range p.Topics {
		if !selects(t) {
			continue
		}
		planned := guardrail.Planned{Name: t.Name, Delete: t.Action == declared.Delete, Partitions: len(t.Placement), Configs: map[string]*string{}}
		if t.Partitions != nil {
			planned.Partitions = max(planned.Partitions, t.Partitions.To)
		}
		if t.Replicas != nil {
			planned.ReplicationFactor = t.Replicas.To
		}
		if len(t.Placement) > 0 {
			planned.ReplicationFactor = len(slices.MinFunc(t.Placement, func(a, b []int32) int { return len(a) - len(b) }))
		}
		for _, c := range t.Configs {
			planned.Configs[c.Key] = c.To
		}
		all = append(all, planned)
	}
	return all
}

// guardrails applies the plan's guardrail changes that have one action.
func (d *Applier) guardrails(ctx context.Context, action declared.Action) {
	for _, g := range d.Plan.Guardrails {
		if g.Action == action {
			d.Done(action, "guardrail "+g.Name, d.guardrail(ctx, g, false))
		}
	}
}

func (d *Applier) guardrail(ctx context.Context, g declared.GuardrailChange, dryRun bool) error {
	change := guardrail.Change{Set: g.To, ValidateOnly: dryRun}
	if g.Action == declared.Delete {
		change.Delete = g.Name
	}
	return guardrails.Alter(ctx, d.Cluster, change)
}
