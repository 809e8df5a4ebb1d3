package storage

import (
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// A replay cannot continue past a corrupt range, so the producer state is suspended there until the range is repaired, skipped or deleted. Until then, the last
// stable offset stays at or below the range, no snapshot is written, and requests that need the state fail with a retriable error. A follower continues to
// append, because the repair may wait for the high watermark.

func (l *Log) producersKnown() bool { return l.suspended.Load() == nil }

// CheckProducers returns a retriable protocol error while corruption makes the results of Producers, OpenTransactions and LastStable out of date.
func (l *Log) CheckProducers() error {
	c := l.suspended.Load()
	if c == nil {
		return nil
	}
	if errors.Is(c.Err, errNoRemoteSnapshot) {
		return errcode.New(errcode.KafkaStorageError, "the producers and transactions of %s are unknown until a snapshot is restored from remote storage; "+
			"see `kvorum cluster health`", c.Partition)
	}
	return errcode.New(errcode.KafkaStorageError, "the producers and transactions of %s are unknown until the corrupt offsets %d to %d are repaired; "+
		"see `kvorum cluster health`", c.Partition, c.From, c.To-1)
}

// suspendProducers suspends the state at a corrupt range, unless it is suspended already.
func (l *Log) suspendProducers(c Corruption) { l.suspended.CompareAndSwap(nil, &c) }

// ResumeProducers rebuilds a suspended producer state if the corrupt range no longer exists. A failure takes the log offline.
func (l *Log) ResumeProducers() error {
	if l.producersKnown() {
		return nil
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	c := l.suspended.Load()
	if err := l.check(); err != nil || c == nil || l.corruptionIn(c.From, c.To) != nil {
		return err
	}
	if errors.Is(c.Err, errNoRemoteSnapshot) && l.NeedsRemoteSnapshot() {
		return nil
	}
	for _, s := range *l.segments.Load() {
		s.aborted.MarkLost(nil)
	}
	if err := l.rewindProducers(l.LogEnd()); err != nil {
		return l.fail(fmt.Errorf("rebuild the producer state of %s: %w", l.Partition(), err))
	}
	return nil
}

// corruptionIn returns the first known corrupt range that has offsets in [from, to), or nil.
func (l *Log) corruptionIn(from, to kafka.Offset) *Corruption {
	all := l.Corruptions()
	if i := slices.IndexFunc(all, func(c Corruption) bool { return max(from, c.From) < min(to, c.To) }); i >= 0 {
		return &all[i]
	}
	return nil
}

// RecordedAborts is like AbortedTransactions, for repairs. It uses the files of indexes that corruption prevents from being rebuilt. lost is true if the
// index of the segment that contains offset from is unusable.
func (l *Log) RecordedAborts(from, upTo kafka.Offset) (aborted []AbortedTransaction, lost bool, _ error) {
	if aborted, err := l.AbortedTransactions(from, upTo); errcode.CodeOf(err) != errcode.CorruptMessage {
		return aborted, false, err
	}
	all := *l.segments.Load()
	for i, s := range all[max(floor(all, from), 0):] {
		list, err := s.aborted.Unverified()
		if err != nil && !errors.Is(err, index.ErrCorrupt) {
			return nil, false, err
		}
		if i == 0 { // Without a checksum, an index that was deleted with its segment looks like an empty one.
			lost = err != nil || len(list) == 0 && s.size.Load() == 0 && s.aborted.Sum() == index.NoSum
		}
		aborted = append(aborted, list...)
	}
	return slices.DeleteFunc(aborted, func(a AbortedTransaction) bool { return a.Last < from || a.First >= upTo }), lost, nil
}
