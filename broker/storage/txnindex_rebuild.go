package storage

import (
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs/direct"
	"kvorum/protocol/batch"
)

// repairAborted rebuilds the first corrupt transaction index from an offset on.
func (d *derivedFiles) repairAborted(from kafka.Offset) error {
	all := *d.log.segments.Load()
	for _, s := range all[max(floor(all, from), 0):] {
		if _, err := s.aborted.All(); errors.Is(err, index.ErrCorruptTxn) {
			return d.repairAbortedOf(s)
		}
	}
	return nil
}

// repairAbortedOf rebuilds the transaction index of a segment if it is corrupt, without blocking appends. It does nothing if the log changes concurrently.
func (d *derivedFiles) repairAbortedOf(s *segment) error {
	d.rebuilding.Lock()
	defer d.rebuilding.Unlock()
	if _, err := s.aborted.All(); !errors.Is(err, index.ErrCorruptTxn) {
		return nil
	}
	before := *d.log.segments.Load()
	list, state, err := d.deriveUnlocked(s)
	d.log.appending.Lock()
	defer d.log.appending.Unlock()
	repaired := func(old *segment) bool { return old.corrupt() && !slices.Contains(*d.log.segments.Load(), old) }
	if !d.log.current(state) || errors.Is(err, filecache.ErrGone) || err != nil && slices.ContainsFunc(before, repaired) {
		return nil
	}
	return d.storeAborted(s, list, err)
}

// rebuildAborted is like repairAbortedOf for the markers below an offset, but Log.appending must be held.
func (d *derivedFiles) rebuildAborted(s *segment, end kafka.Offset) error {
	list, err := d.log.producers.planReplay(s.base, end).run()
	return d.storeAborted(s, list, err)
}

// retryAborted allows the rebuilds again that have failed on corruption, after a repair, and starts a new Revision. Log.appending must be held.
func (d *derivedFiles) retryAborted() {
	for _, s := range *d.log.segments.Load() {
		s.aborted.MarkLost(nil)
	}
	d.log.segments.Store(new(*d.log.segments.Load()))
}

// deriveUnlocked returns the aborted transactions whose markers are in a segment, as of the returned state. Log.appending must not be held.
func (d *derivedFiles) deriveUnlocked(s *segment) ([]AbortedTransaction, segmentState, error) {
	l := d.log
	l.appending.Lock()
	state := l.stateOf(s)
	r := l.producers.planReplay(s.base, state.end)
	l.appending.Unlock()
	list, err := r.run()
	return list, state, err
}

// storeAborted completes the rebuild of a transaction index with the result of a replay. If corrupt batches prevented it, read_committed fetches from the
// segment fail until the repair, because it is unknown which records are committed. Log.appending must be held.
func (d *derivedFiles) storeAborted(s *segment, list []AbortedTransaction, failure error) error {
	_, cause := s.aborted.All()
	switch {
	case cause == nil, errors.Is(failure, errNoRemoteSnapshot) && d.log.producers.planReplay(s.base, s.base).err == nil:
		return nil // An append has rebuilt the index and may have added entries, or the snapshot that the replay lacked is back.
	case failure == nil:
		d.log.dir.logRebuild(s.aborted.File().Name(), cause)
		d.saved = nil
		return s.aborted.Replace(list)
	case FaultOf(failure) == CorruptionFault:
		d.log.corruptions.recordReplayFailure(failure)
		s.aborted.MarkLost(failure)
	}
	return failure
}

// recordReplayFailure starts the repair of the batch at which a replay has failed. Log.appending must be held.
func (cs *Corruptions) recordReplayFailure(err error) {
	all := *cs.log.segments.Load()
	if i := floor(all, CorruptionOf(cs.log.Partition(), err, 0).Segment); i >= 0 {
		cs.record(all[i], err, all[i].base)
	}
}

// replayPlan derives the producer state at offset to, and the transactions that are aborted from offset base on. It needs no lock.
type replayPlan struct {
	all            []*segment
	states         *producer.State
	from, base, to kafka.Offset
	err            error // why there is no state at offset from
}

func (r replayPlan) run() (aborted []AbortedTransaction, _ error) {
	for i := max(floor(r.all, r.from), 0); r.err == nil && i < len(r.all) && r.all[i].base < r.to; i++ {
		s := r.all[i]
		if known := s.corruptions(); len(known) > 0 && known[0].From < r.to { // Missing batches fail no check.
			return nil, known[0].Err
		}
		ended, err := s.replay(r.states, 0, r.from, r.to)
		if err != nil {
			return nil, fmt.Errorf("replay the transactions of %s: %w", s.log.Name(), err)
		}
		if s.base >= r.base {
			aborted = append(aborted, ended...)
		}
	}
	return aborted, r.err
}

func (r replayPlan) snapshot() ([]byte, error) {
	if _, err := r.run(); err != nil {
		return nil, fmt.Errorf("rebuild the producer snapshot at offset %d: %w", r.to, err)
	}
	return r.states.Snapshot(), nil
}

// replay reads a segment from a position, folds the batches that start in the offset range [from, to) into the producer states, and returns the aborted
// transactions that these batches end.
func (s *segment) replay(states *producer.State, position int64, from, to kafka.Offset) (found []AbortedTransaction, _ error) {
	err := s.eachBatch(position, from, to, func(h batchscan.Header, v batch.View) error {
		ended, err := s.foldBatch(h, v, states)
		found = append(found, abortedOf(ended)...)
		return err
	})
	return found, err
}

// eachBatch verifies the batches from a position on, and calls each for those that start in the offset range [from, to).
func (s *segment) eachBatch(position int64, from, to kafka.Offset, each func(batchscan.Header, batch.View) error) error {
	f, err := s.log.Acquire()
	if err != nil {
		return err
	}
	defer s.log.Release()
	size := s.size.Load()
	if s.synced.Load() >= size { // A direct read would wait for the write-back of unflushed records.
		uncached := direct.NewReader(f)
		defer uncached.Release()
		f = uncached
	}
	w := batchscan.Walk(batchscan.Segment{File: f, Path: s.log.Name(), Size: size, End: batchscan.NoEnd}, batchscan.Cursor{Position: position, Offset: s.base})
	defer w.Release()
	for w.Position < size && w.Offset < to {
		h, v, err := w.Next()
		if err == nil && from <= h.Base && h.Base < to {
			err = each(h, v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// abortedOf returns the aborted transactions among the completed ones.
func abortedOf(ended []producer.Completed) (all []AbortedTransaction) {
	for _, t := range ended {
		if t.Aborted {
			all = append(all, AbortedTransaction{Producer: t.Producer, First: t.First, Last: t.Last, LastStable: t.LastStable})
		}
	}
	return all
}
