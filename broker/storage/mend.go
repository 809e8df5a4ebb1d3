package storage

import (
	"errors"
	"fmt"
	"math"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// errAborted marks an index of aborted transactions that does not read back. It is found
// out from the log then, as by Apache when a log is loaded (LogLoader.recoverSegment).
var errAborted = errors.New("the aborted transactions cannot be read")

// mendAborted builds the indexes of aborted transactions anew that do not read back.
func (l *Log) mendAborted() error {
	l.appending.Lock()
	defer l.appending.Unlock()
	return l.rebuildAborted()
}

// rebuildAborted is mendAborted with appending held. An index that cannot be built
// because batches are damaged stays lost: nobody may read committed records from its
// segment, as nothing says which those are.
func (l *Log) rebuildAborted() error {
	all := *l.segments.Load()
	var lost error
	for i, s := range all {
		_, err := s.aborted.all()
		if !errors.Is(err, errAborted) {
			continue
		}
		l.logger.Warn("an index is built anew", "partition", l.options.Partition.String(), "file", s.aborted.file.name(), "error", err)
		list, err := l.findAborted(all, i)
		switch {
		case err == nil:
			err = s.aborted.replace(list)
		case faultOf(err) == damageFault:
			s.aborted.lose(err)
		}
		lost = errors.Join(lost, err)
	}
	return lost
}

// findAborted reads the aborted transactions whose markers are in the i-th segment from
// the batches, beginning with the producers' states before it.
func (l *Log) findAborted(all []*segment, i int) ([]AbortedTransaction, error) {
	states, from := l.statesBefore(all[0].base, all[i].base)
	var found []AbortedTransaction
	for j := max(floor(all, from), 0); j <= i; j++ {
		ended, err := all[j].replay(states, 0, from, math.MaxInt64)
		if err != nil {
			return nil, fmt.Errorf("find the aborted transactions of %s: %w", all[i].log.name(), err)
		}
		if j == i {
			found = ended
		}
	}
	return found, nil
}

// statesBefore are the producers' states of the newest snapshot that is not after an
// offset and reads back, and where it was taken; none at the log's first offset if there
// is no such snapshot.
func (l *Log) statesBefore(first, base kafka.Offset) (*producer.State, kafka.Offset) {
	states := producer.New(first, math.MaxInt64)
	for i := len(l.snapshots) - 1; i >= 0; i-- {
		at := l.snapshots[i]
		if at > base || at < first {
			continue
		}
		data, err := readFile(l.fs(), l.at(fileName(at, snapshotSuffix)))
		if err != nil {
			continue
		}
		if entries, err := producer.ParseSnapshot(data); err == nil {
			states.Load(entries, at)
			return states, at
		}
	}
	return states, first
}

// replay reads a segment from a position, folds the batches that start in the offset range [from, to)
// into the producer states, and returns the aborted transactions that these batches end.
func (s *segment) replay(states *producer.State, position int64, from, to kafka.Offset) ([]AbortedTransaction, error) {
	f, err := s.log.acquire()
	if err != nil {
		return nil, err
	}
	defer s.log.release()
	w := walk(f, s.log.name())
	defer w.done()
	var found []AbortedTransaction
	for size := s.size.Load(); position < size; {
		h, err := w.next(position, size)
		if err != nil {
			return nil, err
		}
		if h.base >= to {
			break
		}
		position = h.end()
		if h.base < from {
			continue
		}
		ended, err := w.fold(h, states)
		if err != nil {
			return nil, err
		}
		found = append(found, abortedOf(ended)...)
	}
	return found, nil
}

// abortedOf are the aborted ones of transactions that have ended.
func abortedOf(ended []producer.Completed) (all []AbortedTransaction) {
	for _, t := range ended {
		if t.Aborted {
			all = append(all, AbortedTransaction{Producer: t.Producer, First: t.First, Last: t.Last, LastStable: t.LastStable})
		}
	}
	return all
}

// replace makes these the entries of an index that did not read back, durably and at
// once: one that lacks some would show what was aborted.
func (x *txnIndex) replace(list []AbortedTransaction) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	var data []byte
	for _, a := range list {
		data = appendAborted(data, a)
	}
	if err := vfs.Replace(x.file.cache.fs, x.file.name(), data); err != nil {
		return fmt.Errorf("build %s anew: %w", x.file.name(), err)
	}
	x.loaded, x.lost, x.list, x.dirty = true, nil, list, false
	return x.file.rest() // whoever opens it next gets the new file
}

// lose notes that the entries cannot be known.
func (x *txnIndex) lose(why error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.lost = why
}
