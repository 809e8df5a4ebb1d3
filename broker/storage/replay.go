package storage

import (
	"cmp"
	"errors"
	"fmt"
	"sort"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
)

// The producer state is a fold over the log. It is rebuilt from the latest snapshot at or before an offset and the batch headers after that snapshot.
// The functions in this file run while the log is being opened, or with l.appending held.

// rewindProducers rebuilds the producer state as of offset end.
func (l *Log) rewindProducers(end kafka.Offset) error {
	if err := l.dropSnapshots(end + 1); err != nil {
		return err
	}
	return l.loadProducers(end)
}

// loadSnapshot loads the latest snapshot at or before offset until, and returns the snapshot's offset. It deletes corrupt snapshots. If there is no
// snapshot, the state starts empty at the base offset of the first segment.
func (l *Log) loadSnapshot(until kafka.Offset) (kafka.Offset, error) {
	for i := len(l.snapshots) - 1; i >= 0; i-- {
		at := l.snapshots[i]
		if at > until {
			continue
		}
		switch _, entries, err := l.readSnapshot(at); {
		case snapshotLost(err):
			if err := l.discardSnapshot(at, err); err != nil {
				return 0, err
			}
		case err != nil:
			return 0, err
		case l.canReplayFrom(at, entries):
			l.producing.Lock()
			l.producers.Load(entries, at)
			l.producing.Unlock()
			return at, l.restoreBatches(at)
		}
	}
	// Also replay the batches that retention or DeleteRecords left below the log start offset, because their producers may still retry their last batch.
	start := until
	if all := *l.segments.Load(); len(all) > 0 {
		start = min(all[0].base, until)
	}
	l.producing.Lock()
	defer l.producing.Unlock()
	l.producers.Clear(start)
	if open, ok := l.dir.manifest.OpenTransactions(start); ok && l.MayBeTiered() {
		l.producers.Load(open, start)
	}
	return start, nil
}

// loadProducers loads the latest snapshot, and folds the batches from there up to an offset into the producer state. It suspends the state if any of them is
// corrupt, or if the state of the remote records is unknown.
func (l *Log) loadProducers(to kafka.Offset) error {
	l.producing.Lock()
	l.replaying = true // A concurrent SetHighWatermark must not publish the last stable offset of a partial state.
	l.producing.Unlock()
	from, err := l.loadSnapshot(to)
	if err != nil {
		return err
	}
	l.producing.Lock()
	l.placeReset(l.producers)
	l.producing.Unlock()
	all, corrupt := *l.segments.Load(), cmp.Or(l.unknownRemoteRange(from), l.corruptionIn(from, to))
	for i := max(floor(all, from), 0); corrupt == nil && from < to && i < len(all) && all[i].base < to; i++ {
		s := all[i]
		if err = l.replaySegment(s, from, to); batchscan.IsCorrupt(err) {
			l.recordCorruption(s, err, from)
			if s.corrupt() && l.corruptionIn(from, to) == nil { // The search for the first batch has failed, and now skips the range.
				err = l.replaySegment(s, from, to)
			}
		}
		if s.corrupt() {
			corrupt = l.corruptionIn(from, to)
		}
		if err != nil && corrupt == nil {
			return fmt.Errorf("rebuild producer state from %s: %w", s.log.Name(), err)
		}
	}
	l.producing.Lock()
	defer l.producing.Unlock()
	if l.replaying = false; corrupt == nil {
		l.producers.SetEnd(to)
		l.producers.EnterEpoch(l.EpochAt(to))
	}
	l.producers.LogStart(l.LogStart())
	l.high.Store(min(max(l.high.Load(), int64(l.LocalStart())), int64(to)))
	l.producers.HighWatermark(l.HighWatermark())
	l.publishUnstableBefore(corrupt)
	l.suspended.Store(corrupt)
	return nil
}

// maxVerifiedOnTruncation is the size up to which a truncation checks the CRCs of all batches that it replays.
const maxVerifiedOnTruncation = 16 << 20

