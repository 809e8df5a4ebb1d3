package core

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/owntag"
)

// SetReports adds reports to the tagged fields of a request or response. An empty list also sets the field.
func SetReports(tags *kmsg.Tags, reports []Report) {
	tags.Set(owntag.TxnReports, encodeReports(reports))
}

// SetStarts adds starts to the tagged fields of a request or record value, unless there are none.
func SetStarts(tags *kmsg.Tags, starts Starts) {
	if len(starts) > 0 {
		tags.Set(owntag.TxnStarts, encodeReports(starts.sorted()))
	}
}

func encodeReports(reports []Report) (b []byte) {
	for _, r := range reports {
		b = kbin.AppendCompactString(b, r.Topic)
		b = kbin.AppendUuid(b, r.TopicID)
		b = kbin.AppendInt32(b, int32(r.Partition))
		b = kbin.AppendInt16(b, r.Epoch)
		b = kbin.AppendInt32(b, int32(r.LeaderEpoch))
		b = kbin.AppendInt64(b, int64(r.First))
		b = kbin.AppendInt64(b, int64(r.Guard))
		b = kbin.AppendInt8(b, int8(r.Outcome))
	}
	return b
}

// ReadReports returns the reports in the tagged fields of a request or response. The map is nil if the sender has not set the field.
func ReadReports(tags *kmsg.Tags) (map[kafka.TopicPartition]Report, error) {
	return readReports(tags, owntag.TxnReports)
}

// ReadStarts returns the starts in the tagged fields of a request or record value.
func ReadStarts(tags *kmsg.Tags) (Starts, error) { return readReports(tags, owntag.TxnStarts) }

func readReports(tags *kmsg.Tags, tag uint32) (map[kafka.TopicPartition]Report, error) {
	value, found := protocol.Tagged(tags, tag)
	if !found {
		return nil, nil
	}
	reports := map[kafka.TopicPartition]Report{}
	for b := (kbin.Reader{Src: value}); len(b.Src) > 0; {
		var r Report
		r.Topic = b.CompactString()
		r.TopicID = b.Uuid()
		r.Partition = kafka.PartitionID(b.Int32())
		r.Epoch = b.Int16()
		r.LeaderEpoch = kafka.LeaderEpoch(b.Int32())
		r.First = kafka.Offset(b.Int64())
		r.Guard = kafka.Guard(b.Int64())
		r.Outcome = Outcome(b.Int8())
		if !b.Ok() || r.Outcome < Undecided || r.Outcome > Committed {
			return nil, errors.New("the tagged field with open transactions is malformed")
		}
		reports[r.TopicPartition] = r
	}
	return reports, nil
}

// store adds the history to the tagged fields of a record value, unless it is empty.
func (h history) store(tags *kmsg.Tags) {
	if len(h) == 0 {
		return
	}
	var b []byte
	var topic kafka.TopicID
	for _, s := range h {
		b = kbin.AppendBool(b, s.topic != topic)
		if s.topic != topic {
			topic = s.topic
			b = kbin.AppendUuid(b, topic)
		}
		b = kbin.AppendVarint(b, int32(s.partition))
		b = kbin.AppendVarint(b, int32(s.leaderEpoch))
		b = kbin.AppendVarlong(b, int64(s.first))
		b = kbin.AppendVarlong(b, int64(s.last-s.first))
		b = kbin.AppendInt8(b, int8(s.outcome))
	}
	tags.Set(owntag.TxnHistory, b)
}

// loadHistory reads the history from the tagged fields of a record value.
func loadHistory(tags *kmsg.Tags) (history, error) {
	value, _ := protocol.Tagged(tags, owntag.TxnHistory)
	var h history
	var topic kafka.TopicID
	for b := (kbin.Reader{Src: value}); len(b.Src) > 0; {
		if b.Bool() {
			topic = b.Uuid()
		}
		s := span{spanKey: spanKey{topic: topic}}
		s.partition = kafka.PartitionID(b.Varint())
		s.leaderEpoch = kafka.LeaderEpoch(b.Varint())
		s.first = kafka.Offset(b.Varlong())
		s.last = s.first + kafka.Offset(b.Varlong())
		s.outcome = Outcome(b.Int8())
		if !b.Ok() || s.first < 0 || s.last < s.first || s.outcome != Aborted && s.outcome != Committed || len(h) == maxSpans {
			return nil, errors.New("the tagged field with earlier outcomes is malformed")
		}
		h = append(h, s)
	}
	return h, nil
}
