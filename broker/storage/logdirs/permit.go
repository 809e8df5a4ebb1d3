package logdirs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// confirmTimeout limits the wait for a confirmation. It outlasts a controller failover, and is how long a nearly full disk waits before it frees space
// without one.
const confirmTimeout = 5 * time.Second

// maxClockLead is how far a broker's clock may be ahead of the confirmed time before that is reported. It exceeds any skew among synchronized clocks.
const maxClockLead = 10 * time.Minute

// permitFunc returns the permit for a log directory, or false if nothing may be deleted there.
type permitFunc func(*directory) (deletion.Permit, bool)

// confirm requests a confirmation for everything that has been selected so far, and reports whether it obtained one.
func (r *Retention) confirm(ctx context.Context) (permitFunc, bool) {
	requestedMs, jumpMs := r.wallMs(), r.jumps.Ms()
	c, err := deletion.Confirmation{NowMs: requestedMs}, error(nil)
	if r.o.Metadata != nil {
		attempt, cancel := context.WithTimeout(ctx, confirmTimeout)
		c, err = r.o.Metadata.Confirm(attempt)
		cancel()
	}
	if ctx.Err() != nil {
		return func(*directory) (deletion.Permit, bool) { return deletion.Permit{}, false }, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(err, deletion.ErrLegacyControllers) {
		r.failure, r.clockLead = nil, 0 // Deletions now wait for neither a controller nor another clock.
		return func(*directory) (deletion.Permit, bool) {
			return deletion.Permit{NowMs: requestedMs - jumpMs, MaxLagMs: jumpMs, Customary: true}, true
		}, false
	}
	if err != nil && r.failure == nil {
		r.o.Logger.Warn("retention and compaction wait for a controller to confirm the configs", "error", err)
	}
	if r.failure = err; err != nil {
		r.due.Store(true)
		core := r.permits
		return func(dir *directory) (deletion.Permit, bool) {
			return core.Unconfirmed(dir.low(), r.wallMs()-r.jumps.Ms(), r.nowMs())
		}, false
	}
	maps.DeleteFunc(r.unconfirmed, func(l *storage.Log, used deletion.Policy) bool { return l.Config().Retention() == used })
	permit := r.permits.Confirmed(c, r.nowMs())
	r.clockLead = time.Duration(requestedMs-c.NowMs) * time.Millisecond
	return func(*directory) (deletion.Permit, bool) { return permit, true }, true
}

// ConfirmByController returns nil once this broker has applied all metadata that was committed before the call. Unlike a permit, it accepts no substitute for
// a controller's confirmation.
func (r *Retention) ConfirmByController(ctx context.Context) error {
	if r.o.Metadata == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	c, err := r.o.Metadata.Confirm(ctx)
	if err == nil && c.Assumed {
		return errors.New("the active controller runs Apache Kafka, which confirms no metadata")
	}
	return err
}

// confirmationOverdue reports whether the last confirmation has left a warning, which only another one can end.
func (r *Retention) confirmationOverdue() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failure != nil || r.clockLead > maxClockLead
}

// governed reports whether a log's config is known to belong to its own topic, and is not the default for a name that the metadata lacks or has reused.
func (r *Retention) governed(l *storage.Log) bool { return r.o.Metadata == nil || l.TopicConfirmed() }

// recordDeletion reports that a log start offset has advanced from an earlier value, if that happened without a confirmation.
func (r *Retention) recordDeletion(l *storage.Log, from kafka.Offset, policy deletion.Policy, permit deletion.Permit) {
	if permit.Confirmed || permit.Customary || l.LogStart() <= from {
		return
	}
	r.o.Logger.Warn("disk is nearly full, deleted expired records without a confirmation from a controller", "partition", l.Partition().String(),
		"from", int64(from), "to", int64(l.LogStart()), "retention_ms", policy.Ms, "retention_bytes", policy.Bytes)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unconfirmed[l] = policy
}

// Problems reports that deletions wait for a confirmation, another clock or a future timestamp, and the deletions that were not confirmed.
func (r *Retention) Problems() (all []problem.Problem) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure != nil {
		all = append(all, problem.Problem{
			Kind:    problem.RetentionUnconfirmed,
			Summary: fmt.Sprintf("retention and compaction are waiting for a controller to confirm the configs: %v", r.failure),
			Impact:  "disk usage grows; on a nearly full disk, the broker deletes what has expired under the last configs that it knows",
			Remedy:  "make sure that a controller is active and that the broker can reach it; the broker retries automatically",
		})
	}
	if r.clockLead > maxClockLead {
		all = append(all, problem.Problem{
			Kind:    problem.ClockAhead,
			Summary: fmt.Sprintf("the broker's clock is %v ahead of the other nodes' clocks, or has jumped forward by as much", r.clockLead.Round(time.Minute)),
			Impact:  "records expire by the earlier time, so they are deleted late if this broker's clock is the correct one",
			Remedy:  "synchronize the clocks of all nodes; if they are right and the warning outlasts the next retention check, restart the nodes one at a time",
		})
	}
	// A repair replaces the log.
	maps.DeleteFunc(r.unconfirmed, func(l *storage.Log, _ deletion.Policy) bool { return r.logs.entryOfLog(l) == nil })
	var partitions []string
	for l := range r.unconfirmed {
		partitions = append(partitions, l.Partition().String())
	}
	if slices.Sort(partitions); len(partitions) > 0 {
		all = append(all, problem.Problem{
			Kind: problem.DeletedUnconfirmed, Partitions: partitions,
			Summary: "a nearly full disk forced the broker to delete expired records under a retention that no controller has confirmed",
			Impact:  "if the retention was raised in the meantime, these replicas lack records; the other replicas retain theirs",
			Remedy:  "free disk space, so that the broker can fetch the records again; restarting the broker clears this finding",
		})
	}
	return append(all, r.blocked...)
}
