package storage

import (
	"errors"
	"fmt"
	"math"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// errTxnIndex marks a corrupt transaction index. The index is rebuilt from the log, as Apache Kafka does when it loads a log
// (LogLoader.recoverSegment).
var errTxnIndex = errors.New("cannot read the aborted transactions")

// repairAborted rebuilds all corrupt transaction indexes.
func (l *Log) repairAborted() error {
	l.appending.Lock()
	defer l.appending.Unlock()
	return l.rebuildAborted()
}

// rebuildAborted is like repairAborted, but l.appending must be held. If corrupt batches prevent the rebuild, the index stays unavailable.
// read_committed fetches from its segment then fail, because it is unknown which records are committed.
func (l *Log) rebuildAborted() error {
	all := *l.segments.Load()
	var lost error
	for i, s := range all {
		_, err := s.aborted.all()
		if !errors.Is(err, errTxnIndex) {
			continue
		}
		l.logger.Warn("rebuilding corrupt index", "partition", l.options.Partition.String(), "file", s.aborted.file.name(), "error", err)
		list, err := l.findAborted(all, i)
		switch {
		case err == nil:
			err = s.aborted.replace(list)
		case faultOf(err) == corruptionFault:
			s.aborted.markLost(err)
		}
		lost = errors.Join(lost, err)
	}
	return lost
}

// findAborted returns the aborted transactions whose markers are in segment i. It replays the batches, starting from the latest producer snapshot
// before that segment.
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

// statesBefore returns the producer state from the latest readable snapshot at or before base, and the offset of that snapshot. If there is no such
// snapshot, it returns an empty state at offset first.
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

// abortedOf returns the aborted transactions among the completed ones.
func abortedOf(ended []producer.Completed) (all []AbortedTransaction) {
	for _, t := range ended {
		if t.Aborted {
			all = append(all, AbortedTransaction{Producer: t.Producer, First: t.First, Last: t.Last, LastStable: t.LastStable})
		}
	}
	return all
}

// replace durably and atomically replaces the entries of a corrupt index. A partial index would expose aborted records.
func (x *txnIndex) replace(list []AbortedTransaction) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	var data []byte
	for _, a := range list {
		data = appendAborted(data, a)
	}
	if err := vfs.Replace(x.file.cache.fs, x.file.name(), data); err != nil {
		return fmt.Errorf("rebuild %s: %w", x.file.name(), err)
	}
	x.loaded, x.lost, x.list, x.dirty = true, nil, list, false
	return x.file.closeIfIdle() // The next acquire opens the new file.
}

// markLost records that the entries cannot be recovered.
func (x *txnIndex) markLost(why error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.lost = why
}
