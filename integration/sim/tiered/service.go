package tiered

import (
	"encoding/binary"
	"errors"
	"slices"

	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// This file follows scheduler.go, decision.go, copy.go and delete.go in broker/remote. A change to their order of steps must be repeated here.

// deleteBatch is the number of segments that one task deletes. It is small, so that a deletion often takes several tasks.
const deleteBatch = 3

// decide returns the inputs of the core. The catalog is the broker's live catalog, and the other inputs are a snapshot.
func (b *broker) decide() core.Leader {
	config, layout := b.log.Config(), b.log.Layout()
	layout.Defective = b.defective
	return core.Leader{
		Log: layout, Epoch: b.image.epoch, Catalog: &b.catalog.Catalog, Policy: config.RemotePolicy(), Mode: config.RemoteMode(), Broker: b.id, Leads: b.leads(),
		CatalogCurrent: b.leads() && b.catalog.loaded, Confirmed: b.w.Now-b.confirmedMs < sessionMs/2, Copying: b.copying,
		KvorumReplicas: []kafka.BrokerID{0, 1, 2}, Replicated: true,
	}
}

// poll tells the log how much of it is remote, and starts the tasks that have work. The catalog may be behind.
func (b *broker) poll() {
	d, now := b.decide(), b.clock()
	if t := b.tasks[copyTask]; t != nil && (!d.Leads || d.Mode != core.Tiered || d.Policy.CopyDisabled) {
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
	if b.tasks[expireTask] == nil && d.Select(now).Pending(d.Log) {
		b.startTask(expireTask, b.expire)
	}
	if b.tasks[releaseTask] == nil && d.Mode == core.Tiered && b.log.SelectedEnd() > d.Log.LocalStart() {
		b.startTask(releaseTask, b.release)
	}
}

// synchronize reads the catalog to its end. It fails if the leader epoch changed in the meantime.
func (b *broker) synchronize(t *task) (core.Leader, bool) {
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

// expire applies retention and deletes one batch of segments. Unlike package remote, it consults the core even if the catalog is not current or the
// metadata is not confirmed, because the core must then refuse to act.
func (b *broker) expire(t *task) {
	w := b.w
	before, synced := b.synchronize(t)
	e := before.Select(b.clock())
	if !synced {
		if start := before.NextStart(w.Now); start > before.Log.Start {
			w.oracle.expired(b, w.oracle.historyOf(b), before.Log.Start, start)
		}
		return
	}
	enablings := w.Count("tiering enabled")
	replicated := before.Mode != core.Discarding || len(core.DependsOnRemote(b.peers())) == 0
	confirmed := b.confirm(t)
	d := b.decide()
	if d.Epoch != before.Epoch || d.Mode != before.Mode || !confirmed && !d.Leads {
		return
	}
	d.Confirmed, d.Replicated = confirmed, replicated
	if e = d.Recheck(e, w.Now); !confirmed {
		e.Superseded = nil
	}
	if d.Leads && confirmed {
		w.oracle.confirmedExpiry(b, d.Log.Start, e.Start)
	}
	if e.Start == d.Log.Start {
		e.Start = b.log.DeletionNote().Requested.Offset
	}
	if d.Leads && !b.advanceStart(t, d.Epoch, e.Start) {
		return
	}
	segments := e.Expired
	for _, s := range e.Superseded {
		if len(segments) < deleteBatch && b.verify(t, e.Replacements[s.ID]) {
			w.Event(map[core.State]string{core.CopyStarted: "abandoned copy deleted", core.CopyFinished: "defective copy deleted"}[s.State])
			segments = append(segments, s)
		}
	}
	if segments = segments[:min(len(segments), deleteBatch)]; len(segments) == 0 {
		return
	}
	w.Tracef("broker %d of epoch %d will delete %d segments, first %s", b.id, d.Epoch, len(segments), describeSegment(segments[0]))
	if d.Mode == core.Discarding {
		w.Event("segments discarded")
		for _, s := range segments {
			w.oracle.discards[s.ID] = discard{d.Epoch, enablings}
		}
	} else if d.Leads && d.Epoch < w.controller.image.epoch && w.controller.image.leader != b.id {
		w.Event("deposed leader expired segments")
	}
	b.deleteSegments(t, segments)
}

// advanceStart durably raises the log start offset, and reports whether the broker still leads in the given epoch.
func (b *broker) advanceStart(t *task, epoch kafka.LeaderEpoch, start kafka.Offset) bool {
	t.pause()
	if !b.leads() || b.image.epoch != epoch {
		return false
	}
	if from := b.log.LogStart(); start > from {
		b.w.Tracef("broker %d raises the log start offset from %d to %d", b.id, from, start)
		b.w.Event("log start raised")
	}
	b.w.must(b.log.AdvanceStartDurably(start))
	t.pause()
	return true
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
