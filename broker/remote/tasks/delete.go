package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/remote/core"
	"kvorum/internal/periodic"
)

// Sweep deletes the segments of a deleted topic's partition in batches, for as long as due returns true. It confirms the location and the metadata
// before each batch. After an error, the caller passes the same cursor to the next attempt.
func (r *Runner) Sweep(ctx context.Context, p core.Partition, cursor *DeletionCursor, due func() bool) (err error) {
	if !due() {
		return nil
	}
	defer func() { cursor.advance(r.DeleteBatch, err) }()
	var segments []core.Segment
	r.Catalogs.View(p, func(c *core.Catalog) { segments = c.Sorted() })
	for batch := range slices.Chunk(cursor.pending(r.withoutSpared(p, segments)), r.DeleteBatch) {
		// The latest probe may have run before the catalog was loaded, when it had no segments to look for.
		if err := r.Bucket.ConfirmLocation(ctx); err != nil {
			return err
		}
		// The topic may have been restored while this broker was paused or cut off.
		if _, err := r.confirm(ctx); err != nil || !due() {
			return err
		}
		if err := r.deleteSegments(ctx, p, batch); err != nil {
			return err
		}
		periodic.RemoteSweep.Done()
	}
	return nil
}

// withoutSpared removes the segments that are settling or protected.
func (r *Runner) withoutSpared(p core.Partition, segments []core.Segment) []core.Segment {
	nowMs := r.nowMs()
	return slices.DeleteFunc(segments, func(s core.Segment) bool {
		return s.Settling(nowMs, r.SettleTime.Milliseconds()) || r.Bucket.Protected(p, s)
	})
}

// DeletionCursor keeps undeletable segments from blocking the later segments of a partition. Each failed batch makes the next attempt skip more
// segments, until the attempts reach the end of the list and start again. The first segment is never skipped, so a lasting failure remains visible.
// The zero value skips nothing.
type DeletionCursor struct{ skipped int }

// pending removes the segments to skip from a list. It skips only segments whose deletion has started, so that the catalog records the
// deletions in the order of the list and the remaining segments have no hole.
func (c *DeletionCursor) pending(segments []core.Segment) []core.Segment {
	if c.skipped >= len(segments)-1 {
		c.skipped = 0
		return segments
	}
	if i := slices.IndexFunc(segments[1:1+c.skipped], func(s core.Segment) bool { return s.State != core.DeleteStarted }); i >= 0 {
		c.skipped = i
	}
	return slices.Delete(segments, 1, 1+c.skipped)
}

// advance records the result of an attempt.
func (c *DeletionCursor) advance(batch int, err error) {
	if c.skipped += batch - 1; err == nil {
		c.skipped = 0
	}
}

// deleteSegments deletes the objects of segments between the two records that start and finish their deletion. A segment whose objects cannot be deleted
// remains in state DeleteStarted, and does not hold back the others. So does an unfinished copy, whose objects a later task deletes again.
func (r *Runner) deleteSegments(ctx context.Context, p core.Partition, segments []core.Segment) error {
	unmarked := slices.DeleteFunc(slices.Clone(segments), func(s core.Segment) bool { return s.State == core.DeleteStarted })
	if len(unmarked) > 0 {
		if err := r.record(ctx, p, core.DeleteStarted, unmarked...); err != nil {
			return err
		}
	}
	var deleted []core.Segment
	var failed error
	for _, segment := range segments {
		err := r.Bucket.Delete(ctx, p, segment)
		if err == nil {
			if segment.State != core.CopyStarted {
				deleted = append(deleted, segment)
			}
			continue
		}
		failed = fmt.Errorf("delete the remote segment at offset %d: %w", segment.Start, err)
		if ctx.Err() != nil || !r.Bucket.Reachable() {
			break
		}
	}
	if len(deleted) == 0 {
		return failed
	}
	return errors.Join(failed, r.record(ctx, p, core.DeleteFinished, deleted...))
}
