package batch

import (
	"encoding/binary"
	"fmt"

	"kvorum/internal/kafka"
)

// Control record types (ControlRecordType). The type is the second int16 of the key, after the version.
const (
	controlAbort  = 0
	controlCommit = 1
)

// EndTxn is the marker that ends a producer's transaction in one partition (EndTransactionMarker). It is stored as a control batch with one record.
// The key holds version 0 and type 0 (abort) or 1 (commit). The value holds version 0 and the epoch of the transaction coordinator that wrote the
// marker.
type EndTxn struct {
	ProducerID       kafka.ProducerID
	ProducerEpoch    int16
	Commit           bool
	CoordinatorEpoch int32
}

// AppendEndTxn appends a marker batch to dst, encoded as by Apache Kafka's MemoryRecords.withEndTransactionMarker.
func AppendEndTxn(dst []byte, base kafka.Offset, epoch kafka.LeaderEpoch, timestampMs int64, m EndTxn) []byte {
	kind := byte(controlAbort)
	if m.Commit {
		kind = controlCommit
	}
	value := binary.BigEndian.AppendUint32([]byte{0, 0}, uint32(m.CoordinatorEpoch))
	b := NewBuilder(Compression{})
	b.SetProducer(m.ProducerID, m.ProducerEpoch, -1, true)
	b.SetControl()
	b.Add(timestampMs, []byte{0, 0, 0, kind}, value)
	return b.AppendTo(dst, base, epoch)
}

// EndTxn parses v as a transaction marker. ok is false if v is not a control batch or holds another type of control record, such as a leader change
// or a type from a later Kafka version. It returns an error if the record is malformed, and allocates only in that case.
func (v View) EndTxn() (m EndTxn, ok bool, err error) {
	if !v.Control() {
		return EndTxn{}, false, nil
	}
	it := v.Records()
	if !it.Next() {
		if it.Err() == nil {
			return EndTxn{}, false, nil // compaction can leave empty batches
		}
		return EndTxn{}, false, it.Err()
	}
	key, value := it.rec.Key, it.rec.Value
	if len(key) < 4 || int16(binary.BigEndian.Uint16(key)) < 0 {
		return EndTxn{}, false, fmt.Errorf("read control record at offset %d: %w: key %x", it.Offset(), ErrCorrupt, key)
	}
	kind := binary.BigEndian.Uint16(key[2:])
	if kind != controlAbort && kind != controlCommit {
		return EndTxn{}, false, nil
	}
	if len(value) < 6 || int16(binary.BigEndian.Uint16(value)) < 0 {
		return EndTxn{}, false, fmt.Errorf("read transaction marker at offset %d: %w: value %x", it.Offset(), ErrCorrupt, value)
	}
	return EndTxn{
		ProducerID: v.ProducerID(), ProducerEpoch: v.ProducerEpoch(),
		Commit: kind == controlCommit, CoordinatorEpoch: int32(binary.BigEndian.Uint32(value[2:])),
	}, true, nil
}
