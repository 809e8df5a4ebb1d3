//go:build linux

package brokers

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/losses"
	"kvorum/protocol/loss"
)

// loseTail destroys the last acknowledged record on every replica.
func (w *world) loseTail() {
	t := w.topics[doomed]
	w.await("a record", func() error { return require(t.history.End() > 0, "%s is empty", t.name) })
	w.shutDownAll()
	last := kafka.Offset(t.history.End() - 1)
	for _, m := range w.machines {
		if w.random.IntN(3) == 0 {
			w.remove(m.logDir(t))
		} else {
			w.removeSegments(m.logDir(t), func(b storedBatch) bool { return b.EndOffset() > last })
		}
	}
	w.recoverFromLoss(t, loss.UnacceptedTail, last)
}

// loseMiddle destroys a record between other segments on every replica, together with the manifest that lists its segment.
func (w *world) loseMiddle() {
	t, lost := w.topics[doomed], kafka.NoOffset
	w.await("three segments", func() error {
		for _, m := range w.machines {
			batches, _ := readLog(m.logDir(t))
			firsts := slices.DeleteFunc(batches, func(b storedBatch) bool { return b.position > 0 })
			if len(firsts) < 3 {
				return fmt.Errorf("%s has %d segments", m.logDir(t), len(firsts))
			}
			lost = max(lost, firsts[1].BaseOffset())
			if firsts[len(firsts)-1].BaseOffset() <= lost {
				return fmt.Errorf("the last segment in %s has offset %d", m.logDir(t), lost)
			}
		}
		return nil
	})
	w.shutDownAll()
	for _, m := range w.machines {
		w.remove(filepath.Join(m.logDir(t), sidecar.Manifest.Name))
		w.removeSegments(m.logDir(t), func(b storedBatch) bool { return b.BaseOffset() == lost })
	}
	w.recoverFromLoss(t, loss.UnacceptedGap, lost)
}

// shutDownAll stops all brokers cleanly, so that no write-ahead log has a copy of a record.
func (w *world) shutDownAll() {
	for _, i := range w.random.Perm(len(w.machines)) {
		w.machines[i].shutDown()
	}
}

// removeSegments removes the segments that have a selected batch.
func (w *world) removeSegments(dir string, selected func(storedBatch) bool) {
	batches, err := readLog(dir)
	w.must(err)
	batches = slices.DeleteFunc(batches, func(b storedBatch) bool { return !selected(b) })
	for _, b := range slices.CompactFunc(batches, func(a, b storedBatch) bool { return a.file == b.file }) {
		w.remove(b.file)
	}
}

// recoverFromLoss starts the brokers after an acknowledged record was destroyed. The partition must stay offline until the operator has accepted the recorded
// loss. Its clients run until then, so the history reveals an offset that is skipped or used again.
func (w *world) recoverFromLoss(t *topic, cause loss.Cause, offset kafka.Offset) {
	w.startAll()
	w.awaitLoss(t, cause, offset)
	time.Sleep(5 * time.Second)
	w.must(require(w.leader(t) == kafka.NoLeader, "%s has a leader although its loss is not accepted", t.name))
	t.stopClients()
	w.alterLosses(loss.AcceptSubject, losses.All(w.image()))
	w.await("the recovery from the accepted loss", w.inSync)
	w.awaitLoss(t, cause.AfterElection(), offset)
	w.coverIf(true, lossRecorded)
	w.alterLosses(loss.ClearSubject, losses.All(w.image()))
	w.recreate(t)
}

// awaitLoss waits until the metadata has a loss that includes an offset, and no loss of another topic.
func (w *world) awaitLoss(t *topic, cause loss.Cause, offset kafka.Offset) {
	w.await(fmt.Sprint("a recorded ", cause), func() error {
		all := losses.All(w.image())
		found := slices.ContainsFunc(all, func(l loss.Loss) bool { return l.Cause == cause && l.From <= offset })
		return require(found && !slices.ContainsFunc(all, func(l loss.Loss) bool { return l.TopicID != t.id }), "the metadata has the losses %v", all)
	})
}
