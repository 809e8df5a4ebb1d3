package remote

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	backgroundcore "kvorum/broker/background/core"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/storage"
)

// uploadStallTimeout is how long an upload may go without progress. The S3 store gives up much sooner, but a write to a directory has no timeout.
const uploadStallTimeout = 10 * time.Minute

var errUploadStalled = fmt.Errorf("the upload has made no progress for %s", uploadStallTimeout)

// segmentObjects implements tasks.Bucket with the service's store, in the format of package object.
type segmentObjects struct {
	Reader
	s *Service
}

func (o segmentObjects) ConfirmLocation(ctx context.Context) error { return o.s.confirmLocation(ctx) }

func (o segmentObjects) Reachable() bool { return o.s.prober.reachable() }

func (o segmentObjects) Verify(ctx context.Context, p core.Partition, e core.Extent) error {
	pace := func(bytes int) error { return o.s.cfg.Scheduler.Wait(ctx, backgroundcore.Upload, bytes) }
	return o.Reader.Verify(ctx, p, e, pace, func() bool { return o.s.confirmDefect(ctx, p, e.Segment.ID) })
}

func (o segmentObjects) Protected(p core.Partition, segment core.Segment) bool {
	location, err := o.s.locate(p, segment)
	return !o.s.tuning.Load().DeleteInherited && err == nil && location != o.s.ownLocation(p, segment)
}

func (o segmentObjects) Upload(
	ctx context.Context, p core.Partition, segment core.Segment, files *storage.SealedSegment, stalled *atomic.Bool,
) ([]byte, error) {
	cfg := &o.s.cfg
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// A write to a hung network mount ignores the cancellation, so health checks must see the stall before the upload returns.
	watchdog := time.AfterFunc(uploadStallTimeout, func() {
		stalled.Store(true)
		cancel(errUploadStalled)
	})
	defer stalled.Store(false)
	defer watchdog.Stop()
	manifest, err := object.Upload(ctx, cfg.Store, object.Source{
		Partition: p, Segment: segment, Log: o.s.throttle.limit(ctx, files, func() { watchdog.Reset(uploadStallTimeout) }),
		Pace: func(bytes int) error { return cfg.Scheduler.Wait(ctx, backgroundcore.Upload, bytes) },
		Indexes: object.Indexes{
			object.OffsetIndex: files.OffsetIndex, object.TimeIndex: files.TimeIndex, object.ProducerSnapshot: files.ProducerSnapshot,
			object.LeaderEpochIndex: files.LeaderEpochs, object.TransactionIndex: files.TransactionIndex,
		},
	}, cfg.Objects)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	custom := cfg.Objects.Custom(nameOf(p, segment), manifest)
	if len(custom) > cfg.MaxCustomBytes {
		return nil, fmt.Errorf("its custom metadata has %d bytes: raise remote.log.metadata.custom.metadata.max.bytes, which is %d", len(custom),
			cfg.MaxCustomBytes)
	}
	return custom, nil
}

func (o segmentObjects) Delete(ctx context.Context, p core.Partition, segment core.Segment) error {
	location, err := o.s.locate(p, segment)
	if err == nil {
		if segment.State != core.CopyFinished {
			o.s.abortUploads(ctx, location)
		}
		err = object.Delete(ctx, o.s.cfg.Store, location)
	}
	o.s.report.count(p.Topic, func(c *Counts) {
		if c.DeleteRequests++; err != nil {
			c.DeleteErrors++
		}
	})
	return err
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
