package storage

import (
	"slices"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
)

// InheritProducers takes over the verification guards of the log that l replaces. Verification requests may be in flight for batches that will be appended
// with those guards. It also takes over the copied end and the effect of ConfirmTopic, so that retention continues.
func (l *Log) InheritProducers(old *Log) {
	if old.topicConfirmed.Load() {
		l.ConfirmTopic()
	}
	if copied := kafka.Offset(old.copied.Load()); copied > 0 {
		l.SetCopiedEnd(copied, old.EpochAt(copied-1))
	}
	// The copy lacks batches that were compacted or deleted. A batch that old has in another leader epoch has diverged, whatever its sequence number.
	history := slices.DeleteFunc(old.Producers(), func(e producer.Entry) bool {
		last, _ := e.Last()
		own, other := l.EpochAt(last.LastOffset), old.EpochAt(last.LastOffset)
		return own != other && own != kafka.NoEpoch && other != kafka.NoEpoch
	})
	old.producing.Lock()
	defer old.producing.Unlock()
	l.producing.Lock()
	defer l.producing.Unlock()
	l.producers.Inherit(old.producers)
	l.producers.RestoreBatches(history)
}

// Producers returns the state of the partition's producers, for DescribeProducers.
func (l *Log) Producers() []producer.Entry {
	l.producing.Lock()
	defer l.producing.Unlock()
	return l.producers.Entries()
}

// OpenTransactions returns the producers that have an open transaction, oldest first.
func (l *Log) OpenTransactions() []producer.Entry {
	l.producing.Lock()
	defer l.producing.Unlock()
	return l.producers.Open()
}

// ExpireProducers removes the producers that have been idle for producer.id.expiration.ms, and returns their number.
func (l *Log) ExpireProducers(nowMs int64) int {
	l.producing.Lock()
	defer l.producing.Unlock()
	return l.producers.Expire(nowMs)
}

// SetProducerExpiration changes producer.id.expiration.ms.
func (l *Log) SetProducerExpiration(ms int64) {
	l.producing.Lock()
	defer l.producing.Unlock()
	l.producers.SetExpiration(ms)
}
