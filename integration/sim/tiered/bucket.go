package tiered

import "kvorum/broker/remote/core"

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

// request reports whether a request succeeded. A request that fails may still have taken effect.
func (k *bucket) request(t *task, apply func()) bool {
	t.pause()
	if k.outage.active() {
		return false
	}
	failed := t.canceled || k.w.plan.flakyBucket && !k.w.Healing && k.w.Chance(15)
	if !failed || k.w.Chance(2) {
		apply()
	}
	return !failed
}

func (k *bucket) put(t *task, id core.SegmentID, s *remoteSegment, object int) bool {
	return k.request(t, func() {
		// If the broker crashed now, nothing would delete the object.
		if listed, ok := k.w.metadata.catalog.Segment(id); !ok || listed.State != core.CopyStarted {
			k.w.Failf("NoOrphans", "an object of segment %x is written after the deletion of the segment has started", id[2:4])
		}
		k.segments[id], s.exists[object] = s, true
	})
}

func (k *bucket) get(t *task, id core.SegmentID) (s *remoteSegment, ok bool) {
	ok = k.request(t, func() { s = k.segments[id] })
	return s, ok && s.complete()
}

// delete deletes the objects of a segment, and stops at the first failure.
func (k *bucket) delete(t *task, id core.SegmentID) bool {
	for object := objectsPerSegment - 1; object >= 0; object-- {
		if !k.request(t, func() { k.remove(id, object) }) {
			return false
		}
	}
	return true
}

func (k *bucket) remove(id core.SegmentID, object int) {
	if s := k.segments[id]; s != nil {
		if s.exists[object] = false; s.exists == [objectsPerSegment]bool{} {
			delete(k.segments, id)
		}
	}
}
