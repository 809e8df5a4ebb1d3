package producer

import (
	"cmp"
	"encoding/binary"
	"slices"

	"kvorum/internal/invariant"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// Completed is a completed transaction. If it was aborted, it becomes an entry of the transaction index (CompletedTxn, AbortedTxn).
type Completed struct {
	Producer kafka.ProducerID
	// First is the offset of the transaction's first batch, and Last is the offset of its marker.
	First, Last kafka.Offset
	Aborted     bool
	// LastStable is the last stable offset after this transaction completes. It is the first offset of the oldest open transaction, or the offset after
	// the marker if none is open.
	LastStable kafka.Offset
}

// marker is a decoded transaction marker.
type marker struct {
	coordinatorEpoch int32
	abort            bool
	timestampMs      int64
}

// readMarker parses the first record of a control batch. ok is false for an empty batch, which compaction can leave behind. The key contains a
// version and a type, and the value contains a version and the coordinator epoch (EndTransactionMarker). Later versions may only append fields.
func readMarker(v batch.View) (m marker, ok bool, err error) {
	it := v.Records()
	if !it.Next() {
		return marker{}, false, it.Err()
	}
	r := it.Record()
	if len(r.Key) < 4 || len(r.Value) < 6 {
		return marker{}, false, errcode.New(errcode.CorruptMessage, "control record at offset %d is too short for a transaction marker",
			v.BaseOffset())
	}
	kind := int16(binary.BigEndian.Uint16(r.Key[2:]))
	if kind != 0 && kind != 1 {
		return marker{}, false, errcode.New(errcode.CorruptMessage, "control record at offset %d has type %d, which is not a transaction marker",
			v.BaseOffset(), kind)
	}
	m = marker{
		coordinatorEpoch: int32(binary.BigEndian.Uint32(r.Value[2:])),
		abort:            kind == 0,
		timestampMs:      v.BaseTimestamp() + r.TimestampDelta,
	}
	if v.LogAppendTime() {
		m.timestampMs = v.MaxTimestamp()
	}
	return m, true, nil
}

func (s *State) addMarker(v batch.View, transactionVersion int16) error {
	m, ok, err := readMarker(v)
	if err != nil || !ok {
		return err
	}
	u := s.update(v.ProducerID())
	if s.pending.origin != Replication {
		if err := u.checkMarker(m, v.ProducerEpoch(), transactionVersion); err != nil {
			return err
		}
		if err := s.checkEnds(u.ID, transactionVersion); err != nil {
			return err
		}
	}
	// A transaction without data does not affect the last stable offset, so it needs no index entry.
	if u.TransactionFirst != kafka.NoOffset {
		s.pending.completed = append(s.pending.completed, Completed{
			Producer: u.ID, First: u.TransactionFirst, Last: v.BaseOffset(), Aborted: m.abort})
	}
	u.setEpoch(v.ProducerEpoch())
	u.CoordinatorEpoch, u.TimestampMs, u.TransactionFirst = m.coordinatorEpoch, m.timestampMs, kafka.NoOffset
	return nil
}

// checkMarker rejects markers from fenced producers and fenced coordinators. From transaction version 2, every transaction has its own epoch
// (KIP-890), so a marker with the current epoch is also stale. The exceptions are a marker that is retried after its transaction has ended, and a
// marker with the maximum epoch.
func (u *update) checkMarker(m marker, epoch, transactionVersion int16) error {
	stale := epoch < u.Epoch && !planted.Is(planted.MarkerWithoutEpoch)
	if transactionVersion >= 2 && epoch == u.Epoch && !planted.Is(planted.DelayedEndTxn) {
		stale = (u.TransactionFirst != kafka.NoOffset || planted.Is(planted.RejectRepeatedMarkers)) && epoch != maxEpoch
	}
	if stale {
		return staleEpoch(u, epoch)
	}
	if u.CoordinatorEpoch > m.coordinatorEpoch && !planted.Is(planted.AnyCoordinatorEpoch) {
		return errcode.New(errcode.TransactionCoordinatorFenced,
			"marker for producer %d has stale coordinator epoch %d; the current coordinator epoch is %d", u.ID, m.coordinatorEpoch, u.CoordinatorEpoch)
	}
	return nil
}

const maxEpoch = 1<<15 - 1

// FirstUnstable returns the first offset of the oldest transaction that is open or whose marker is not yet below the high watermark. It returns false
// if there is none. The last stable offset is the minimum of this offset and the high watermark.
func (s *State) FirstUnstable() (kafka.Offset, bool) {
	switch {
	case len(s.open) == 0 && len(s.unreplicated) == 0:
		return kafka.NoOffset, false
	case len(s.open) == 0:
		return s.unreplicated[0].first, true
	case len(s.unreplicated) == 0:
		return s.open[0].first, true
	}
	return min(s.open[0].first, s.unreplicated[0].first), true
}

// HighWatermark marks the transactions whose markers are below hw as stable.
func (s *State) HighWatermark(hw kafka.Offset) {
	if len(s.unreplicated) > 0 {
		s.unreplicated = slices.DeleteFunc(s.unreplicated, func(t transaction) bool { return t.last < hw })
	}
}

// LogStart updates the state for a new log start offset (onLogStartOffsetIncremented).
func (s *State) LogStart(start kafka.Offset) {
	s.HighWatermark(start)
	s.end = max(s.end, start)
}

func (s *State) start(t transaction) { s.open = insert(s.open, t) }

func (s *State) complete(c *Completed) {
	i, found := search(s.open, c.First)
	if !found {
		invariant.Broken("transaction of producer %d from offset %d was completed at offset %d but is not open", c.Producer, c.First, c.Last)
	}
	t := s.open[i]
	t.last = c.Last
	s.open = slices.Delete(s.open, i, i+1)
	c.LastStable = c.Last + 1
	// The next open transaction may belong to the same producer if a follower appends both in one call.
	for _, other := range s.open {
		if other.producer != c.Producer || !planted.Is(planted.ForgetNextOfProducer) {
			c.LastStable = other.first
			break
		}
	}
	s.unreplicated = insert(s.unreplicated, t)
}

// insert inserts t in order of first offset, which is almost always at the end.
func insert(list []transaction, t transaction) []transaction {
	i, found := search(list, t.first)
	if found {
		list[i] = t
		return list
	}
	return slices.Insert(list, i, t)
}

func search(list []transaction, first kafka.Offset) (int, bool) {
	return slices.BinarySearchFunc(list, first, func(t transaction, o kafka.Offset) int { return cmp.Compare(t.first, o) })
}
