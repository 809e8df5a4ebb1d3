package reconcile

import (
	"context"
	"errors"
	"maps"
	"slices"

	"kvorum/admin/declared"
	"kvorum/admin/failure"
	"kvorum/admin/guardrails"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawguardrails"
	"kvorum/admin/topics"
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
	maps.Copy(failed, guardrails.CheckDeletion(ctx, d.Cluster, deleted))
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
	rejected, err := guardrails.Preview(ctx, d.Cluster, rule, rawguardrails.PlannedTopics(d.Plan, selects))
	for _, t := range d.Plan.Topics {
		if message, found := rejected[t.Name]; found && failed[t.Name] == nil {
			maps.Copy(failed, topics.PolicyFailures(string(t.Action), map[string]string{t.Name: message}))
		}
	}
	return err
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
