package tiered

import (
	"fmt"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/tasks"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// record is a record as its leader appended it. Each one exists once, so pointers identify it.
type record struct {
	epoch       kafka.LeaderEpoch
	offset      kafka.Offset
	timestampMs int64
	data        string // the whole batch
}

// history lists a log's records by offset. It has nil for the records that were deleted before a leader with an empty log was elected.
type history []*record

// same compares two entries of histories. An unknown record matches any other.
func same(a, b *record) bool { return a == b || a == nil || b == nil }

// epochFacts is what the oracle knows about one leader epoch.
type epochFacts struct {
	// history is the log of the epoch's leader.
	history history
	// The records of this and earlier epochs may be deleted if their offset is below releasedOffset or their timestamp is below releasedMs.
	// Retention, DeleteRecords, disabling tiered storage and unclean elections raise these limits.
	releasedOffset kafka.Offset
	releasedMs     int64
	// tiered is true if the topic was tiered at some time during the epoch.
	tiered bool
}

// oracle knows every record and which records may be deleted. It checks the safety invariants.
type oracle struct {
	w      *world
	epochs []epochFacts // indexed by leader epoch
	// committedEnd is the highest high watermark since uncleanEpoch, the epoch of the last unclean election.
	committedEnd kafka.Offset
	uncleanEpoch kafka.LeaderEpoch
}

// policyOf returns the retention that applies to a broker's log.
func policyOf(b *broker) core.Policy {
	if c := b.log.Config(); !c.Held {
		return tasks.PolicyOf(c)
	}
	return core.Policy{RetentionMs: -1, RetentionBytes: -1}
}

// confirmedExpiry checks the retention of a leader whose metadata is confirmed, and releases the records.
func (o *oracle) confirmedExpiry(b *broker, from, to kafka.Offset) {
	if to > from {
		o.expired(b, o.historyOf(b), from, to)
	}
	note := b.log.Deletions().Note()
	o.checkProofs(b, o.historyOf(b))
	for _, p := range []deletion.Proof{note.Requested, note.Expired} { // A proof also covers the histories that unclean elections have abandoned.
		o.release(p.Epoch, p.Offset)
	}
	if ms := policyOf(b).RetentionMs; ms >= 0 {
		o.releaseOlder(b.image.epoch, o.w.Now-ms)
	}
}

// historyOf returns the history that a replica's last record belongs to.
func (o *oracle) historyOf(b *broker) history {
	end := b.log.LogEnd()
	if b.log.LogStart() == end {
		return make(history, end)
	}
	epoch := b.log.Epochs().At(end - 1)
	if epoch < 0 || kafka.Offset(len(o.epochs[epoch].history)) < end {
		o.w.Failf("Lineage", "broker %d ends with a record that no leader wrote: %s", b.id, b.describe())
	}
	return o.epochs[epoch].history[:end]
}

func (o *oracle) elected(b *broker) {
	epoch := b.image.epoch
	if epoch == o.w.controller.image.epoch && b.log.LogEnd() < o.committedEnd {
		o.w.Failf("LeaderCompleteness", "offset %d was committed, but broker %d leads with %s", o.committedEnd-1, b.id, b.describe())
	}
	if len(o.epochs[epoch].history) == 0 { // A leader that was killed can resume its epoch.
		o.epochs[epoch].history = slices.Clone(o.historyOf(b))
	}
}

func (o *oracle) uncleanElection(epoch kafka.LeaderEpoch) { o.committedEnd, o.uncleanEpoch = 0, epoch }

func (o *oracle) appended(r *record) {
	o.epochs[r.epoch].history = append(o.epochs[r.epoch].history, r)
}

func (o *oracle) committed(leader *broker) {
	if leader.image.epoch >= o.uncleanEpoch {
		o.committedEnd = max(o.committedEnd, leader.log.HighWatermark())
	}
}

// release permits the deletion of the records below an offset, unless a later leader wrote them.
func (o *oracle) release(epoch kafka.LeaderEpoch, below kafka.Offset) {
	for e := range o.epochs[:epoch+1] {
		o.epochs[e].releasedOffset = max(o.epochs[e].releasedOffset, below)
	}
}

// releaseOlder permits the deletion of the records that retention.ms has expired, in any history up to a leader's epoch.
func (o *oracle) releaseOlder(epoch kafka.LeaderEpoch, beforeMs int64) {
	for e := range o.epochs[:epoch+1] {
		o.epochs[e].releasedMs = max(o.epochs[e].releasedMs, beforeMs)
	}
}

func (o *oracle) released(r *record) bool {
	return r == nil || r.offset < o.epochs[r.epoch].releasedOffset || r.timestampMs < o.epochs[r.epoch].releasedMs
}

// matches compares a stored record with the record of the replica's history. After an unclean election, a follower cannot detect that it diverges below
// its leader's log start offset, and retains its own records there unless the leader's proof covers their epochs.
func (o *oracle) matches(stored, want *record) bool {
	return same(stored, want) || o.uncleanEpoch > 0 && o.released(want)
}

// expired checks a broker's decision to raise its log start offset against its retention configs, and releases the records.
func (o *oracle) expired(b *broker, h history, from, to kafka.Offset) {
	policy, newerBytes := policyOf(b), int64(0)
	for _, r := range slices.Backward(h[from:]) {
		if r == nil {
			break
		}
		tooOld := policy.RetentionMs >= 0 && r.timestampMs < o.w.Now-policy.RetentionMs
		tooLarge := policy.RetentionBytes >= 0 && newerBytes >= policy.RetentionBytes
		if r.offset < to && !tooOld && !tooLarge && !o.released(r) {
			o.w.Failf("LogStartFollowsRetention", "broker %d expires offsets %d to %d, but %+v retains offset %d", b.id, from, to-1, policy, r.offset)
		}
		newerBytes += int64(len(r.data))
	}
	o.release(b.image.epoch, to)
}

// identify returns the records of a sequence of batches.
func (o *oracle) identify(data []byte) (records []*record) {
	for v, err := range batch.All(data) {
		o.w.must(err)
		h := o.epochs[v.Epoch()].history
		if int(v.BaseOffset()) >= len(h) || h[v.BaseOffset()].data != string(v) {
			o.w.Failf("RecordsAreReadable", "the leader of epoch %d did not write this batch at offset %d", v.Epoch(), v.BaseOffset())
		}
		records = append(records, h[v.BaseOffset()])
	}
	return records
}

func (o *oracle) checkCopy(b *broker, s core.Segment) {
	if s.Last >= b.log.HighWatermark() {
		o.w.Failf("OnlyCommittedRecordsAreCopied", "broker %d copies %s, but has %s", b.id, describeSegment(s), b.describe())
	}
}

// checkBootstrap checks that a follower has restarted its log within its leader's history.
func (o *oracle) checkBootstrap(b *broker) {
	leader, last := o.epochs[b.image.epoch].history, int(b.log.LogEnd()-1)
	if last >= len(leader) || !same(o.historyOf(b)[last], leader[last]) {
		o.w.Failf("Lineage", "broker %d starts outside the history of epoch %d, with %s", b.id, b.image.epoch, b.describe())
	}
	if source := b.source(); source != nil && b.log.LogStart() > source.log.LogStart() {
		o.w.Failf("LogStartFollowsRetention", "broker %d starts after its leader, with %s", b.id, b.describe())
	}
	o.checkLocal(b)
}

// checkLocal checks the local records, the leader epochs and the producer state of a replica.
func (o *oracle) checkLocal(b *broker) {
	h, start, end := o.historyOf(b), b.log.LogStart(), b.log.LogEnd()
	for at := b.log.LocalStart(); at < end; {
		records := o.identify(b.read(at, 1<<20))
		if len(records) == 0 || !slices.EqualFunc(records, h[at:][:len(records)], o.matches) {
			o.w.Failf("RecordsAreReadable", "broker %d has wrong local records from offset %d on: %s", b.id, at, b.describe())
		}
		at += kafka.Offset(len(records))
	}
	for _, r := range h[start:] {
		if !o.released(r) && b.log.Epochs().At(r.offset) != r.epoch {
			o.w.Failf("Lineage", "offset %d has epoch %d, but broker %d has %s", r.offset, r.epoch, b.id, b.describe())
		}
	}
	if p := b.log.Producers().All(); start < end && !o.released(h[end-1]) && (len(p) != 1 || p[0].LastSequence() != int32(end-1)) {
		o.w.Failf("ProducerState", "broker %d has the producers %+v and %s", b.id, p, b.describe())
	}
}

// checkReplicas checks every replica that can become the leader in a clean election.
func (o *oracle) checkReplicas() {
	for _, b := range o.w.brokers {
		if !b.up() || !o.w.controller.current().isr[b.id] {
			continue
		}
		h, start := o.historyOf(b), b.log.LogStart()
		o.checkProofs(b, h)
		if start < b.log.LocalStart() {
			o.checkRemote(b, h)
		}
	}
}

// checkRemote reads the records that a replica has only in remote storage, with a current catalog.
func (o *oracle) checkRemote(b *broker, h history) {
	layout := core.LogOf(b.log.Tiering().Layout())
	for at := layout.Start; at < layout.LocalStart(); {
		copies := o.w.metadata.catalog.Copies(layout, at)
		if first, found := o.w.metadata.catalog.Find(layout, at); found {
			copies = slices.Insert(copies, 0, first)
		}
		// A reader tries each copy. No replica can make up for an object that was lost after the replica had verified it.
		i := slices.IndexFunc(copies, func(e core.Extent) bool { return o.w.bucket.segments[e.Segment.ID].complete() })
		if i < 0 && (o.released(h[at]) || slices.ContainsFunc(copies, func(e core.Extent) bool { return o.w.bucket.lost[e.Segment.ID] })) {
			at++
			continue
		}
		if i < 0 {
			o.w.Failf("RecordsAreReadable", "offset %d is in neither tier of broker %d, which has %s", at, b.id, b.describe())
		}
		e := copies[i]
		stored := o.w.bucket.segments[e.Segment.ID]
		if !slices.EqualFunc(stored.records[at-e.Segment.Start:e.End-e.Segment.Start], h[at:e.End], o.matches) {
			o.w.Failf("RecordsAreReadable", "broker %d reads records of another history from %s, and has %s", b.id, describeSegment(e.Segment), b.describe())
		}
		at = e.End
	}
}

func (b *broker) describe() string {
	l := core.LogOf(b.log.Tiering().Layout())
	return fmt.Sprintf("log start %d (proven %d in epoch %d), local start %d, high watermark %d, end %d, epochs %v", l.Start, l.ProvenStart, l.ProvenEpoch,
		l.LocalStart(), b.log.HighWatermark(), l.End, l.Epochs)
}

func describeSegment(s core.Segment) string {
	state := [...]string{"copy started", "copy finished", "deletion started", "deletion finished"}[s.State]
	return fmt.Sprintf("segment %x with offsets %d to %d and epochs %v, %s by broker %d", s.ID[2:4], s.Start, s.Last, s.Epochs, state, s.Broker)
}
