package remote

import (
	"cmp"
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

// uploadStallTimeout is how long an upload may go without progress. The S3 store gives up much sooner, but a write to a directory has no timeout.
const uploadStallTimeout = 10 * time.Minute

var errUploadStalled = fmt.Errorf("the upload has made no progress for %s", uploadStallTimeout)

// copyNext copies one segment of a partition.
func (s *Service) copyNext(ctx context.Context, t *tracked) error {
	r, err := s.synchronize(ctx, t)
	if err != nil {
		return err
	}
	var segment core.Segment
	var found bool
	s.cfg.Catalogs.View(t.name, func(c *core.Catalog) { segment, found = s.decide(t, c, r).nextCopy() })
	if !found {
		return errNoWork
	}
	// The latest probe may be older than the metadata that made this broker a leader.
	if err := s.confirmLocation(ctx); err != nil {
		return err
	}
	sealed, err := r.log.LendSegment(segment.Start)
	if err == nil {
		defer sealed.Release()
		// Only a follower truncates its log. If this broker has led throughout, the files therefore match the layout that the decision used.
		if epoch, leads := t.replica.LeaderEpoch(); !leads || epoch != r.epoch || sealed.End != segment.Last+1 || sealed.Size != int64(segment.Size) {
			return errNoWork
		}
		err = s.copySegment(ctx, t, segment, sealed)
	}
	s.report.count(t.name.Topic, func(c *Counts) {
		c.CopyRequests++
		if err == nil {
			c.CopyBytes += int64(segment.Size)
		} else if ctx.Err() == nil {
			c.CopyErrors++
		}
	})
	if errors.Is(err, object.ErrCorrupt) {
		err = errors.Join(err, r.log.Inspect(segment.Start, int64(segment.Size))) // This starts the repair.
	}
	if err != nil {
		return fmt.Errorf("copy the segment at offset %d: %w", segment.Start, err)
	}
	return nil
}

// copySegment uploads a segment between the two records that start and finish its copy.
func (s *Service) copySegment(ctx context.Context, t *tracked, segment core.Segment, sealed *storage.SealedSegment) error {
	id, err := kafka.RandomUUID(s.cfg.Random)
	if err != nil {
		return err
	}
	segment.ID, segment.Broker, segment.EventMs = core.SegmentID(id), s.cfg.Self, time.Now().UnixMilli()
	segment.TxnIndexEmpty = len(sealed.TransactionIndex) == 0
	t.copying.id.Store(new(segment.ID))
	defer t.copying.id.Store(nil)
	if err := s.record(ctx, t.name, core.CopyStarted, segment); err != nil {
		return err
	}
	if segment.Custom, err = s.upload(ctx, t, segment, sealed); err != nil {
		s.discard(ctx, t.name, segment)
		return err
	}
	// After an error, the record may still be committed, so the objects must remain.
	if err := s.record(ctx, t.name, core.CopyFinished, segment); err != nil {
		return err
	}
	// Another broker may have deleted the segment during the upload, possibly before its objects existed.
	if finished, loaded := s.isFinished(t.name, segment.ID); loaded && !finished {
		s.discard(ctx, t.name, segment)
		return nil
	}
	s.cfg.Logger.Debug("copied a segment to remote storage", "partition", t.name.TopicPartition.String(), "start_offset", segment.Start,
		"last_offset", segment.Last, "bytes", segment.Size, "segment_id", segment.ID.String())
	return nil
}

// upload writes the objects of a segment and returns its custom metadata.
func (s *Service) upload(ctx context.Context, t *tracked, segment core.Segment, sealed *storage.SealedSegment) ([]byte, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// A write to a hung network mount ignores the cancellation, so health checks must see the stall before the upload returns.
	watchdog := time.AfterFunc(uploadStallTimeout, func() {
		t.copying.stalled.Store(true)
		cancel(errUploadStalled)
	})
	defer t.copying.stalled.Store(false)
	defer watchdog.Stop()
	manifest, err := object.Upload(ctx, s.cfg.Store, object.Source{
		Partition: t.name, Segment: segment, Log: s.throttle.limit(ctx, sealed, func() { watchdog.Reset(uploadStallTimeout) }),
		Indexes: object.Indexes{
			object.OffsetIndex: sealed.OffsetIndex, object.TimeIndex: sealed.TimeIndex, object.ProducerSnapshot: sealed.ProducerSnapshot,
			object.LeaderEpochIndex: sealed.LeaderEpochs, object.TransactionIndex: sealed.TransactionIndex,
		},
	}, s.cfg.Objects)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	custom := s.cfg.Objects.Custom(nameOf(t.name, segment), manifest)
	if len(custom) > s.cfg.MaxCustomBytes {
		return nil, fmt.Errorf("its custom metadata has %d bytes: raise remote.log.metadata.custom.metadata.max.bytes, which is %d", len(custom),
			s.cfg.MaxCustomBytes)
	}
	return custom, nil
}

// discard deletes a copy that will never finish. It runs even if the task was canceled. The segment remains in the catalog until a later task
// has deleted its objects again.
func (s *Service) discard(ctx context.Context, p core.Partition, segment core.Segment) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if err := s.deleteSegments(ctx, p, []core.Segment{segment}); err != nil {
		s.cfg.Logger.Info("cannot delete a failed copy yet", "partition", p.TopicPartition.String(), "segment_id", segment.ID.String(), "error", err)
	}
}
