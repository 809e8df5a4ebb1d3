package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
)

// deleteBatch is the number of segments that one task deletes. The permission to delete is checked again before each batch.
const deleteBatch = 100

// expire applies retention to a partition and deletes one batch of the segments that it no longer needs.
func (s *Service) expire(ctx context.Context, t *tracked) error {
	r, err := s.synchronize(ctx, t)
	if err != nil {
		return err
	}
	before := r.layout.Start
	if r.leads {
		start := before
		s.cfg.Catalogs.View(t.name, func(c *core.Catalog) { start = s.decide(t, c, r).nextStart() })
		// The offset must be durable before a segment below it is deleted, also if DeleteRecords has raised it.
		if err := t.replica.AdvanceLogStart(r.epoch, start); err != nil {
			return fmt.Errorf("raise the log start offset to %d: %w", start, err)
		}
		if r.layout.Start = start; start > before {
			s.cfg.Logger.Info("remote retention raised the log start offset", "partition", t.name.TopicPartition.String(), "from", before, "to", start)
		}
	}
	var segments []core.Segment
	s.cfg.Catalogs.View(t.name, func(c *core.Catalog) { segments = s.decide(t, c, r).deletable() })
	if len(segments) == 0 {
		return errNoWork
	}
	segments = t.deletions.pending(segments)
	err = s.deleteSegments(ctx, t.name, segments[:min(len(segments), deleteBatch)])
	t.deletions.advance(err)
	return err
}

// deletionCursor keeps undeletable segments from blocking the later segments of a partition. Each failed batch makes the next attempt skip more
// segments, until the attempts reach the end of the list and start again. The first segment is never skipped, so a lasting failure remains visible.
type deletionCursor struct{ skipped int }

// pending removes the segments to skip from a list. It skips only segments whose deletion has started, so that the catalog records the
// deletions in the order of the list and the remaining segments have no hole.
func (c *deletionCursor) pending(segments []core.Segment) []core.Segment {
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
func (c *deletionCursor) advance(err error) {
	if c.skipped += deleteBatch - 1; err == nil {
		c.skipped = 0
	}
}

// deleteSegments deletes the objects of segments between the two records that start and finish their deletion. A segment whose objects cannot be deleted
// remains in state DeleteStarted, and does not hold back the others. So does an unfinished copy, whose objects a later task deletes again.
func (s *Service) deleteSegments(ctx context.Context, p core.Partition, segments []core.Segment) error {
	var unmarked, deleted []core.Segment
	for _, segment := range segments {
		if segment.State != core.DeleteStarted {
			unmarked = append(unmarked, segment)
		}
	}
	if len(unmarked) > 0 {
		if err := s.record(ctx, p, core.DeleteStarted, unmarked...); err != nil {
			return err
		}
	}
	var failed error
	for _, segment := range segments {
		err := s.deleteObjects(ctx, p, segment)
		s.report.count(p.Topic, func(c *Counts) {
			if c.DeleteRequests++; err != nil {
				c.DeleteErrors++
			}
		})
		if err == nil {
			if segment.State != core.CopyStarted {
				deleted = append(deleted, segment)
			}
			continue
		}
		failed = fmt.Errorf("delete the remote segment at offset %d: %w", segment.Start, err)
		if ctx.Err() != nil || !s.prober.reachable() {
			break
		}
	}
	if len(deleted) == 0 {
		return failed
	}
	return errors.Join(failed, s.record(ctx, p, core.DeleteFinished, deleted...))
}

func (s *Service) deleteObjects(ctx context.Context, p core.Partition, segment core.Segment) error {
	location, err := s.locate(p, segment)
	if err != nil {
		return err
	}
	if segment.State != core.CopyFinished {
		s.abortUploads(ctx, location)
	}
	return object.Delete(ctx, s.cfg.Store, location)
}

// abortUploads removes the parts of a segment's interrupted uploads, which no listing shows and which S3 bills. A failure does not stop the deletion,
// because the credentials may lack this permission while a lifecycle rule does the work.
func (s *Service) abortUploads(ctx context.Context, location object.Location) {
	anyAge := time.Now().Add(24 * time.Hour)
	for _, kind := range []object.Kind{object.LogObject, object.IndexesObject, object.ManifestObject} {
		if err := s.cfg.Store.AbortUploads(ctx, location.Key(kind), anyAge); err != nil {
			s.cfg.Logger.Info("cannot abort an interrupted upload", "key", location.Key(kind), "error", err)
			return
		}
	}
}

func nameOf(p core.Partition, segment core.Segment) object.Name {
	return object.Name{Partition: p, Start: segment.Start, ID: segment.ID}
}

// ownLocation returns where this cluster writes a segment.
func (s *Service) ownLocation(p core.Partition, segment core.Segment) object.Location {
	return nameOf(p, segment).Location(s.cfg.Objects.Prefix)
}

// locate returns where an existing segment is stored.
func (s *Service) locate(p core.Partition, segment core.Segment) (object.Location, error) {
	return object.Locate(s.cfg.Objects.Prefix, p, segment)
}