func (l *Log) replaySegment(s *segment, from, to kafka.Offset) error {
	f, err := s.log.Acquire()
	if err != nil {
		return err
	}
	defer s.log.Release()
	limit := s.size.Load()
	h, found, err := s.seek(f, from, limit, true)
	if errors.Is(err, index.ErrCorrupt) {
		if err := l.rebuildIndexes(s, limit); err != nil {
			return err
		}
		h, found, err = s.seek(f, from, limit, true)
	}
	if err != nil || !found {
		return err
	}
	// A truncation replays the active segment during a leader change, and cannot wait for all of it to be read. Any other replay replaces a snapshot.
	verify := !l.EverTruncated() || s != l.active() || !l.producersKnown() || limit-h.Position <= maxVerifiedOnTruncation
	return s.eachBatch(h.Position, from, to, verify, func(w *batchscan.Scanner, h batchscan.Header) error { return l.fold(s, w, h) })
}

// fold applies one batch to the producer state. If the batch aborts a transaction, fold adds that transaction to the segment's transaction index.
func (l *Log) fold(s *segment, w *batchscan.Scanner, h batchscan.Header) error {
	l.producing.Lock()
	defer l.producing.Unlock()
	ended, err := foldBatch(w, h, l.producers)
	if err != nil || planted.Is(planted.ForgetAborted) {
		return err
	}
	if err := s.abort(ended); FaultOf(err) != CorruptionFault { // A corrupt index is rebuilt on its first use.
		return err
	}
	return nil
}

// foldBatch applies the batch that w has just read to the producer state, and returns the transactions that the batch completes.
func foldBatch(w *batchscan.Scanner, h batchscan.Header, states *producer.State) ([]producer.Completed, error) {
	v, err := w.View(h)
	if err != nil {
		return nil, err
	}
	if !producer.AffectedBy(v) {
		states.EnterEpoch(h.Epoch)
		return nil, nil
	}
	if h.Base < states.End() { // Either this batch or the previous one is corrupt.
		return nil, w.BadBatch(h.Position, batch.ErrCorrupt, "base offset %d, expected at least %d", h.Base, states.End())
	}
	states.Begin(producer.Replication)
	if _, _, err := states.Add(v, 0); err != nil {
		return nil, w.BadBatch(h.Position, batch.ErrCorrupt, "inconsistent producer state: %v", err)
	}
	return states.Commit(h.Last + 1), nil
}

// abort adds the aborted transactions among the completed ones to the transaction index.
func (s *segment) abort(ended []producer.Completed) error {
	for _, a := range abortedOf(ended) {
		if err := s.aborted.Add(a); err != nil {
			return err
		}
	}
	return nil
}

// dropSnapshots removes the snapshots at or after an offset.
func (l *Log) dropSnapshots(from kafka.Offset) error {
	keep := sort.Search(len(l.snapshots), func(i int) bool { return l.snapshots[i] >= from })
	err := l.removeSnapshots(l.snapshots[keep:])
	if err == nil && keep < len(l.snapshots) { // Other snapshots may take their names.
		err = l.dir.manifest.Rewrite()
	}
	l.snapshots = l.snapshots[:keep:keep]
	return err
}

// dropSnapshotsDurably is like dropSnapshots, but a power loss cannot bring the snapshots back. New records reuse their offsets, so recovery would load
// the state of records that no longer exist.
func (l *Log) dropSnapshotsDurably(from kafka.Offset) error {
	before := len(l.snapshots)
	if err := l.dropSnapshots(from); err != nil || len(l.snapshots) == before {
		return err
	}
	return l.dir.Sync()
}

func (l *Log) removeSnapshots(list []kafka.Offset) error {
	for _, at := range list {
		l.dir.manifest.DeleteSnapshot(at)
		if err := l.removeSnapshotFiles(at); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) removeSnapshotFiles(at kafka.Offset) error {
	if err := l.dir.Remove(logfile.Name(at, logfile.Snapshot)); err != nil {
		return err
	}
	return l.dir.Remove(sidecar.ProducerHistory.At(at))
}
