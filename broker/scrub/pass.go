package scrub

import (
	"bytes"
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
	"kvorum/protocol/errcode"
	"kvorum/protocol/scrubbing"
)

// maxAttempts limits the consecutive failures of a step. A step can fail because the log was replaced or truncated meanwhile.
const maxAttempts = 3

// The size of a check of derived files is unknown, so it is throttled by time: a pause of derivedPause times its duration follows it.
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
			s.state.update(key, func(r *core.Replica) { r.Fail("") })
			return true
		case err != nil:
			failures = maxAttempts
		case r.Pass.ReadAll() && s.awaitsRepair(l): // Rebuilding a derived file needs intact records.
			return false
		case r.Pass.ReadAll():
			done, err = s.finish(ctx, l)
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
			s.state.update(key, func(r *core.Replica) { r.Fail(err.Error()) })
			return true
		default:
			clock.Sleep(ctx, stagger)
		}
	}
	return false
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
		s.state.update(core.NodeFiles, func(r *core.Replica) { r.Fail(err.Error()) })
	default:
		s.state.update(core.NodeFiles, func(r *core.Replica) { r.FinishEmpty(nowMs()) })
	}
	return true
}

// finish checks the derived files of a log whose records have been read, and completes the pass.
func (s *Scrubber) finish(ctx context.Context, l *storage.Log) (done bool, _ error) {
	var failure error
	for _, base := range l.SegmentBases() {
		started := time.Now()
		failure = cmp.Or(failure, l.CheckDerived(base))
		if !clock.Sleep(ctx, min(derivedPause*time.Since(started), maxDerivedPause)) {
			return false, ctx.Err()
		}
	}
	if failure != nil && l.Corruption() == nil { // Corrupt records are reported as such.
		return false, failure
	}
	s.state.update(keyOf(l), func(r *core.Replica) { done = r.Finish() })
	return done, nil
}

// step reads the next part of a log, and compares it with the other in-sync replicas.
func (s *Scrubber) step(ctx context.Context, l *storage.Log, pass core.Pass) error {
	key := keyOf(l)
	p := s.cfg.Image().Partition(key.TopicID, key.Partition)
	if p == nil {
		return errcode.UnknownTopicID.Err()
	}
	local, err := s.read(ctx, l, scrubbing.Range{From: pass.Next, To: math.MaxInt64}, stepBytes)
	if err != nil {
		return err
	}
	q := scrubbing.Compare{
		Sender: s.cfg.Self, TopicID: key.TopicID, Partition: key.Partition, LeaderEpoch: p.LeaderEpoch,
		Read: local.step.Read, Comparable: local.Comparable, CompactedEnd: local.CompactedEnd,
		ListBatches: local.Comparable.From < local.CompactedEnd, // The digests of compacted records usually differ.
		Last:        local.Next >= local.step.LogEnd || pass.StartedMs != 0 && local.Next >= pass.End,
	}
	local.step.Uncompared = len(p.Replicas) > 1
	for _, peer := range p.ISR {
		if peer == s.cfg.Self {
			continue
		}
		if err := s.compareWith(ctx, l, peer, q, local.Reading); err != nil {
			s.cfg.Logger.Debug("cannot compare replicas", "partition", l.Partition().String(), "broker", int32(peer), "error", err)
		} else {
			local.step.Uncompared = false
		}
	}
	if ctx.Err() == nil {
		s.state.update(key, func(r *core.Replica) { r.Advance(local.step, nowMs()) })
	}
	return ctx.Err()
}

// compareWith compares a step with one peer. That takes several requests if the peer has much more data in the range.
func (s *Scrubber) compareWith(ctx context.Context, l *storage.Log, peer kafka.BrokerID, q scrubbing.Compare, local core.Reading) error {
	for q.Read.From < q.Read.To {
		if err := s.checkInSync(q, peer); err != nil {
			return err
		}
		theirs, err := s.peers.compare(ctx, peer, q)
		if err != nil {
			return err
		}
		var conflicts []scrubbing.Range
		if !bytes.Equal(theirs.Digest, local.Batches.Within(theirs.Comparable).Digest()) && (!q.ListBatches || !core.Compare(local, theirs).None()) {
			if conflicts, err = s.resolve(ctx, l, peer, q, theirs.Comparable); err != nil {
				return err
			}
		}
		var opened bool
		s.state.update(keyOf(l), func(r *core.Replica) {
			r.CompactedEnd = max(r.CompactedEnd, local.CompactedEnd, theirs.CompactedEnd)
			opened = r.Compared(peer, scrubbing.Range{From: q.Read.From, To: theirs.Comparable.To}, conflicts)
		})
		if opened {
			s.cfg.Logger.Error("replicas differ although their checksums are valid; see docs/operate/corruption.md",
				"partition", l.Partition().String(), "broker", int32(peer), "offset", int64(conflicts[0].From))
			s.state.save()
		}
		if theirs.Next <= q.Read.From { // The peer's log ends here.
			break
		}
		q.Read.From = theirs.Next
	}
	return nil
}

// resolve reads a range with different digests again on both brokers, because a repair or a truncation may have changed a log between the first reads. It
// starts the repair of gaps, and returns the other differences.
func (s *Scrubber) resolve(
	ctx context.Context, l *storage.Log, peer kafka.BrokerID, q scrubbing.Compare, differing scrubbing.Range,
) (conflicts []scrubbing.Range, _ error) {
	local, err := s.read(ctx, l, core.Intersect(q.Read, differing), maxCompareBytes)
	if err != nil {
		return nil, err
	}
	q.Read, q.Comparable, q.ListBatches = local.step.Read, local.Comparable, true
	theirs, err := s.peers.compare(ctx, peer, q)
	if err == nil {
		err = s.checkInSync(q, peer)
	}
	if err != nil {
		return nil, err
	}
	d := core.Compare(local.Reading, theirs)
	for _, gap := range d.LocalGaps {
		if l.MarkMissing(gap.From) != nil {
			d.Conflicts = append(d.Conflicts, gap)
		}
	}
	for _, gap := range d.PeerGaps {
		q.Missing = &gap.From
		if _, err := s.peers.compare(ctx, peer, q); err != nil { // No repair has started, so the gap must stay visible.
			d.Conflicts = append(d.Conflicts, gap)
		}
	}
	return d.Conflicts, nil
}
