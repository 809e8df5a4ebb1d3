package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
)

// deleteBatch is the number of segments that one task deletes. The permission to delete is checked again before each batch.
const deleteBatch = 100

// expire applies retention to a partition and deletes one batch of the segments that it no longer needs (see core.Expiry).
func (s *Service) expire(ctx context.Context, t *tracked) error {
	before, err := s.synchronize(ctx, t)
	if err != nil {
		return err
	}
	var e core.Expiry
	if s.cfg.Catalogs.View(t.name, func(c *core.Catalog) { e = s.decide(t, c, before).selectExpiry() }); !e.Pending(before.layout) {
		return errNoWork
	}
	// The replicas come first, because a wait for them can last for days and must not load the bucket or the controllers.
	var peers peerStates
	if before.leads && (e.Start > before.layout.Start || len(e.Expired) > 0) {
		peers = t.queryPeers(ctx)
		if e = s.recheck(t, before, peers, e, time.Now().UnixMilli()); !e.Pending(before.layout) {
			return peers.objection(before.config)
		}
	}
	// At a wrong location, a deletion would succeed without deleting the objects.
	if err := s.confirmLocation(ctx); err != nil {
		return err
	}
	nowMs, err := s.confirm(ctx)
	if err != nil {
		return err
	}
	r, ok := s.stateOf(t)
	if !ok || r.epoch != before.epoch || r.config.RemoteMode() != before.config.RemoteMode() {
		return errNoWork
	}
	e = s.recheck(t, r, peers, e, nowMs)
	if err := s.advanceStart(t, r, e.Start); err != nil {
		return err
	}
	segments := e.Expired
	for _, segment := range e.Superseded {
		if len(segments) >= deleteBatch {
			break
		}
		if unverified := s.verify(ctx, t.name, e.Replacements[segment.ID]); unverified != nil {
			err = unverified
			continue
		}
		segments = append(segments, segment)
	}
	switch {
	case len(segments) > 0:
		segments = t.deletions.pending(segments)
		err = s.deleteSegments(ctx, t.name, segments[:min(len(segments), deleteBatch)])
		periodic.RemoteRetention.DoneIf(err == nil && len(segments) > 0)
		t.deletions.advance(err)
	case err == nil && e.Start <= r.layout.Start:
		err = fmt.Errorf("%w, because the segments are not due by the controllers' metadata and clock", errPostponed)
	}
	return err
}

// recheck returns the part of a selection that is still due, and to which no other replica objects.
func (s *Service) recheck(t *tracked, r replicaState, peers peerStates, selected core.Expiry, nowMs int64) core.Expiry {
	e := core.Expiry{Start: r.layout.Start}
	s.cfg.Catalogs.View(t.name, func(c *core.Catalog) { e = peers.restrict(s.decide(t, c, r).leader, r.config).Recheck(selected, nowMs) })
	return e
}

// advanceStart makes a leader's log start offset durable before a segment below it is deleted, also if DeleteRecords has raised it.
func (s *Service) advanceStart(t *tracked, r replicaState, start kafka.Offset) error {
	if !r.leads {
		return nil
	}
	if start == r.layout.Start {
		start = 0 // An offset that retention has not raised must gain no proof, and an existing proof no later epoch.
	}
	if err := t.replica.AdvanceLogStart(r.epoch, start); err != nil {
		return fmt.Errorf("raise the log start offset to %d: %w", start, err)
	}
	if from := r.layout.Start; start > from {
		s.cfg.Logger.Info("remote retention raised the log start offset", "partition", t.name.TopicPartition.String(), "from", from, "to", start)
	}
	return nil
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
