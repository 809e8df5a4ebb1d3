package tasks

import (
	"context"
	"fmt"

	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/internal/planted"
)

// expire applies retention and deletes one batch of the segments that the partition no longer needs.
func (p *Partition) expire(ctx context.Context, before State) error {
	var e core.Expiry
	if p.decide(before, func(l core.Leader) { e = p.selectExpiry(l) }); !e.Pending(before.Layout) {
		return ErrNoWork
	}
	// The replicas come first, because a wait for them can last for days and must not load the bucket or the controllers.
	var peers peerStates
	if before.Leads && (e.Start > before.Layout.Start || len(e.Expired)+len(e.Condemned) > 0) {
		peers = p.queryPeers(ctx)
		if e = p.recheck(before, peers, e, p.nowMs()); !e.Pending(before.Layout) {
			return peers.objection(before.Config)
		}
	}
	// At a wrong location, a deletion would succeed without deleting the objects.
	if err := p.Bucket.ConfirmLocation(ctx); err != nil {
		return err
	}
	nowMs, err := p.confirm(ctx)
	if err != nil && planted.Is(planted.ExpireUnconfirmed) {
		nowMs, err = p.nowMs(), nil
	}
	if err != nil {
		return err
	}
	s, ok := p.state()
	if !ok || s.Epoch != before.Epoch || ModeOf(s.Config) != ModeOf(before.Config) {
		return ErrNoWork
	}
	e = p.recheck(s, peers, e, nowMs)
	if err := p.advanceStart(s, e.Start); err != nil {
		return err
	}
	if len(e.Condemned) > 0 {
		return p.condemn(ctx, e.Condemned[:min(len(e.Condemned), p.DeleteBatch)])
	}
	segments, err := p.deletable(ctx, e)
	switch {
	case len(segments) > 0:
		segments = p.deletions.pending(segments)
		err = p.deleteSegments(ctx, p.name, segments[:min(len(segments), p.DeleteBatch)])
		periodic.RemoteRetention.DoneIf(err == nil && len(segments) > 0)
		p.deletions.advance(p.DeleteBatch, err)
	case err == nil && e.Start <= s.Layout.Start:
		err = fmt.Errorf("%w, because the segments are not due by the controllers' metadata and clock", ErrPostponed)
	}
	return err
}

// condemn announces the deletion of segments, which a later task carries out.
func (p *Partition) condemn(ctx context.Context, segments []core.Segment) error {
	notices := make([]core.Segment, len(segments))
	for i, segment := range segments {
		notices[i].ID = segment.ID.Notice()
	}
	return p.record(ctx, p.name, core.DeleteFinished, notices...)
}

// selectExpiry returns what is due for deletion by this broker's own metadata and clock.
func (p *Partition) selectExpiry(l core.Leader) core.Expiry {
	e := l.Select(p.nowMs())
	e.Expired, e.Superseded = p.withoutSpared(p.name, e.Expired), p.withoutSpared(p.name, e.Superseded)
	e.Condemned = p.withoutSpared(p.name, e.Condemned)
	return e
}

// recheck returns the part of a selection that is still due, and to which no other replica objects.
func (p *Partition) recheck(s State, peers peerStates, selected core.Expiry, nowMs int64) core.Expiry {
	e := core.Expiry{Start: s.Layout.Start}
	p.decide(s, func(l core.Leader) { e = peers.restrict(l, s.Config).Recheck(selected, nowMs) })
	return e
}

// advanceStart makes a leader's log start offset durable before a segment below it is deleted, also if DeleteRecords has raised it.
func (p *Partition) advanceStart(s State, start kafka.Offset) error {
	if !s.Leads {
		return nil
	}
	if start == s.Layout.Start {
		start = 0 // An offset that retention has not raised must gain no proof, and an existing proof no later epoch.
	}
	if err := p.replica.AdvanceLogStart(s.Epoch, start); err != nil {
		return fmt.Errorf("raise the log start offset to %d: %w", start, err)
	}
	if from := s.Layout.Start; start > from {
		p.Logger.Info("remote retention raised the log start offset", "partition", p.name.TopicPartition.String(), "from", from, "to", start)
	}
	return nil
}

// deletable returns the expired segments, and fills the batch with superseded segments whose replacements it has verified. The error is the last failed
// verification, and does not invalidate the segments.
func (p *Partition) deletable(ctx context.Context, e core.Expiry) (segments []core.Segment, unverified error) {
	segments = e.Expired
	for _, segment := range e.Superseded {
		if len(segments) >= p.DeleteBatch {
			break
		}
		if err := p.verify(ctx, p.name, e.Replacements[segment.ID], segment.Start, segment.Last+1); err != nil {
			unverified = err
			continue
		}
		segments = append(segments, segment)
	}
	return segments, unverified
}
