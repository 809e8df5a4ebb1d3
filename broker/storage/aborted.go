package storage

import (
	"errors"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// AbortedTransaction describes a transaction whose records read_committed consumers must skip.
type AbortedTransaction = index.AbortedTransaction

// AbortedTransactions returns the aborted transactions that have records in the offset range [from, upTo).
func (l *Log) AbortedTransactions(from, upTo kafka.Offset) ([]AbortedTransaction, error) {
	for {
		if err := l.check(); err != nil {
			return nil, err
		}
		found, err := abortedIn(*l.segments.Load(), from, upTo)
		if errors.Is(err, filecache.ErrGone) {
			continue // A segment was replaced or deleted, so retry.
		}
		if errors.Is(err, index.ErrCorruptTxn) {
			if err = l.derived.repairAborted(from); err == nil {
				continue
			}
		}
		if err != nil {
			return nil, l.readFailed(err, from)
		}
		return found, nil
	}
}

// abortedIn searches the transaction indexes of the given segments. It returns filecache.ErrGone if a segment was removed from the log before its index was
// loaded.
func abortedIn(all []*segment, from, upTo kafka.Offset) ([]AbortedTransaction, error) {
	var found []AbortedTransaction
	for _, s := range all[max(floor(all, from), 0):] {
		list, err := s.aborted.All()
		if err != nil {
			return nil, err
		}
		for _, a := range list {
			if a.Last >= from && a.First < upTo {
				found = append(found, a)
			}
			if a.EndsSearch(upTo) {
				return found, nil
			}
		}
	}
	return found, nil
}

// aborted returns the aborted transactions that have records in the Slice, which was read from the given segments for the range [from, upTo). That
// range almost never has any, in which case aborted avoids computing the end offset of the Slice.
func (s Slice) aborted(all []*segment, from, upTo kafka.Offset) ([]AbortedTransaction, error) {
	found, err := abortedIn(all, from, upTo)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	next, err := s.Next()
	if batchscan.IsCorrupt(err) {
		return found, nil // Reporting too many transactions is harmless.
	}
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(found, func(a AbortedTransaction) bool { return a.First >= next }), nil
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
