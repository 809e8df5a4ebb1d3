package tiered

import (
	"encoding/binary"
	"errors"
	"slices"

	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
)

// This file follows scheduler.go, decision.go, copy.go and delete.go in broker/remote. A change to their order of steps must be repeated here.

// deleteBatch is the number of segments that one task deletes. It is small, so that a deletion often takes several tasks.
const deleteBatch = 3

// decision holds the inputs of the core. Its catalog is the broker's live catalog, and the other inputs are a snapshot.
type decision struct {
	core.Leader
	leads bool
}

func (b *broker) decide() decision {
	config := b.log.Config()
	mode := core.Tiered
	if !config.Tiered {
		mode = core.Discarding
	}
	return decision{leads: b.leads(), Leader: core.Leader{
		Log: b.log.Layout(), Epoch: b.image.epoch, Catalog: &b.catalog.Catalog, Policy: config.RemotePolicy(), Mode: mode, Broker: b.id,
		CatalogCurrent: b.leads() && b.catalog.loaded, Confirmed: b.w.Now-b.confirmedMs < sessionMs/2,
	}}
}

// deletable returns the segments that the leader deletes, or else the copies that this broker has abandoned.
func (b *broker) deletable(d decision) (segments []core.Segment, abandoned bool) {
	d.Copying = b.copying
	if all := d.Deletable(b.w.Now); len(all) > 0 {
		return all, false
	}
	return d.Catalog.Abandoned(d.Log, core.Uploader{Broker: b.id, Leads: d.leads, Copying: d.Copying}, b.w.Now), true
}

// poll tells the log how much of it is remote, and starts the tasks that have work. The catalog may be behind.
func (b *broker) poll() {
	d, now := b.decide(), b.w.Now
	if t := b.tasks[copyTask]; t != nil && (!d.leads || d.Mode != core.Tiered || d.Policy.CopyDisabled) {
		t.canceled = true
	}
	if copied := d.Catalog.LastCopied(d.Log); b.catalog.loaded && d.Mode == core.Tiered {
		b.log.SetCopiedEnd(copied.Offset, copied.Epoch)
	}
	if b.tasks[copyTask] == nil {
		if _, found := d.NextCopy(now); found {
			b.startTask(copyTask, b.copyNext)
		}
	}
	if b.tasks[expireTask] == nil {
		if segments, _ := b.deletable(d); len(segments) > 0 || d.NextStart(now) > d.Log.Start {
			b.startTask(expireTask, b.expire)
		}
	}
}

// synchronize reads the catalog to its end. It fails if the leader epoch changed in the meantime.
func (b *broker) synchronize(t *task) (decision, bool) {
	epoch := b.image.epoch
	synced := b.syncCatalog(t)
	t.pause()
	d := b.decide()
	ok := synced && d.Epoch == epoch
	d.CatalogCurrent = d.CatalogCurrent && ok
	return d, ok
}

func (b *broker) copyNext(t *task) {
	w := b.w
	d, _ := b.synchronize(t)
	segment, found := d.NextCopy(w.Now)
	if !found {
		return
	}
	w.oracle.checkCopy(b, segment)
	t.pause()
	sealed, err := b.log.LendSegment(segment.Start)
	if errors.Is(err, storage.ErrSegmentGone) {
		return
	}
	w.must(err)
	defer sealed.Release()
	if !b.leads() || b.image.epoch != d.Epoch || sealed.End != segment.Last+1 || sealed.Size != int64(segment.Size) {
		return
	}
	w.Event("copy started")
	binary.BigEndian.PutUint32(segment.ID[:], uint32(w.Count("copy started")))
	b.copying = segment.ID
	defer func() { b.copying = core.SegmentID{} }()
	if !b.record(t, core.CopyStarted, segment) {
		return
	}
	if !b.upload(t, segment, sealed) {
		w.Event("upload failed")
		b.discard(t, segment)
		return
	}
	if d.Epoch < w.controller.image.epoch && w.controller.image.leader != b.id {
		w.Event("deposed leader uploaded")
	}
	if !b.record(t, core.CopyFinished, segment) {
		return
	}
	t.pause()
	if stored, ok := b.catalog.Segment(segment.ID); !ok || stored.State != core.CopyFinished {
		w.Event("copy deleted during its upload")
		b.discard(t, segment)
	}
}

func (b *broker) upload(t *task, segment core.Segment, sealed *storage.SealedSegment) bool {
	t.pause()
	data := make([]byte, sealed.Size)
	_, err := sealed.ReadAt(data, 0)
	if errors.Is(err, storage.ErrSegmentGone) {
		return false
	}
	b.w.must(err)
	content := &remoteSegment{records: b.w.oracle.identify(data), epochs: sealed.LeaderEpochs, snapshot: sealed.ProducerSnapshot}
	for object := range objectsPerSegment {
		if !b.w.bucket.put(t, segment.ID, content, object) {
			return false
		}
	}
	return true
}

// discard deletes a copy that will never finish. It runs even if the task was canceled.
func (b *broker) discard(t *task, segment core.Segment) {
	cleanup := *t
	cleanup.canceled = false
	b.deleteSegments(&cleanup, []core.Segment{segment})
}

// expire applies retention and deletes one batch of segments. Unlike package remote, it consults the core even if the catalog is not current, because
// the core must then refuse to act.
func (b *broker) expire(t *task) {
	w := b.w
	d, synced := b.synchronize(t)
	start := d.NextStart(w.Now)
	if d.leads && d.Confirmed {
		w.oracle.expired(b, w.oracle.historyOf(b), d.Log.Start, start)
	}
	if !synced {
		return
	}
	if d.leads {
		t.pause()
		if !b.leads() || b.image.epoch != d.Epoch {
			return
		}
		w.must(b.log.AdvanceStartDurably(start))
		if start > d.Log.Start {
			w.Tracef("broker %d raises the log start offset from %d to %d", b.id, d.Log.Start, start)
			w.Event("log start raised")
		}
		d.Log.Start = start
		t.pause()
	}
	if d.leads && d.Confirmed && d.Policy.RetentionMs >= 0 {
		w.oracle.releaseOlder(d.Epoch, w.Now-d.Policy.RetentionMs)
	}
	segments, abandoned := b.deletable(d)
	if segments = segments[:min(len(segments), deleteBatch)]; len(segments) == 0 {
		return
	}
	w.Tracef("broker %d of epoch %d will delete %d segments (abandoned: %t), first %s", b.id, d.Epoch, len(segments), abandoned, describeSegment(segments[0]))
	switch {
	case abandoned:
		w.Event("abandoned copy deleted")
	case d.Mode == core.Discarding && d.Confirmed:
		w.Event("segments discarded")
		for _, s := range segments {
			w.oracle.release(d.Epoch, s.Last+1)
		}
	case d.Epoch < w.controller.image.epoch && w.controller.image.leader != b.id:
		w.Event("deposed leader expired segments")
	}
	b.deleteSegments(t, segments)
}

func (b *broker) deleteSegments(t *task, segments []core.Segment) {
	unmarked := slices.DeleteFunc(slices.Clone(segments), func(s core.Segment) bool { return s.State == core.DeleteStarted })
	if len(unmarked) > 0 && !b.record(t, core.DeleteStarted, unmarked...) {
		return
	}
	// A later task deletes an unfinished copy again. It need not wait, because the simulated bucket completes no request late.
	deleted := slices.DeleteFunc(segments, func(s core.Segment) bool { return !b.w.bucket.delete(t, s.ID) || s.State == core.CopyStarted })
	if len(deleted) > 0 {
		b.record(t, core.DeleteFinished, deleted...)
	}
}
