package batch

import (
	"fmt"

	"kvorum/internal/kafka"
)

// MetadataIter iterates over the records of a metadata log or snapshot batch. It enforces the rules of Apache Kafka's RecordsIterator: no timestamp
// deltas, no headers, a value but no key in data records, and both in control records. As in Apache Kafka, a record's offset is the base offset plus
// the record's index, regardless of its offset delta.
type MetadataIter struct {
	it    RecordIter
	index int32
	err   error
}

// MetadataRecords returns an iterator over a metadata log batch. In addition to Apache Kafka's rules, the batch must not exceed MaxMetadataSize and
// must have one record per offset. A gap would give later records offsets that other nodes do not agree on.
func (v View) MetadataRecords() MetadataIter {
	m := MetadataIter{it: v.Records(), index: -1}
	switch {
	case v.Size() > MaxMetadataSize:
		m.fail("size %d exceeds the metadata batch limit of %d bytes", v.Size(), MaxMetadataSize)
	case int64(v.Count()) != int64(v.lastOffsetDelta())+1:
		m.fail("%d records for a range of %d offsets", v.Count(), int64(v.lastOffsetDelta())+1)
	}
	return m
}

// Next advances to the next record. It returns false after the last record or on an error.
func (m *MetadataIter) Next() bool {
	if m.err != nil || !m.it.Next() {
		return false
	}
	m.index++
	r := &m.it.rec
	control := m.it.view.Control()
	switch {
	case r.TimestampDelta != 0:
		return m.fail("timestamp delta is %d, expected 0", r.TimestampDelta)
	case r.HeaderCount != 0:
		return m.fail("record has %d headers, expected none", r.HeaderCount)
	case !control && r.Key != nil:
		return m.fail("data record has a key")
	case control && len(r.Key) == 0:
		return m.fail("control record has no key")
	case len(r.Value) == 0:
		return m.fail("record has no value")
	}
	return true
}

// Key returns the key of the current control record, or nil in a data batch.
func (m *MetadataIter) Key() []byte { return m.it.rec.Key }

// Value returns the value of the current record. It aliases the batch.
func (m *MetadataIter) Value() []byte { return m.it.rec.Value }

// Offset returns the offset of the current record.
func (m *MetadataIter) Offset() kafka.Offset {
	return m.it.view.BaseOffset() + kafka.Offset(m.index)
}

// Err returns the error that stopped the iteration, or nil.
func (m *MetadataIter) Err() error {
	if m.err != nil {
		return m.err
	}
	return m.it.Err()
}

func (m *MetadataIter) fail(format string, args ...any) bool {
	m.err = fmt.Errorf("read metadata record at offset %d: %w: %s",
		m.it.view.BaseOffset()+kafka.Offset(max(m.index, 0)), ErrCorrupt, fmt.Sprintf(format, args...))
	return false
}
