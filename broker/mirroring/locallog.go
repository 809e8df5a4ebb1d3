package mirroring

import (
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/mirror"
)

// LocalLog implements core.Log with a partition's log.
type LocalLog struct{ *storage.Log }

// Batch implements core.Log.
func (l LocalLog) Batch(from kafka.Offset) (batch.View, error) {
	slice, err := l.Read(from, 1, l.LogEnd(), true)
	if err != nil || slice.Len() == 0 {
		return nil, err
	}
	defer slice.Release()
	data, err := slice.AppendTo(nil)
	if err != nil {
		return nil, err
	}
	v, _, err := batch.Next(data)
	return v, err
}

// AbortedFrom implements core.Log.
func (l LocalLog) AbortedFrom(from kafka.Offset) ([]mirror.Transaction, error) {
	aborted, err := l.AbortedTransactions(from, l.LogEnd())
	var all []mirror.Transaction
	for _, a := range aborted {
		all = append(all, mirror.Transaction{ProducerID: a.Producer, FirstOffset: a.First})
	}
	return all, err
}

// OpenTransactions implements core.Log.
func (l LocalLog) OpenTransactions() []producer.Entry { return l.Producers().Open() }
