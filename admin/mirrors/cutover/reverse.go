package cutover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// Reversed is the outcome of a reversal.
type Reversed struct {
	// Lowered lists the standby's committed offsets that were beyond the truncated records.
	Lowered []LoweredOffset `json:"lowered_offsets"`
	// Status summarizes the reverse mirror. It is nil if the reversal did not get that far.
	Status *mirrors.Summary `json:"status"`
	// Complete is true if the standby's partitions have all been compared with the primary, and the reverse mirror is healthy.
	Complete bool `json:"complete"`
	// NotCopied holds the findings that make the reverse mirror incomplete.
	NotCopied []mirror.Finding `json:"not_copied,omitempty"`
}

// record sets the status. If allowGroups is set, group configs that are not copied do not keep the reversal from being complete.
func (r *Reversed) record(m *mirrors.Mirror, allowGroups bool) {
	healthy := mirrors.Healthy(m.Summary.State)
	if r.NotCopied = nil; m.Summary.State == mirrors.StateIncomplete {
		r.NotCopied = slices.DeleteFunc(slices.Clone(m.Sync.Findings), func(f mirror.Finding) bool { return !f.Kind.Incomplete() })
		healthy = allowGroups && !slices.ContainsFunc(r.NotCopied, func(f mirror.Finding) bool { return f.Kind != mirror.GroupConfigsNotCopied })
	}
	states := m.Summary.States
	r.Status, r.Complete = &m.Summary, healthy && states[mirror.StateVerifying]+states[mirror.StatePaused] == 0
}

// Run executes a plan. It removes the standby's records beyond the stop points and the logs that must be copied again, and then any further ranges that
// it finds, each if confirm returns nil. It replaces plan.Diverged and plan.Recopied with those ranges.
func (r *Reversal) Run(ctx context.Context, plan *ReversePlan, confirm func([]Range) error) (Reversed, error) {
	result := Reversed{Lowered: []LoweredOffset{}}
	if len(plan.Blockers) > 0 {
		return result, &NotReadyError{r.Mirror, plan.Blockers}
	}
	if err := r.adopt(ctx, plan); err != nil {
		return result, fmt.Errorf("prepare mirror %s on the old source: %w", r.Name, err)
	}
	promoted, err := Promote(ctx, r.Primary, r.promotion())
	plan.Blockers, plan.Accepted = promoted.Blockers, promoted.Accepted
	if err := cmp.Or(err, promoted.CheckWritable()); err != nil {
		return result, fmt.Errorf("%w; %w", err, ErrStandbyReadOnly)
	}
	if err := allowWrites(ctx, r.Standby, plan.Denied); err != nil {
		return result, fmt.Errorf("the old source: %w", err)
	}
	if err := r.resume(ctx, plan, &result, confirm); err != nil {
		return result, err
	}
	err = r.settle(ctx, plan, &result, confirm)
	return result, err
}

// maxRepairs allows a partition to be truncated, copied again and verified.
const maxRepairs = 3

// settle repairs what the running reverse mirror shows, and removes the suspicions that a comparison refutes.
func (r *Reversal) settle(ctx context.Context, plan *ReversePlan, result *Reversed, confirm func([]Range) error) error {
	var removed, verified []Range
	for repairs := 0; ; repairs++ {
		m, err := r.awaitComparison(ctx, removed, verified)
		if err != nil {
			return err
		}
		if result.record(m, r.AllowActiveGroups); repairs == maxRepairs {
			return nil
		}
		recopies, err := r.audit(ctx, m)
		if again := Except(recopies, Except(recopies, plan.Recopied)); len(again) > 0 {
			err = fmt.Errorf("%s on the old source still differs after it was copied again: %s; compare the topic's configs, and repeat the command",
				again[0].name(), again[0].Recopy)
		}
		diverged := Diverged(m.TopicStatuses)
		removed, verified = slices.Concat(diverged, recopies), Except(Suspects(m.TopicStatuses), recopies)
		if err == nil && len(removed)+len(verified) == 0 {
			return nil
		}
		if result.Complete = false; err != nil {
			return err
		}
		if err := AcceptKeys(ctx, r.Standby, r.Name, verified, false); err != nil {
			return fmt.Errorf("the old source: %w", err)
		}
		plan.Diverged, plan.Recopied = append(plan.Diverged, diverged...), append(plan.Recopied, recopies...)
		if err := r.remove(ctx, removed, false, result, confirm); err != nil {
			return err
		}
	}
}

// remove truncates the standby after confirmation.
func (r *Reversal) remove(ctx context.Context, ranges []Range, whole bool, result *Reversed, confirm func([]Range) error) error {
	if len(ranges) == 0 {
		return nil
	}
	if err := confirm(ranges); err != nil {
		return err
	}
	lowered, err := truncate(ctx, r.Standby, r.Name, ranges, whole, false)
	if result.Lowered = append(result.Lowered, lowered...); err != nil {
		return fmt.Errorf("truncate the old source: %w", err)
	}
	return nil
}

