package core

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/batch"
)

// keyTransaction is the only key type in __transaction_state. It is stored in the first two bytes of a key.
const keyTransaction = 0

// maxValueVersion is the latest record value version. Version 0 lacks the fields added by KIP-890, which loses nothing as long as no client uses that
// protocol.
const maxValueVersion = 1

func key(id string) []byte {
	k := kmsg.TxnMetadataKey{Version: keyTransaction, TransactionalID: id}
	return k.AppendTo(make([]byte, 0, 4+len(id)))
}

// NoopRecord returns a no-op record: a tombstone for a transactional ID that cannot exist. Apache Kafka's coordinators also ignore it. A coordinator
// writes it to confirm its leadership.
func NoopRecord() logcore.Record { return logcore.Record{Key: key("")} }

// batchOverhead is an upper bound for the bytes that a batch of one record has in addition to the key and value.
const batchOverhead = batch.HeaderSize + 32

// record encodes the entry for the given level of transaction.version. A transaction whose record is too large could never complete, so record omits
// the starts and then the oldest outcomes until the record fits in a batch of maxBatch bytes. They matter only after a log has lost records.
func (e *entry) record(level int16, maxBatch int) logcore.Record {
	r, stored := logcore.Record{Key: key(e.id), Value: e.value(level)}, *e
	for batchOverhead+len(r.Key)+len(r.Value) > maxBatch {
		switch {
		case len(stored.starts) > 0:
			stored.starts = nil
		case len(stored.history) > 0:
			stored.history = stored.history[:len(stored.history)/2]
		default:
			return r
		}
		r.Value = stored.value(level)
	}
	return r
}

// value encodes the entry as Apache Kafka 4.3 does (TransactionLog.valueToBytes). Version 0 omits the history and the starts.
func (e *entry) value(level int16) []byte {
	v := kmsg.NewTxnMetadataValue()
	if level >= 1 || e.version > 0 || e.next != noProducer {
		v.Version = maxValueVersion
	}
	v.ProducerID, v.ProducerEpoch = int64(e.current.ID), e.current.Epoch
	v.PreviousProducerID, v.NextProducerID, v.ClientTransactionVersion = int64(e.previous), int64(e.next), e.version
	v.TimeoutMillis, v.State, v.LastUpdateTimestamp, v.StartTimestamp = e.timeoutMs, e.state, e.updateMs, e.startMs
	if e.state != kmsg.TransactionStateEmpty {
		v.Topics = []kmsg.TxnMetadataValueTopic{} // not null
	}
	for topic, partitions := range kafka.ByTopic(e.partitions) {
		v.Topics = append(v.Topics, kmsg.TxnMetadataValueTopic{Topic: topic, Partitions: partitions})
	}
	e.history.store(&v.UnknownTags)
	SetStarts(&v.UnknownTags, e.starts)
	return v.AppendTo(nil)
}

// parse decodes a value. An unknown newer version is an error, because skipping the record would leave an older state that could turn a commit into
// an abort.
func parse(id string, value []byte) (*entry, error) {
	v := kmsg.NewTxnMetadataValue()
	if err := protocol.StoredTransaction.Read(value, maxValueVersion, &v); err != nil {
		return nil, err
	}
	if v.State < kmsg.TransactionStateEmpty || v.State > kmsg.TransactionStateCompleteAbort {
		return nil, fmt.Errorf("invalid stored transaction state %d", v.State)
	}
	e := &entry{
		id: id, current: Producer{kafka.ProducerID(v.ProducerID), v.ProducerEpoch}, last: noEpoch,
		previous: kafka.ProducerID(v.PreviousProducerID), next: kafka.ProducerID(v.NextProducerID),
		timeoutMs: v.TimeoutMillis, state: v.State, startMs: v.StartTimestamp, updateMs: v.LastUpdateTimestamp, version: v.ClientTransactionVersion,
	}
	for _, t := range v.Topics {
		for _, p := range t.Partitions {
			e.partitions = append(e.partitions, kafka.TopicPartition{Topic: t.Topic, Partition: kafka.PartitionID(p)})
		}
	}
	e.partitions = ordered(e.partitions)
	var err error
	if e.history, err = loadHistory(&v.UnknownTags); err != nil {
		return nil, err
	}
	if e.starts, err = ReadStarts(&v.UnknownTags); err != nil {
		return nil, err
	}
	return e, nil
}
