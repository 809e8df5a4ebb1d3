package storage

import (
	"errors"
	"fmt"
	"math"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
)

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
		_, err := s.aborted.All()
		if !errors.Is(err, index.ErrCorruptTxn) {
			continue
		}
		l.logger.Warn("rebuilding corrupt index", "partition", l.options.Partition.String(), "file", s.aborted.File().Name(), "error", err)
		list, err := l.findAborted(all, i)
		switch {
		case err == nil:
			err = s.aborted.Replace(list)
		case FaultOf(err) == CorruptionFault:
			s.aborted.MarkLost(err)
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
			return nil, fmt.Errorf("find the aborted transactions of %s: %w", all[i].log.Name(), err)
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
		data, err := logfile.Read(l.fs(), l.at(logfile.Name(at, logfile.Snapshot)))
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
	f, err := s.log.Acquire()
	if err != nil {
		return nil, err
	}
	defer s.log.Release()
	w := batchscan.Headers(f, s.log.Name())
	defer w.Release()
	var found []AbortedTransaction
	for size := s.size.Load(); position < size; {
		h, err := w.Next(position, size)
		if err != nil {
			return nil, err
		}
		if h.Base >= to {
			break
		}
		position = h.End()
		if h.Base < from {
			continue
		}
		ended, err := foldBatch(w, h, states)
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
