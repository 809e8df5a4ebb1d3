package storage

import (
	"math"
	"sync/atomic"

	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
)

// unknownLagMs is longer than any retention, and does not overflow in arithmetic.
const unknownLagMs = math.MaxInt64 / 4

// arrival tells when a segment's records reached the cluster. Retention counts from then if that is later than their timestamps. The manifest has both values
// once the segment is sealed or closed. After a crash before that, the file's modification time stands in, and the lag is unknown.
type arrival struct {
	// ms is a time by which all records had arrived. It is the time of the last append, unless that copied older records.
	ms atomic.Int64
	// lagMs is the longest time by which a batch arrived after its timestamp. It dates the batches at the start of a segment that is still growing.
	lagMs atomic.Int64
}

// noteArrival must precede the append's change of the segment's size. earliestMs is the lowest among the largest timestamps of the batches,
// and 0 if one has none.
func (s *segment) noteArrival(nowMs, earliestMs int64) {
	if s.size.Load() == 0 || nowMs > s.arrival.ms.Load() {
		s.arrival.ms.Store(nowMs)
	}
	if lag := nowMs - earliestMs; lag > s.arrival.lagMs.Load() {
		s.arrival.lagMs.Store(lag)
	}
}

// inheritArrival dates a segment that takes over the records of others.
func (s *segment) inheritArrival(group ...*segment) {
	var lagMs int64
	for _, old := range group {
		lagMs = max(lagMs, old.arrival.lagMs.Load())
	}
	s.arrival.ms.Store(group[len(group)-1].arrival.ms.Load())
	s.arrival.lagMs.Store(lagMs)
}

// firstUnexpired returns the first record that the time limit of a policy may retain. The result is exact enough only if it is below an offset.
func (l *Log) firstUnexpired(below kafka.Offset, policy deletion.Policy, nowMs int64) (TimestampOffset, error) {
	all := *l.segments.Load()
	var lagMs int64
	for _, s := range all[:floor(all, below-1)+1] {
		if !policy.TooOld(s.arrival.ms.Load(), nowMs) {
			lagMs = max(lagMs, s.arrival.lagMs.Load())
		}
	}
	return l.OffsetForTimestamp(max(max(nowMs-policy.Ms, 0)-lagMs, 0))
}

// misdated is a segment whose arrival is in the future. Either the clock was ahead at the arrival, which would hold up retention for as long, or it is behind
// now.
type misdated struct {
	segment  *segment
	ms, size int64
}

// arrivalToleranceMs covers the appends between the reading of the clock and a retention check.
const arrivalToleranceMs = 5000

func (l *Log) findMisdated(nowMs int64) (found []misdated) {
	for _, s := range *l.segments.Load() {
		if ms := s.arrival.ms.Load(); ms > nowMs+arrivalToleranceMs {
			found = append(found, misdated{s, ms, s.size.Load()})
		}
	}
	return found
}

// redate lowers the arrivals to the latest time that any clock has shown since they were found. It skips a segment that has received later records.
func (l *Log) redate(all []misdated, nowMs int64) {
	l.appending.Lock()
	defer l.appending.Unlock()
	for _, m := range all {
		if nowMs < m.ms && m.segment.size.Load() == m.size {
			m.segment.arrival.ms.Store(nowMs)
			l.derived.saved = nil
		}
	}
	l.RequestFlush()
}
