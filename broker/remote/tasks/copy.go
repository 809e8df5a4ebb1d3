package tasks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// cleanupTimeout limits the removal of a failed copy, which also runs during a shutdown. What remains is removed later as an abandoned copy.
const cleanupTimeout = 3 * time.Second

// CancelsCopy reports whether the caller must cancel a running Copy. A new leader epoch alone does not cancel it, because a leader that stays leader keeps
// its records.
func CancelsCopy(leads bool, config storage.LogConfig) bool {
	return !leads || ModeOf(config) != core.Tiered || PolicyOf(config).CopyDisabled
}

// UploadStalled reports whether an upload hangs.
func (p *Partition) UploadStalled() bool { return p.stalled.Load() }

// copyNext copies one segment.
func (p *Partition) copyNext(ctx context.Context, s State) error {
	var segment core.Segment
	var found bool
	if p.decide(s, func(l core.Leader) { segment, found = l.NextCopy(p.nowMs()) }); !found {
		return ErrNoWork
	}
	// The latest probe may be older than the metadata that made this broker a leader.
	if err := p.Bucket.ConfirmLocation(ctx); err != nil {
		return err
	}
	sealed, err := s.Log.Tiering().LendSegment(segment.Start)
	if err == nil {
		defer sealed.Release()
		if epoch, leads := p.replica.LeaderEpoch(); !leads || epoch != s.Epoch || sealed.End != segment.Last+1 || sealed.Size != int64(segment.Size) {
			return ErrNoWork
		}
		err = p.copySegment(ctx, segment, sealed)
	}
	if err == nil {
		p.CountCopy(p.name.Topic, int64(segment.Size), false)
		return nil
	}
	p.CountCopy(p.name.Topic, 0, ctx.Err() == nil)
	if errors.Is(err, object.ErrCorrupt) {
		err = errors.Join(err, s.Log.Corruptions().Inspect(segment.Start, int64(segment.Size))) // This starts the repair.
	}
	return fmt.Errorf("copy the segment at offset %d: %w", segment.Start, err)
}

// copySegment uploads a segment between the two records that start and finish its copy.
func (p *Partition) copySegment(ctx context.Context, segment core.Segment, sealed *storage.SealedSegment) error {
	id, err := kafka.RandomUUID(p.Random)
	if err != nil {
		return err
	}
	segment.ID, segment.Broker, segment.EventMs = core.SegmentID(id), p.Self, p.nowMs()
	segment.TxnIndexEmpty = len(sealed.TransactionIndex) == 0
	p.copying.Store(new(segment.ID))
	defer p.copying.Store(nil)
	if err := p.record(ctx, p.name, core.CopyStarted, segment); err != nil {
		return err
	}
	if segment.Custom, err = p.Bucket.Upload(ctx, p.name, segment, sealed, &p.stalled); err != nil {
		p.discard(ctx, segment)
		return err
	}
	if err := p.record(ctx, p.name, core.CopyFinished, segment); err != nil {
		return err // The record may still be committed, so the objects must remain.
	}
	if finished, loaded := p.IsFinished(p.name, segment.ID); loaded && !finished {
		p.discard(ctx, segment)
		return nil
	}
	p.Logger.Debug("copied a segment to remote storage", "partition", p.name.TopicPartition.String(), "start_offset", segment.Start,
		"last_offset", segment.Last, "bytes", segment.Size, "segment_id", segment.ID.String())
	return nil
}

// discard deletes a copy that will never finish. It runs even if the task was canceled. The segment remains in the catalog until a later task
// has deleted its objects again.
func (p *Partition) discard(ctx context.Context, segment core.Segment) {
	ctx, cancel := p.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if err := p.deleteSegments(ctx, p.name, []core.Segment{segment}); err != nil {
		p.Logger.Info("cannot delete a failed copy yet", "partition", p.name.TopicPartition.String(), "segment_id", segment.ID.String(), "error", err)
	}
}
