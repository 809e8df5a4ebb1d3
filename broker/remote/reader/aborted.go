package reader

import (
	"cmp"
	"maps"
	"slices"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// abortSearch finds the aborted transactions that have records in a range of offsets. A transaction is indexed in the segment of its marker, which can be
// any later segment. Apache Kafka walks on until an index entry proves that no more can follow, which is the whole log if nothing was aborted later. This
// search follows only the producers whose transactions are open at the end of the range, and stops when all of those transactions have ended.
type abortSearch struct {
	end kafka.Offset
	// open holds the producers whose last transaction in the range is not known to have ended, with the offset of its first batch there.
	open map[kafka.ProducerID]kafka.Offset
	// evident lists the transactions whose records and abort marker are in the range. Their first offsets may be earlier than the range shows.
	evident []storage.AbortedTransaction
	// lastAbort is the offset of the last abort marker in the range, or NoOffset.
	lastAbort kafka.Offset
	found     []storage.AbortedTransaction
}

// aborted returns the aborted transactions for the verified batches of the range [from, end). checkLocal is true if the search reached the local log.
func (t *task) aborted(records []byte, from, end kafka.Offset) (found []storage.AbortedTransaction, checkLocal bool, err error) {
	search := abortSearch{end: end, open: map[kafka.ProducerID]kafka.Offset{}, lastAbort: kafka.NoOffset}
	for v, err := range batch.All(records) {
		if err != nil {
			return nil, false, err
		}
		search.addBatch(v)
	}
	for offset := from; len(search.open) > 0 || offset <= search.lastAbort; {
		if offset >= t.log.LocalStart() {
			return search.result(), true, nil
		}
		if offset, err = t.withExtent(offset, func(e core.Extent) error { return t.searchAborts(&search, e) }); err != nil {
			return nil, false, err
		}
	}
	return search.result(), false, nil
}

// result returns the aborted transactions in the order of their markers. The plugin's indexes have no checksum, so the verified batches override the
// index for every transaction whose marker is in the range.
func (a *abortSearch) result() []storage.AbortedTransaction {
	for _, x := range a.evident {
		if i, indexed := slices.BinarySearchFunc(a.found, x.Last, byMarker); !indexed {
			a.found = slices.Insert(a.found, i, x)
		} else if a.found[i].Producer != x.Producer || a.found[i].First > x.First {
			a.found[i] = x
		}
	}
	return a.found
}

func byMarker(x storage.AbortedTransaction, at kafka.Offset) int { return cmp.Compare(x.Last, at) }

func (a *abortSearch) addBatch(v batch.View) {
	if !v.Transactional() {
		return
	}
	id := v.ProducerID()
	first, open := a.open[id]
	if !v.Control() {
		if !open {
			a.open[id] = v.BaseOffset()
		}
		return
	}
	marker, ok, err := v.EndTxn()
	if !ok || err != nil {
		return
	}
	if delete(a.open, id); marker.Commit {
		return
	}
	if a.lastAbort = v.BaseOffset(); open {
		a.evident = append(a.evident, storage.AbortedTransaction{Producer: id, First: first, Last: a.lastAbort, LastStable: first})
	}
}

// searchAborts advances the search over one extent. It changes nothing if it fails, so that the search can continue in another copy.
func (t *task) searchAborts(a *abortSearch, e core.Extent) error {
	var list []storage.AbortedTransaction
	if !e.Segment.TxnIndexEmpty {
		s, err := t.open(e.Segment)
		if err != nil {
			return err
		}
		if list, err = getIndex[[]storage.AbortedTransaction](t, s, object.TransactionIndex, object.ProducerSnapshot); err != nil {
			return err
		}
	}
	open, found, until := maps.Clone(a.open), a.found, min(e.End, t.log.LocalStart())
	first, _ := slices.BinarySearchFunc(list, e.From, byMarker)
	for _, x := range list[first:] {
		if x.Last >= until || x.Last >= a.end && len(open) == 0 {
			break
		}
		if x.First < a.end {
			found = append(found, x)
		}
		if x.Last >= a.end {
			// A producer has one transaction at a time, so any later marker shows that its transaction in the range has ended.
			delete(open, x.Producer)
		}
		if x.EndsSearch(a.end) {
			clear(open)
		}
	}
	// The snapshot describes the end of the segment, so it applies only if the search has covered the segment up to there.
	if len(open) > 0 && until == e.Segment.Last+1 && until >= a.end {
		if err := t.dropEnded(open, e.Segment, a.end); err != nil {
			return err
		}
	}
	a.open, a.found = open, found
	return nil
}

// dropEnded removes the producers that, at the end of a segment, have no open transaction that began before an offset. The snapshot only shortens the
// search, so an unreadable snapshot is not an error.
func (t *task) dropEnded(open map[kafka.ProducerID]kafka.Offset, in core.Segment, before kafka.Offset) error {
	s, err := t.open(in)
	var state *snapshot
	if err == nil {
		state, err = getIndex[*snapshot](t, s, object.ProducerSnapshot)
	}
	if err != nil && !object.Unusable(err) {
		return err
	}
	if err == nil && state.open != nil {
		maps.DeleteFunc(open, func(id kafka.ProducerID, _ kafka.Offset) bool {
			first, ok := state.open[id]
			return !ok || first >= before
		})
	}
	return nil
}
