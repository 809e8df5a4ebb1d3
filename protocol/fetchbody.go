package protocol

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AppendFetch appends a Fetch response to body, encoded at resp's version (4 to 18). records holds one source per partition of resp, in order. If a
// source is nil, the partition's RecordBatches field is sent instead. As in Apache Kafka, missing records are encoded as empty, never as null.
// The unknown tags of topics are not sent.
//
// The encoding is the same as kmsg's but cheaper: kmsg copies every record and compares each partition by reflection, which takes 2 µs and 6
// allocations per partition.
func AppendFetch(body *Body, resp *kmsg.FetchResponse, records []Source) {
	body.Bytes = slices.Grow(body.Bytes, fetchSize(resp))
	e := fetchEncoder{body: body, version: resp.Version, flexible: resp.Version >= 12, records: records}
	e.i32(resp.ThrottleMillis)
	if e.version >= 7 {
		e.i16(resp.ErrorCode)
		e.i32(resp.SessionID)
	}
	e.count(len(resp.Topics))
	for i := range resp.Topics {
		e.topic(&resp.Topics[i])
	}
	if len(e.records) > 0 {
		panic(fmt.Sprintf("protocol: %d more sources than partitions in a Fetch response", len(e.records)))
	}
	if e.flexible {
		e.uvarint(min(len(resp.Brokers), 1) + resp.UnknownTags.Len()) // number of tagged fields
		e.nodes(resp.Brokers)
		body.Bytes = resp.UnknownTags.AppendEach(body.Bytes)
	}
}

// fetchSize estimates the size of a response without its records, so that the buffer is allocated only once.
func fetchSize(resp *kmsg.FetchResponse) int {
	size := 32
	for i := range resp.Topics {
		size += 32 + len(resp.Topics[i].Topic) + 64*len(resp.Topics[i].Partitions)
	}
	return size
}

// fetchEncoder writes one response.
type fetchEncoder struct {
	body     *Body
	version  int16
	flexible bool
	records  []Source // sources of the remaining partitions
}

func (e *fetchEncoder) i16(x int16) {
	e.body.Bytes = binary.BigEndian.AppendUint16(e.body.Bytes, uint16(x))
}
func (e *fetchEncoder) i32(x int32) {
	e.body.Bytes = binary.BigEndian.AppendUint32(e.body.Bytes, uint32(x))
}
func (e *fetchEncoder) i64(x int64) {
	e.body.Bytes = binary.BigEndian.AppendUint64(e.body.Bytes, uint64(x))
}
func (e *fetchEncoder) uvarint(x int) {
	e.body.Bytes = binary.AppendUvarint(e.body.Bytes, uint64(x))
}

// count writes the length of an array or a bytes field. -1 means null.
func (e *fetchEncoder) count(n int) {
	if e.flexible {
		e.uvarint(n + 1)
		return
	}
	e.i32(int32(n))
}

func (e *fetchEncoder) text(s string) {
	if e.flexible {
		e.uvarint(len(s) + 1)
	} else {
		e.i16(int16(len(s)))
	}
	e.body.Bytes = append(e.body.Bytes, s...)
}

func (e *fetchEncoder) topic(t *kmsg.FetchResponseTopic) {
	if e.version >= 13 {
		e.body.Bytes = append(e.body.Bytes, t.TopicID[:]...)
	} else {
		e.text(t.Topic)
	}
	e.count(len(t.Partitions))
	for i := range t.Partitions {
		e.partition(&t.Partitions[i])
	}
	if e.flexible {
		e.uvarint(0)
	}
}

func (e *fetchEncoder) partition(p *kmsg.FetchResponseTopicPartition) {
	e.i32(p.Partition)
	e.i16(p.ErrorCode)
	e.i64(p.HighWatermark)
	e.i64(p.LastStableOffset)
	if e.version >= 5 {
		e.i64(p.LogStartOffset)
	}
	if p.AbortedTransactions == nil {
		e.count(-1)
	} else {
		e.count(len(p.AbortedTransactions))
	}
	for i := range p.AbortedTransactions {
		e.i64(p.AbortedTransactions[i].ProducerID)
		e.i64(p.AbortedTransactions[i].FirstOffset)
		if e.flexible {
			e.uvarint(0)
		}
	}
	if e.version >= 11 {
		e.i32(p.PreferredReadReplica)
	}
	e.batches(p.RecordBatches)
	if e.flexible {
		e.tags(p)
	}
}

// batches writes a partition's records from its source, or from memory if the source is nil.
func (e *fetchEncoder) batches(memory []byte) {
	var source Source
	if len(e.records) > 0 {
		source, e.records = e.records[0], e.records[1:]
	}
	if source == nil {
		e.count(len(memory))
		e.body.Bytes = append(e.body.Bytes, memory...)
		return
	}
	n := source.Len()
	e.count(n)
	if n > 0 {
		e.body.insert(source)
	}
}

// tags writes the partition's tagged fields that differ from their defaults. Each consists of the tag, the size of the struct, the struct's two
// fields and its empty tag section.
func (e *fetchEncoder) tags(p *kmsg.FetchResponseTopicPartition) {
	d, l, s := &p.DivergingEpoch, &p.CurrentLeader, &p.SnapshotID
	diverging := d.Epoch != -1 || d.EndOffset != -1
	leader := l.LeaderID != -1 || l.LeaderEpoch != -1
	snapshot := s.EndOffset != -1 || s.Epoch != -1
	e.uvarint(bit(diverging) + bit(leader) + bit(snapshot) + p.UnknownTags.Len())
	if diverging {
		e.body.Bytes = append(e.body.Bytes, 0, 4+8+1)
		e.i32(d.Epoch)
		e.i64(d.EndOffset)
		e.uvarint(0)
	}
	if leader {
		e.body.Bytes = append(e.body.Bytes, 1, 4+4+1)
		e.i32(l.LeaderID)
		e.i32(l.LeaderEpoch)
		e.uvarint(0)
	}
	if snapshot {
		e.body.Bytes = append(e.body.Bytes, 2, 8+4+1)
		e.i64(s.EndOffset)
		e.i32(s.Epoch)
		e.uvarint(0)
	}
	if p.UnknownTags.Len() > 0 {
		e.body.Bytes = p.UnknownTags.AppendEach(e.body.Bytes)
	}
}

func bit(set bool) int {
	if set {
		return 1
	}
	return 0
}

// nodes writes the tagged field with the endpoints of the leaders, if there are any. The field is defined for version 16 and later, but as a tagged field
// it may be sent from version 12.
func (e *fetchEncoder) nodes(nodes []kmsg.FetchResponseBroker) {
	if len(nodes) == 0 {
		return
	}
	inner := fetchEncoder{body: &Body{}, flexible: true}
	inner.count(len(nodes))
	for i := range nodes {
		n := &nodes[i]
		inner.i32(n.NodeID)
		inner.text(n.Host)
		inner.i32(n.Port)
		if n.Rack == nil {
			inner.uvarint(0)
		} else {
			inner.text(*n.Rack)
		}
		inner.uvarint(0)
	}
	e.uvarint(0) // tag
	e.uvarint(len(inner.body.Bytes))
	e.body.Bytes = append(e.body.Bytes, inner.body.Bytes...)
}
