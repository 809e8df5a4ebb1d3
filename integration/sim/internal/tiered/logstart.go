package tiered

import (
	"fmt"

	"kvorum/broker/deletion"
	remotecore "kvorum/broker/remote/core"
	replica "kvorum/broker/replica/core"
	"kvorum/broker/storage/sidecar"
	"kvorum/broker/storage/tier"
	"kvorum/internal/kafka"
)

// This file follows deletions.go and repair.go in broker/replica, and retention.go in broker/storage/logdirs.

// exchangeNotes applies a follower's note on the leader, and returns the leader's note for the response, or nil.
func (b *broker) exchangeNotes(request replica.FetchRequest, inRange bool) *deletion.Note {
	var lesson deletion.Lesson
	if request.Noted && inRange {
		var err error
		lesson, err = b.log.Deletions().Learn(request.Note, deletion.FromFollower)
		b.w.must(err)
	}
	note := b.log.Deletions().Note()
	if note = note.Reply(note.Purge, lesson); !note.LeaderSends(request.Offset, request.LogStart, request.Noted) {
		return nil
	}
	return &note
}

// applyRetention decides the claims of other replicas, and applies the retention of a topic that is not tiered.
func (b *broker) applyRetention(t *task) {
	x, selected, err := b.log.SelectExpired(b.clock())
	if b.w.must(err); !selected {
		return
	}
	if nowMs := b.w.Now; b.confirm(t) {
		b.deleteLocal(func() ([]string, error) { return b.log.Expire(x, deletion.Permit{NowMs: nowMs, Confirmed: true}) })
	}
}

// settleStart ends the doubt about a leader's log start offset if no replica has earlier records.
func (b *broker) settleStart() {
	lowest := b.log.LogStart()
	for _, other := range b.w.brokers {
		if other != b {
			lowest = min(lowest, b.leadership().logStart[other.id])
		}
	}
	if lowest > b.log.Deletions().ProvenStart() {
		b.w.Tracef("broker %d settles the log start offset at %d", b.id, lowest)
		if b.w.Count("log start damaged")+b.w.Count("unclean election") > 0 {
			b.w.oracle.release(b.image.epoch, lowest) // The replicas that knew better have been lost too.
		}
		b.w.must(b.log.Deletions().Settle(lowest))
	}
}

// restorePrefix acts on a replica that lacks records which another replica retains. A leader resigns. A follower is rebuilt, for which the model uses a
// new disk.
func (b *broker) restorePrefix() {
	w, c := b.w, &b.w.controller
	if b.log.Deletions().PrefixGap() != deletion.MissingPrefix || !c.reaches(b) || b.image.epoch != c.image.epoch {
		return
	}
	if !b.leads() {
		if b.source() != nil && c.unregister(b) {
			b.crash("prefix restored", 1+w.Rand.IntN(80))
			b.disk = newDisk()
		}
		return
	}
	for _, other := range w.brokers {
		if c.current().isr[other.id] && c.alive(other) && other.log.LogStart() < b.log.LogStart() {
			c.elect(other.id, c.current().isr)
			return
		}
	}
}

// damageStart restarts a broker without its manifest, as after Apache Kafka, and raises the offset in its checkpoint. The
// guarantee covers one damaged node. Such a node also forgets leader epochs, so it cannot detect a follower that diverges below the new offset. Nor does it
// upload the records below that offset. The fault avoids both cases.
func (w *world) damageStart(b *broker, downSteps int) {
	if !b.up() || w.plan.Unclean || w.Count("log start damaged") > 0 {
		return
	}
	from, limit := b.log.LogStart(), min(b.log.HighWatermark(), b.log.RecoveryPoint(), w.metadata.catalog.CopiedEnd(remotecore.LogOf(b.log.Tiering().Layout())))
	for _, other := range w.brokers {
		if !other.up() {
			return
		}
		limit = min(limit, other.log.HighWatermark())
	}
	if b.log.Tiering().State() != tier.Tiered || limit <= from {
		return
	}
	b.crash("log start damaged", downSteps)
	b.disk.logStart = from + 1 + kafka.Offset(w.Rand.Int64N(int64(limit-from)))
	w.must(sidecar.Dir{FS: b.disk.fs, Path: logDir}.RemoveDurably(sidecar.Manifest.Name))
	b.start()
}

// checkProofs checks that a replica's proofs cover only records that may be deleted.
func (o *oracle) checkProofs(b *broker, h history) {
	note := b.log.Deletions().Note()
	for _, p := range []deletion.Proof{note.Requested, note.Expired} {
		last := p.Offset - 1
		for last >= 0 && h[last] != nil && h[last].epoch > p.Epoch {
			last--
		}
		if last >= 0 && !o.released(h[last]) {
			o.w.Failf("LogStartFollowsRetention", "nothing permits the deletion of offset %d, but broker %d has %s", last, b.id, b.describe())
		}
	}
}

// hidden reports a replica whose log starts after records that may not be deleted.
func (w *world) hidden() string {
	for _, b := range w.brokers {
		if start := b.log.LogStart(); start > 0 && !w.oracle.released(w.oracle.historyOf(b)[start-1]) {
			return fmt.Sprintf("broker %d has not restored its prefix", b.id)
		}
	}
	return ""
}
