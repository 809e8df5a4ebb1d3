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

// checkGuardrails adds the guardrail changes that the cluster would reject, and the protected topics that the plan deletes, to failed. The cluster has
// validated the topics against its current guardrails, so the violations of guardrails that the plan first changes or deletes are removed.
func (d *Applier) checkGuardrails(ctx context.Context, failed failure.Failures) {
	var deleted []string
	for _, t := range d.Plan.Topics {
		if t.Action == declared.Delete {
			deleted = append(deleted, t.Name)
		}
	}
	maps.Copy(failed, topics.CheckDeletion(ctx, d.Cluster, deleted))
	retained := func(rule string) bool {
		return !slices.ContainsFunc(d.Plan.Guardrails, func(g declared.GuardrailChange) bool { return g.Name == rule })
	}
	maps.DeleteFunc(failed, func(_ string, err error) bool {
		violated := guardrail.RulesIn(err.Error())
		return len(violated) > 0 && !slices.ContainsFunc(violated, retained)
	})
	for _, g := range d.Plan.Guardrails {
		if err := d.guardrail(ctx, g, true); err != nil {
			failed["guardrail "+g.Name] = err
		}
	}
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
