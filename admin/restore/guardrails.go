package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kvorum/admin/guardrails"
	"kvorum/metadatalog/guardrail"
)

// guardrails restores the rules, and the owners of the topics that this run has restored. It sends no request if the backup has no rules.
func (r *restoration) guardrails(ctx context.Context) error {
	if !guardrail.Exist(r.from) {
		return nil
	}
	current, unlisted := guardrails.Describe(ctx, r.cluster, guardrail.Query{})
	if unlisted != nil {
		if !errors.Is(unlisted, errors.ErrUnsupported) {
			return unlisted
		}
		current = &guardrail.Description{} // Each rule fails with the reason.
	}
	rules, invalid := guardrail.Stored(r.from)
	for _, rule := range rules {
		i := slices.IndexFunc(current.Rules, func(other guardrail.Rule) bool { return other.Name == rule.Name })
		exists := i >= 0 || slices.ContainsFunc(current.Invalid, func(other guardrail.Invalid) bool { return other.Name == rule.Name })
		r.note(Guardrails, rule.Name, exists, sameIf(i >= 0 && guardrail.Equal(current.Rules[i], rule)), func() error {
			return guardrails.Alter(ctx, r.cluster, guardrail.Change{Set: &rule, ValidateOnly: r.dryRun})
		})
	}
	for _, rule := range invalid {
		r.items = append(r.items, Result{Kind: Guardrails, Name: rule.Name, State: RestoredNot, Why: "cannot decode the guardrail: " + rule.Error})
	}
	r.owners(ctx)
	return nil
}

func (r *restoration) owners(ctx context.Context) {
	byOwner := map[string][]string{}
	for _, item := range r.items {
		if item.Kind == Topics && (item.State == RestoredNow || item.State == RestoredMissing) {
			owner := guardrail.Owner(r.from, r.from.TopicByName(item.Name).ID)
			byOwner[owner] = append(byOwner[owner], item.Name)
		}
	}
	delete(byOwner, "")
	for _, owner := range slices.Sorted(maps.Keys(byOwner)) {
		r.note(Guardrails, fmt.Sprintf("topics owned by %s", owner), false, comparison{}, func() error {
			if r.dryRun { // The topics do not exist yet.
				return nil
			}
			return guardrails.SetOwner(ctx, r.cluster, owner, byOwner[owner], false)
		})
	}
}