// resume starts the reverse mirror. A topic's first resume also truncates, because afterward an offset beyond a stop point may hold a record of the primary.
func (r *Reversal) resume(ctx context.Context, plan *ReversePlan, result *Reversed, confirm func([]Range) error) error {
	m, err := current(ctx, r.Primary, r.Mirror, r.Timeout)
	if err != nil {
		return err
	}
	logs, err := r.standbyLogs(ctx, plan, m)
	if err != nil {
		return err
	}
	plan.Diverged, plan.Recopied = divide(logs, plan.differences)
	ranges := append(Except(plan.Diverged, plan.Recopied), plan.Recopied...)
	start := func(topics []string) error {
		if err := mirrors.Alter(ctx, r.Standby, mirror.Change{Action: mirror.Resume, Mirror: r.Name, Topics: topics}); err != nil {
			return fmt.Errorf("resume mirror %s on the old source: %w", r.Name, err)
		}
		return nil
	}
	if plan.unstarted && len(ranges) == 0 || !plan.unstarted && plan.paused {
		if err := start(nil); err != nil {
			return err
		}
	}
	if err := r.remove(ctx, ranges, plan.unstarted, result, confirm); err != nil || plan.unstarted || len(plan.resumed) == 0 {
		return err
	}
	return start(plan.resumed)
}

// adopt creates the reverse mirror, and makes the standby's topics read-only. The mirror starts paused, because the primary may still be behind.
func (r *Reversal) adopt(ctx context.Context, plan *ReversePlan) error {
	var changes []mirror.Change
	if plan.Replace {
		changes = append(changes, mirror.Change{Action: mirror.Delete})
	}
	if plan.Create {
		changes = append(changes, mirror.Change{
			Action: mirror.Create, Settings: &plan.settings, Credentials: r.Credentials, SourceClusterID: plan.primaryID, ReversalOf: plan.reversalOf,
			Paused: true,
		})
	}
	if plan.Reopen {
		credentials := mirror.Credentials{} // Nil would retain the stored credentials, which the preflight has not checked.
		maps.Copy(credentials, r.Credentials)
		changes = append(changes, mirror.Change{Action: mirror.Update, Settings: &plan.settings, Credentials: credentials})
	}
	if plan.join {
		changes = append(changes, mirror.Change{Action: mirror.Join, Sources: plan.sources, Topics: plan.only})
	} else {
		for some := range slices.Chunk(slices.Clone(plan.sources), mirror.MaxReported) {
			for i := range some {
				some[i].Round = 0
			}
			changes = append(changes, mirror.Change{Action: mirror.Adopt, Sources: some})
		}
	}
	for _, change := range changes {
		change.Mirror = r.Name
		if err := mirrors.Alter(ctx, r.Standby, change); err != nil {
			return err
		}
	}
	return nil
}

// awaitComparison waits until the standby's leaders have applied the last instructions and compared their logs with the primary. It also waits for
// compacted partitions to catch up, because they can become suspect until then. The result has only the selected topics.
func (r *Reversal) awaitComparison(ctx context.Context, removed, verified []Range) (*mirrors.Mirror, error) {
	w := comparisonWait{indexRanges(removed), indexRanges(verified), map[kafka.TopicPartition]kafka.Offset{}}
	var missing error
	m, err := await(ctx, r.Standby, r.Name, r.Timeout, func(m *mirrors.Mirror) bool {
		if missing = m.Restrict(r.Topics); missing != nil {
			return false
		}
		waiting := 0
		for _, t := range inPhase(m.TopicStatuses, mirror.Mirroring) {
			for _, p := range t.Partitions {
				if w.pending(&t, p) {
					waiting++
				}
			}
		}
		r.Progress.report(fmt.Sprintf("compared %d of %d partitions", m.Summary.Partitions-waiting, m.Summary.Partitions))
		// Only a completed synchronization shows whether the mirror has all topics.
		return waiting == 0 && (m.Ended || m.Sync != nil && (m.Sync.SucceededMs > 0 || m.Sync.Error != ""))
	})
	return m, cmp.Or(err, missing)
}

// comparisonWait is the state of awaitComparison.
type comparisonWait struct {
	removed, verified map[kafka.TopicPartition]Range
	// targets holds the primary's end offsets as they were first reported.
	targets map[kafka.TopicPartition]kafka.Offset
}

func (w comparisonWait) pending(t *mirrors.Topic, p mirrors.Partition) bool {
	name := kafka.TopicPartition{Topic: t.Name, Partition: p.Partition}
	switch truncation, truncated := w.removed[name]; {
	case truncated && p.LeaderEpoch <= *truncation.seenIn:
		return true
	case p.State.Stopped() || t.Paused && !t.Unstarted:
		return false
	case p.State == mirror.StateSuspect || p.Suspect != nil:
		if !verifiable(p) || p.Suspect.EndOffset == w.verified[name].EndOffset {
			return true
		}
	case p.State != mirror.StateMirroring:
		return true
	}
	if _, known := w.targets[name]; !known {
		w.targets[name] = p.SourceEndOffset
	}
	policy, known := t.Configs["cleanup.policy"]
	return p.HighWatermark < w.targets[name] && (!known || strings.Contains(policy, "compact"))
}
