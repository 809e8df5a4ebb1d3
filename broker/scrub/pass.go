package scrub

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"kvorum/broker/scrub/core"
	"kvorum/broker/storage"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/protocol/errcode"
	"kvorum/protocol/scrubbing"
)

// maxAttempts limits the consecutive failures of a step. A step can fail because the log was replaced or truncated concurrently.
const maxAttempts = 3

// The size of a check of derived files is unknown, so a pass with a fixed rate throttles it by time: a pause of derivedPause times its duration follows it.
const (
	derivedPause    = 3
	maxDerivedPause = 30 * time.Second
)

// scrub drives the pass of a replica. It returns false if the pass must continue later.
func (s *Scrubber) scrub(ctx context.Context, key core.Key) (done bool) {
	for driving, failures := false, 0; !s.interrupted(ctx); driving = true {
		r, found := s.state.get(key)
		if !found || !r.Due(nowMs(), s.cfg.IntervalMs()) {
			return true
		}
		if key == core.NodeFiles {
			return s.checkNodeFiles(ctx)
		}
		if r.Yields(s.cfg.Self, driving, nowMs()) || s.rejoining(key) {
			return false
		}
		if r.Size == 0 && !r.Requested && s.cfg.Dirs.Unopened(r.Name()) { // Opening an empty log would only cost memory.
			s.state.update(key, func(r *core.Replica) { r.FinishEmpty(nowMs()) })
			return true
		}
		l, err := s.open(key)
		switch {
		case err != nil && s.cfg.Dirs.CorruptionIn(r.Name()) != nil: // The repair reports this log, and replaces it.
			s.state.update(key, func(r *core.Replica) { r.Requested, r.Failure = false, "" })
			return true
		case err != nil:
			failures = maxAttempts
		case r.Pass.ReadAll() && s.awaitsRepair(l): // Rebuilding a derived file needs intact records.
			return false
		case r.Pass.ReadAll():
			done, err = s.finish(ctx, l, r.Pass.Checked)
			failures = max(failures, maxAttempts-2) // This check is too expensive for more than one retry.
		default:
			err = s.step(ctx, l, r.Pass)
		}
		s.saveIfDue()
		switch failures++; {
		case done || ctx.Err() != nil:
			return done
		case err == nil:
			failures = 0
		case failures >= maxAttempts:
			s.cfg.Logger.Warn("cannot scrub a replica", "partition", r.Name().String(), "error", err)
			s.fail(key, err)
			return true
		default:
			clock.Sleep(ctx, stagger)
		}
	}
	return false
}

func (s *Scrubber) fail(key core.Key, err error) {
	s.failed = true
	s.state.update(key, func(r *core.Replica) { r.Fail(err.Error(), nowMs(), s.cfg.IntervalMs()) })
}

// rejoining reports whether a replica is likely to return to the ISR soon. Its pass waits for that, because only in-sync replicas are compared.
func (s *Scrubber) rejoining(key core.Key) bool {
	p := s.cfg.Image().Partition(key.TopicID, key.Partition)
	return p != nil && !slices.Contains(p.ISR, s.cfg.Self) && time.Since(s.startedAt) < rejoinTimeout
}

func (s *Scrubber) checkNodeFiles(ctx context.Context) (done bool) {
	err := s.cfg.Dirs.CheckFiles()
	if s.cfg.CheckMetadata != nil {
		err = errors.Join(err, s.cfg.CheckMetadata(ctx))
	}
	switch {
	case ctx.Err() != nil:
		return false
	case err != nil:
		s.cfg.Logger.Warn("the check of the metadata log and the checkpoint files failed", "error", err)
		s.fail(core.NodeFiles, err)
	default:
		s.state.update(core.NodeFiles, func(r *core.Replica) { r.FinishEmpty(nowMs()) })
	}
	return true
}

// finish checks the derived files of a log whose records have been read, and completes the pass. It starts with the segment at offset from.
func (s *Scrubber) finish(ctx context.Context, l *storage.Log, from kafka.Offset) (done bool, _ error) {
	var failure error
	for _, base := range l.SegmentBases() {
		if base < from {
			continue
		}
		if failure == nil {
			s.state.update(keyOf(l), func(r *core.Replica) { r.Check(base) })
			if s.saveIfDue(); base > from && s.interrupted(ctx) {
				return false, nil
			}
		}
		started := time.Now()
		failure = cmp.Or(failure, l.CheckDerived(base))
		if s.throttle.limits(s.isRequested(l)) {
			clock.Sleep(ctx, min(derivedPause*time.Since(started), maxDerivedPause))
		}
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
	}
	if failure != nil && l.Corruptions().First() == nil { // Corrupt records are reported as such.
		return false, failure
	}
	s.state.update(keyOf(l), func(r *core.Replica) { done = r.Finish() })
	periodic.Scrub.DoneIf(done)
	return done, nil
}

// step reads the next part of a log, and compares it with the other in-sync replicas.
func (s *Scrubber) step(ctx context.Context, l *storage.Log, pass core.Pass) error {
	key := keyOf(l)
	p := s.cfg.Image().Partition(key.TopicID, key.Partition)
	if p == nil {
		return errcode.UnknownTopicID.Err()
	}
	requested := s.isRequested(l)
	local, err := s.read(ctx, l, scrubbing.Range{From: pass.Next, To: math.MaxInt64}, stepBytes, requested)
	if err != nil {
		return err
	}
	q := scrubbing.Compare{
		Sender: s.cfg.Self, TopicID: key.TopicID, Partition: key.Partition, LeaderEpoch: p.LeaderEpoch,
		Read: local.step.Read, Comparable: local.Comparable, History: local.History, Requested: requested,
		ListBatches: local.Comparable.From < local.UncompactedFrom(), // The digests of compacted records usually differ.
		Last:        local.Next >= local.step.LogEnd || pass.StartedMs != 0 && local.Next >= pass.End,
	}
	local.step.Uncompared = len(p.Replicas) > 1
	s.compareStep(ctx, l, p.ISR, q, &local)
	if ctx.Err() == nil {
		s.state.update(key, func(r *core.Replica) { r.Advance(local.step, nowMs()) })
	}
	return ctx.Err()
}
