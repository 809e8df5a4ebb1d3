package repair

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/deletion"
	"kvorum/broker/repair/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/protocol/fetch"
	"kvorum/protocol/owntag"
)

// Source is another replica of a partition, or the bucket.
type Source struct {
	// Name is the source's name in messages, such as "broker 2".
	Name   string
	InSync bool
	// Read returns about maxBytes of batches from an offset on, but at least one batch. They are valid until the next call.
	Read func(ctx context.Context, from kafka.Offset, maxBytes int) (Reply, error)
	// Snapshot is like storage.RemoteRecords.Snapshot. It is nil unless the source is the bucket.
	Snapshot func(ctx context.Context, until kafka.Offset) ([]byte, kafka.Offset, error)
}

// Reply is the result of reading from a Source.
type Reply struct {
	// Answer and Next apply if there are no records. They have the same meaning as in core.Offer. Records are committed unless Answer is Uncommitted.
	Answer     core.Answer
	Next       kafka.Offset
	Records    []byte
	Compaction core.Compaction
	// Aborted lists the aborted transactions among the records, without their LastStable. It may be incomplete if AbortsUnknown is true.
	Aborted       []storage.AbortedTransaction
	AbortsUnknown bool
	// LastStable is an offset below which the source knows the outcome of every transaction.
	LastStable kafka.Offset
	Condition  core.Condition
}

// outcomeOf returns what the source knows about the transaction of a batch.
func (r *Reply) outcomeOf(v batch.View) core.Outcome {
	switch {
	case !v.Transactional() || v.Control():
		return core.Committed
	case slices.ContainsFunc(r.Aborted, func(t storage.AbortedTransaction) bool {
		return t.Producer == v.ProducerID() && t.First <= v.BaseOffset() && v.BaseOffset() <= t.Last
	}):
		return core.Aborted
	case r.AbortsUnknown || v.BaseOffset() >= r.LastStable:
		return core.Undecided
	}
	return core.Committed
}

// statusEntry is the producer ID of an entry in the encoded list of aborted transactions that holds LastStable and Condition instead. No transaction has
// that ID, so release 0.10.0 ignores the entry.
const statusEntry = -1

// NewRangeRead returns the request for a range read. The receiver first verifies the range, even if it is not committed.
func NewRangeRead(topic kafka.TopicID, tp kafka.TopicPartition, from kafka.Offset, maxBytes int) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxBytes = -1, int32(maxBytes)
	p := fetch.Add(req, fetch.Key{TopicPartition: tp, TopicID: topic})
	p.FetchOffset, p.PartitionMaxBytes = int64(from), int32(maxBytes)
	p.UnknownTags.Set(owntag.RangeRead, nil)
	return req
}

// IsRangeRead reports whether NewRangeRead has built a request.
func IsRangeRead(req *kmsg.FetchRequest) bool {
	if len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 || req.Topics[0].Partitions[0].UnknownTags.Len() == 0 {
		return false
	}
	_, tagged := protocol.Tagged(&req.Topics[0].Partitions[0].UnknownTags, owntag.RangeRead)
	return tagged
}

// Encode stores the reply in the response to a range read.
func (r Reply) Encode(p *kmsg.FetchResponseTopicPartition) {
	value := kbin.AppendBool(nil, r.AbortsUnknown)
	fields := []int64{int64(r.Answer), int64(r.Next), int64(r.Compaction.Cleaned), int64(r.Compaction.Purged)}
	basis := r.Compaction.Basis
	fields = append(fields, int64(basis.End), int64(basis.Epoch), int64(basis.LossEnd), int64(basis.LossID))
	fields = append(fields, statusEntry, int64(r.LastStable), int64(r.Condition))
	for _, a := range r.Aborted {
		fields = append(fields, int64(a.Producer), int64(a.First), int64(a.Last))
	}
	for _, field := range fields {
		value = kbin.AppendVarlong(value, field)
	}
	p.RecordBatches = r.Records
	p.UnknownTags.Set(owntag.RangeRead, value)
}

// ReplyIn returns the reply in the response to a range read from an offset.
func ReplyIn(p *kmsg.FetchResponseTopicPartition, from kafka.Offset) (Reply, error) {
	value, tagged := protocol.Tagged(&p.UnknownTags, owntag.RangeRead)
	switch code := errcode.Code(p.ErrorCode); {
	case code == errcode.CorruptMessage:
		return Reply{Answer: core.Lacks, Next: from + 1}, nil
	case code == errcode.OffsetOutOfRange:
		return Reply{Answer: core.Lacks}, nil
	case code != errcode.None || !tagged:
		return Reply{Records: p.RecordBatches}, code.Err()
	}
	in := kbin.Reader{Src: value}
	offset := func() kafka.Offset { return kafka.Offset(in.Varlong()) }
	r := Reply{AbortsUnknown: in.Bool(), Answer: core.Answer(in.Varlong()), Next: offset(), Records: p.RecordBatches}
	r.Compaction = core.Compaction{Known: true, Cleaned: offset(), Purged: offset()}
	r.Compaction.Basis = deletion.Compaction{End: offset(), Epoch: kafka.LeaderEpoch(in.Varlong()), LossEnd: offset(), LossID: uint32(in.Varlong())}
	for in.Ok() && len(in.Src) > 0 {
		if id := kafka.ProducerID(in.Varlong()); id == statusEntry {
			r.LastStable, r.Condition = offset(), core.Condition(in.Varlong())
		} else {
			r.Aborted = append(r.Aborted, storage.AbortedTransaction{Producer: id, First: offset(), Last: offset()})
		}
	}
	if !in.Ok() || r.Answer > core.Uncommitted || r.Condition > core.Stuck {
		return Reply{}, errors.New("malformed response to a range read")
	}
	return r, nil
}
