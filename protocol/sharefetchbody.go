package protocol

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AppendShareFetch is like AppendFetch, for ShareFetch responses of versions 1 and 2.
func AppendShareFetch(body *Body, resp *kmsg.ShareFetchResponse, records []Source) {
	e := fetchEncoder{body: body, version: resp.Version, flexible: true, records: records}
	e.i32(resp.ThrottleMillis)
	e.i16(resp.ErrorCode)
	e.optional(resp.ErrorMessage)
	e.i32(resp.AcquisitionLockTimeoutMillis)
	e.count(len(resp.Topics))
	for i := range resp.Topics {
		t := &resp.Topics[i]
		e.body.Bytes = append(e.body.Bytes, t.TopicID[:]...)
		e.count(len(t.Partitions))
		for j := range t.Partitions {
			e.shared(&t.Partitions[j])
		}
		e.uvarint(0)
	}
	if len(e.records) > 0 {
		panic(fmt.Sprintf("protocol: %d more sources than partitions in a ShareFetch response", len(e.records)))
	}
	e.count(len(resp.NodeEndpoints))
	for i := range resp.NodeEndpoints {
		n := &resp.NodeEndpoints[i]
		e.i32(n.NodeID)
		e.text(n.Host)
		e.i32(n.Port)
		e.optional(n.Rack)
		e.uvarint(0)
	}
	e.uvarint(0)
}

func (e *fetchEncoder) shared(p *kmsg.ShareFetchResponseTopicPartition) {
	e.i32(p.Partition)
	e.i16(p.ErrorCode)
	e.optional(p.ErrorMessage)
	e.i16(p.AcknowledgeErrorCode)
	e.optional(p.AcknowledgeErrorMessage)
	e.i32(p.CurrentLeader.LeaderID)
	e.i32(p.CurrentLeader.LeaderEpoch)
	e.uvarint(0)
	e.batches(p.Records)
	e.count(len(p.AcquiredRecords))
	for _, r := range p.AcquiredRecords {
		e.i64(r.FirstOffset)
		e.i64(r.LastOffset)
		e.i16(r.DeliveryCount)
		e.uvarint(0)
	}
	e.uvarint(0)
}

// optional writes a compact nullable string.
func (e *fetchEncoder) optional(s *string) {
	if s == nil {
		e.uvarint(0)
		return
	}
	e.text(*s)
}
