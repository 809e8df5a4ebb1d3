package storage

import (
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// startScanBytes is the size of one read in FollowsAnother.
const startScanBytes = 1 << 20

// NextStart returns the earliest position at which a transaction can start from now on.
func (p *Producers) NextStart() producer.Transaction {
	return producer.Transaction{Epoch: producer.NoEpoch, LeaderEpoch: p.log.epochs.Latest(), First: p.log.LogEnd()}
}

// FollowsAnother reports whether the log proves that a producer has written another transaction of the same epoch between start, which NextStart
// returned, and its open transaction. Records that cannot be read prove nothing, and neither does a position from the log of a deposed leader.
func (p *Producers) FollowsAnother(id kafka.ProducerID, start, open producer.Transaction) bool {
	if start.LeaderEpoch == kafka.NoEpoch || p.log.epochs.At(start.First) != start.LeaderEpoch {
		return false
	}
	var data []byte
	for next := start.First; next < open.First; {
		s, err := p.log.Read(next, startScanBytes, open.First, true)
		if err != nil || s.Len() == 0 {
			return false
		}
		data, err = s.AppendTo(data[:0])
		s.Release()
		if err != nil {
			return false
		}
		for v, err := range batch.All(data) {
			if err != nil || v.BaseOffset() >= open.First {
				return false
			}
			if v.ProducerID() == id && v.ProducerEpoch() == open.Epoch && v.Transactional() && !v.Control() {
				return true
			}
			next = v.EndOffset()
		}
	}
	return false
}
