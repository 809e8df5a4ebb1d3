// Package rawfetch probes one partition with single Fetch requests, to answer what a consumer does not report: whether a range of offsets is empty,
// and where corrupt records end. Packages records and ranges use it.
package rawfetch

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/fetch"
)

// Gap is an offset range [From, To) that may contain no records.
type Gap struct {
	Topic     string
	ID        [16]byte
	Partition int32
	From, To  int64
	Committed bool
}

// gapBytes limits the size of one fetch. A response contains at least one complete batch.
const gapBytes = 1 << 20

// Empty reports whether the gap contains no record that a consumer would receive. It returns false if in doubt, because the check is repeated.
func (g *Gap) Empty(ctx context.Context, leader *kgo.Broker) bool {
	for at := g.From; at < g.To; {
		p := FetchPartition(ctx, leader, g.Request(at))
		if p == nil || p.ErrorCode != 0 {
			return false
		}
		got, next := g.records(at, p)
		if got.Err != nil || next <= at {
			return false
		}
		if len(got.Records) > 0 {
			return got.Records[0].Offset >= g.To
		}
		at = next
	}
	return true
}

// FetchPartition sends a fetch request for one partition. It returns nil if the request fails or the response lacks the partition.
func FetchPartition(ctx context.Context, leader *kgo.Broker, req *kmsg.FetchRequest) *kmsg.FetchResponseTopicPartition {
	resp, err := leader.RetriableRequest(ctx, req)
	if err != nil {
		return nil
	}
	fetched := resp.(*kmsg.FetchResponse)
	if fetched.ErrorCode != 0 || len(fetched.Topics) != 1 || len(fetched.Topics[0].Partitions) != 1 {
		return nil
	}
	return &fetched.Topics[0].Partitions[0]
}

// records decodes the records of a response from offset at, including control records, and returns them with the next offset.
func (g *Gap) records(at int64, p *kmsg.FetchResponseTopicPartition) (kgo.FetchPartition, int64) {
	isolation := kgo.ReadUncommitted()
	if g.Committed {
		isolation = kgo.ReadCommitted()
	}
	return kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
		KeepControlRecords: true, Offset: at, IsolationLevel: isolation, Topic: g.Topic, Partition: g.Partition,
	}, p, kgo.DefaultDecompressor(), nil)
}

// Request returns a request for the batches from offset at.
func (g *Gap) Request(at int64) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = 0, 0, gapBytes, -1 // no fetch session
	if g.Committed {
		req.IsolationLevel = 1
	}
	one := fetch.Add(req, fetch.Key{TopicPartition: kafka.TopicPartition{Topic: g.Topic, Partition: kafka.PartitionID(g.Partition)}, TopicID: g.ID})
	one.FetchOffset, one.PartitionMaxBytes = at, gapBytes
	return req
}

// SearchTimeout limits the search for the end of a corrupt range.
const SearchTimeout = 10 * time.Second

// CorruptionSearch probes a partition's leader one batch at a time.
type CorruptionSearch struct {
	Leader *kgo.Broker
	Gap
}

// After returns the first intact offset after the corrupt offset at, or end if there is none. It uses exponential search followed by binary search.
func (d *CorruptionSearch) After(ctx context.Context, at, end int64) int64 {
	good := end
	for step := int64(1); at+step < end; step *= 2 {
		if !d.Damaged(ctx, at+step) {
			good = at + step
			break
		}
		at += step
	}
	for at+1 < good {
		if middle := at + (good-at)/2; d.Damaged(ctx, middle) {
			at = middle
		} else {
			good = middle
		}
	}
	return good
}

// Damaged reports whether the batch that contains offset at is corrupt, either because the leader reports it or because the batch does not decode. It
// returns false if the leader does not respond.
func (d *CorruptionSearch) Damaged(ctx context.Context, at int64) bool {
	req := d.Request(at)
	req.MaxBytes, req.Topics[0].Partitions[0].PartitionMaxBytes = 1, 1 // one batch
	p := FetchPartition(ctx, d.Leader, req)
	if p == nil {
		return false
	}
	if p.ErrorCode != 0 || len(p.RecordBatches) == 0 {
		return p.ErrorCode == kerr.CorruptMessage.Code
	}
	got, next := d.records(at, p)
	var large *kgo.ErrDecompressTooLarge
	return next <= at && !errors.As(got.Err, &large)
}
