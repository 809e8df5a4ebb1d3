package cutover

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"kvorum/admin/mirrors"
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
}

func (r *Reversed) record(m *mirrors.Mirror) {
	states := m.Summary.States
	r.Status, r.Complete = &m.Summary, mirrors.Healthy(m.Summary.State) && states[mirror.StateVerifying]+states[mirror.StatePaused] == 0
}

// Run executes a plan. It truncates the standby's records beyond the stop points, and then any further ranges that its leaders find, each if confirm
// returns nil. It replaces plan.Diverged with those ranges.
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
	m, err := r.awaitComparison(ctx, nil)
	if err != nil {
		return result, err
	}
	result.record(m)
	found := Diverged(m.TopicStatuses)
	if plan.Diverged = append(plan.Diverged, found...); len(found) == 0 {
		return result, nil
	}
	if err := confirm(found); err != nil {
		return result, err
	}
	lowered, err := Truncate(ctx, r.Standby, r.Name, found, false)
	if result.Lowered = append(result.Lowered, lowered...); err != nil {
		return result, fmt.Errorf("truncate the old source: %w", err)
	}
	if m, err = r.awaitComparison(ctx, m); err != nil {
		return result, err
	}
	result.record(m)
	return result, nil
}

// resume starts the reverse mirror. Its first resume also truncates, because afterward an offset beyond a stop point may hold a record of the primary.
func (r *Reversal) resume(ctx context.Context, plan *ReversePlan, result *Reversed, confirm func([]Range) error) error {
	plan.Diverged = []Range{}
	if plan.unstarted {
		m, err := current(ctx, r.Primary, r.Mirror, r.Timeout)
		if err != nil {
			return err
		}
		beyond, err := r.beyondStops(ctx, plan, m)
		if err != nil {
			return err
		}
		plan.Diverged = append(plan.Diverged, beyond...)
	}
	if len(plan.Diverged) == 0 {
		if err := mirrors.Alter(ctx, r.Standby, mirror.Change{Action: mirror.Resume, Mirror: r.Name}); err != nil {
			return fmt.Errorf("resume mirror %s on the old source: %w", r.Name, err)
		}
		return nil
	}
	if err := confirm(plan.Diverged); err != nil {
		return err
	}
	lowered, err := truncate(ctx, r.Standby, r.Name, plan.Diverged, true, false)
	if result.Lowered = append(result.Lowered, lowered...); err != nil {
		return fmt.Errorf("truncate the old source: %w", err)
	}
	return nil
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
	for some := range slices.Chunk(plan.sources, mirror.MaxReported) {
		changes = append(changes, mirror.Change{Action: mirror.Adopt, Sources: some})
	}
	for _, change := range changes {
		change.Mirror = r.Name
		if err := mirrors.Alter(ctx, r.Standby, change); err != nil {
			return err
		}
	}
	return nil
}

// awaitComparison waits until the standby's leaders have compared their logs with the primary. truncated is the description on which a truncation was
// based, or nil.
func (r *Reversal) awaitComparison(ctx context.Context, truncated *mirrors.Mirror) (*mirrors.Mirror, error) {
	return await(ctx, r.Standby, r.Name, r.Timeout, func(m *mirrors.Mirror) bool {
		waiting := 0
		for _, t := range inPhase(m.TopicStatuses, mirror.Mirroring) {
			for _, p := range t.Partitions {
				if p.State != mirror.StateMirroring && !p.State.Stopped() && !t.Paused || awaitsTruncation(truncated, t.Name, p) {
					waiting++
				}
			}
		}
		r.Progress.report(fmt.Sprintf("compared %d of %d partitions", m.Summary.Partitions-waiting, m.Summary.Partitions))
		// Only a completed synchronization shows whether the mirror has all topics.
		return waiting == 0 && (m.Ended || m.Sync != nil && (m.Sync.SucceededMs > 0 || m.Sync.Error != ""))
	})
}

// awaitsTruncation reports whether a status precedes the leader epoch that a truncation starts.
func awaitsTruncation(truncated *mirrors.Mirror, topic string, p mirrors.Partition) bool {
	if truncated == nil || p.State != mirror.StateDiverged {
		return false
	}
	before := truncated.Topic(topic)
	return before != nil && int(p.Partition) < len(before.Partitions) && p.LeaderEpoch == before.Partitions[p.Partition].LeaderEpoch
}
