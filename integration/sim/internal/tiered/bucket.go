package tiered

import (
	"context"
	"sync/atomic"

	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
)

// objectsPerSegment counts the log, the indexes and the manifest. Each one takes its own request.
const objectsPerSegment = 3

// remoteSegment is the content of one segment's objects.
type remoteSegment struct {
	records          []*record
	epochs, snapshot []byte
	exists           [objectsPerSegment]bool
}

func (s *remoteSegment) complete() bool {
	return s != nil && s.exists == [objectsPerSegment]bool{true, true, true}
}

// bucket models the object store.
type bucket struct {
	w      *world
	outage outage
	// segments has an entry for each segment with at least one object.
	segments map[core.SegmentID]*remoteSegment
	// lost holds the segments of which a fault has removed an object.
	lost map[core.SegmentID]bool
}

func newBucket(w *world) bucket {
	return bucket{w: w, segments: map[core.SegmentID]*remoteSegment{}, lost: map[core.SegmentID]bool{}}
}

// request sends one request of the running task. A request that fails may still have taken effect.
func (k *bucket) request(ctx context.Context, apply func()) error {
	k.w.running.pause()
	if k.outage.active() {
		return errInjected
	}
	failed := ctx.Err() != nil || k.w.plan.FlakyBucket && !k.w.Healing && k.w.Chance(15)
	if !failed || k.w.Chance(2) {
		apply()
	}
	if failed {
		return errInjected
	}
	return nil
}

func (k *bucket) put(id core.SegmentID, s *remoteSegment, object int) {
	// If the broker crashed now, nothing would delete the object.
	if listed, ok := k.w.metadata.catalog.Segment(id); !ok || listed.State != core.CopyStarted {
		k.w.Failf("NoOrphans", "an object of segment %x is written after the deletion of the segment has started", id[2:4])
	}
	k.segments[id], s.exists[object] = s, true
}

func (k *bucket) get(t *task, id core.SegmentID) (s *remoteSegment, ok bool) {
	err := k.request(t.ctx, func() { s = k.segments[id] })
	return s, err == nil && s.complete()
}

func (k *bucket) remove(id core.SegmentID, object int) {
	if s := k.segments[id]; s != nil {
		if s.exists[object] = false; s.exists == [objectsPerSegment]bool{} {
			delete(k.segments, id)
		}
	}
}

// bucketClient implements tasks.Bucket.
type bucketClient struct{ *broker }

func (b bucketClient) Reachable() bool                                  { return !b.w.bucket.outage.active() }
func (b bucketClient) Defective(core.Partition) map[core.SegmentID]bool { return b.defective }
func (b bucketClient) Protected(core.Partition, core.Segment) bool      { return false }

// ConfirmLocation fails only if its request does. Half of the checks send none, so that a task also meets an outage in its later steps.
func (b bucketClient) ConfirmLocation(ctx context.Context) error {
	if b.w.Chance(2) {
		return b.w.bucket.request(ctx, func() {})
	}
	b.w.running.pause()
	return nil
}

func (b bucketClient) Upload(ctx context.Context, _ core.Partition, s core.Segment, files *storage.SealedSegment, _ *atomic.Bool) ([]byte, error) {
	w, data := b.w, make([]byte, files.Size)
	_, err := files.ReadAt(data, 0)
	if err == nil {
		content := &remoteSegment{records: w.oracle.identify(data), epochs: files.LeaderEpochs, snapshot: files.ProducerSnapshot}
		for object := 0; object < objectsPerSegment && err == nil; object++ {
			err = w.bucket.request(ctx, func() { w.bucket.put(s.ID, content, object) })
		}
	}
	if err != nil {
		w.Event("upload failed")
	}
	return nil, err
}

// Verify records the defect that it finds.
func (b bucketClient) Verify(ctx context.Context, _ core.Partition, e core.Extent) error {
	s := e.Segment
	var exists bool
	if err := b.w.bucket.request(ctx, func() { exists = b.w.bucket.segments[s.ID].complete() }); err != nil {
		return err
	}
	if b.defective[s.ID] = !exists; !exists {
		b.w.Event("local segment retained")
		return errInjected
	}
	b.w.running.verified = append(b.w.running.verified, s.ID)
	return nil
}

func (b bucketClient) LeaderEpochs(_ context.Context, _ core.Partition, s core.Segment) ([]byte, error) {
	stored, ok := b.w.bucket.get(b.w.running, s.ID)
	if !ok {
		return nil, errInjected
	}
	b.w.Event("leader epochs downloaded")
	return stored.epochs, nil
}

// Delete deletes the last object first, and stops at the first failure.
func (b bucketClient) Delete(ctx context.Context, _ core.Partition, s core.Segment) error {
	for object := objectsPerSegment - 1; object >= 0; object-- {
		if err := b.w.bucket.request(ctx, func() { b.w.bucket.remove(s.ID, object) }); err != nil {
			return err
		}
	}
	return nil
}
