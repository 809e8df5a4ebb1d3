package removals

import (
	"cmp"
	"fmt"
	"slices"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Replica is a log that a broker serves.
type Replica struct {
	Broker kafka.BrokerID
	Log    *storage.Log
	// LacksBelow is the offset below which a fault has taken records from this replica alone, or below which the replica has not received them yet.
	LacksBelow kafka.Offset
}

// String describes the replica for failure reports.
func (r Replica) String() string {
	return fmt.Sprintf("%s on broker %d (offsets %d to %d, high watermark %d)", r.Log.Partition(), r.Broker, r.Log.LogStart(), r.Log.LogEnd(),
		r.Log.HighWatermark())
}

// Check reads a replica up to its high watermark, as a read_committed consumer would, and compares the result with the history.
func (l *Ledger) Check(r Replica) {
	p, upTo, stable := l.partitions[r.Log.Partition()], r.Log.HighWatermark(), r.Log.LastStable()
	if int(upTo) > len(p.records) {
		l.Failf("ConsistentRead", "%v exposes records after the committed offset %d", r, len(p.records))
	}
	p.cover(l.Now)
	next := kafka.Offset(0)
	skipTo := func(to kafka.Offset) {
		for ; next < to; next++ {
			if want := p.records[next]; !want.covered && next >= r.LacksBelow {
				l.Failf("OnlyCoveredRecordsAreRemoved", "%v lacks offset %d, which no config or request has covered: %+v, now %d, current config %+v",
					r, next, want, l.Now, p.config)
			}
		}
	}
	last := map[string]kafka.Offset{}
	l.read(r, upTo, func(at kafka.Offset, v batch.View, got batch.Record, hidden bool) {
		skipTo(at)
		next++
		switch want := p.records[at]; {
		case want.key != string(got.Key) || want.id != idOf(v, got):
			l.Failf("ConsistentRead", "%v has another record at offset %d than the committed %+v", r, at, want)
		case want.marker:
		case at < stable && hidden != want.aborted:
			l.Failf("AbortedRecordsStayHidden", "%v returns offset %d with hidden=%t, but the record is %+v", r, at, hidden, want)
		case !want.aborted:
			last[want.key] = at
		}
	})
	skipTo(upTo)
	l.checkKeys(r, last, upTo)
}

// checkKeys checks the last record of each key that a replica has. A replica that is catching up may show an old value until it has passed the latest one.
func (l *Ledger) checkKeys(r Replica, last map[string]kafka.Offset, upTo kafka.Offset) {
	p, stale := l.partitions[r.Log.Partition()], upTo
	for key, at := range last {
		if latest := p.latest[key]; at < latest && latest < upTo && !p.records[at].tombstone {
			stale = min(stale, at)
		}
	}
	if stale < upTo {
		key := p.records[stale].key
		l.Failf("DeletedKeysStayDeleted", "%v ends key %s with offset %d, but lacks the later %+v at offset %d", r, key, stale, p.records[p.latest[key]],
			p.latest[key])
	}
}

// read calls each for the records of a replica below an offset. hidden is true if a read_committed consumer discards the record.
func (l *Ledger) read(r Replica, upTo kafka.Offset, each func(at kafka.Offset, v batch.View, got batch.Record, hidden bool)) {
	for from := r.Log.LogStart(); from < upTo; {
		data, aborted := l.fetch(r, from, upTo)
		if len(data) == 0 {
			return
		}
		skipped := map[kafka.ProducerID]bool{}
		for v, err := range batch.All(data) {
			if err != nil || v.EndOffset() <= from {
				l.Failf("ConsistentRead", "%v returns a corrupt or earlier batch at offset %d: %v", r, from, err)
			}
			for ; len(aborted) > 0 && aborted[0].First < v.EndOffset(); aborted = aborted[1:] {
				skipped[aborted[0].Producer] = true
			}
			if m, ok, _ := v.EndTxn(); ok && !m.Commit {
				delete(skipped, v.ProducerID())
			}
			for it := v.Records(); it.Next(); {
				if at := it.Offset(); from <= at && at < upTo {
					each(at, v, it.Record(), v.Transactional() && skipped[v.ProducerID()])
				}
			}
			from = v.EndOffset()
		}
	}
}

// fetch returns the next batches of a replica, and the aborted transactions among them in the order of their first offsets.
func (l *Ledger) fetch(r Replica, from, upTo kafka.Offset) (data []byte, aborted []storage.AbortedTransaction) {
	s, aborted, err := r.Log.ReadCommitted(from, 1<<20, upTo, true)
	if err == nil && s.Len() > 0 {
		defer s.Release()
		data, err = s.AppendTo(nil)
	}
	if err != nil {
		l.Failf("ConsistentRead", "failed to read %v at offset %d: %v", r, from, err)
	}
	return data, slices.SortedFunc(slices.Values(aborted), func(a, b storage.AbortedTransaction) int { return cmp.Compare(a.First, b.First) })
}
