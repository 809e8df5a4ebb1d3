package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/migration"
	"kvorum/protocol/fetch"
)

const (
	// partitionsPerFormatFetch limits the number of partitions in one Fetch.
	partitionsPerFormatFetch = 500
	// formatBytes is the fetch size per partition. If the first batch is larger, a broker returns nothing, except for the first partition of the
	// request.
	formatBytes = 16 << 10
	// magicAt is the position of the magic byte, both in a batch and in a pre-0.11 message.
	magicAt = 16
)

// firstBatch identifies a partition and its log start offset.
type firstBatch struct {
	topic     string
	id        [16]byte
	partition int32
	leader    int32
	offset    int64
}

// queryFormats checks the record format of the first batch of every non-empty partition. Formats are only ever upgraded, so the first batch has the
// oldest one. timeout applies to each step, because large or remote batches need one request per partition.
func queryFormats(ctx context.Context, client *kgo.Client, topics []string, timeout time.Duration) (f migration.FormatFacts) {
	adm := kadm.NewClient(client)
	var left []firstBatch
	err := retry(ctx, timeout, func(ctx context.Context) (err error) {
		left, err = firstBatches(ctx, adm, topics)
		return err
	})
	if err != nil {
		return migration.FormatFacts{Unknown: max(1, len(left)), Err: err}
	}
	for len(left) > 0 {
		leader := left[0].leader
		var requested, others []firstBatch
		for _, p := range left {
			if p.leader == leader && len(requested) < partitionsPerFormatFetch {
				requested = append(requested, p)
			} else {
				others = append(others, p)
			}
		}
		var magics map[string]byte
		err := retry(ctx, timeout, func(ctx context.Context) (err error) {
			magics, err = fetchMagics(ctx, client, requested)
			if err == nil && len(magics) == 0 {
				err = fmt.Errorf("broker %d returned no records for %s-%d", leader, requested[0].topic, requested[0].partition)
			}
			return err
		})
		if err != nil {
			f.Unknown, f.Err = len(left), err
			break
		}
		for _, p := range requested {
			switch magic, ok := magics[fmt.Sprint(p.topic, "-", p.partition)]; {
			case !ok:
				others = append(others, p) // too large for this response; retried until it is first in a request
			case magic < 2:
				f.Old = append(f.Old, fmt.Sprint(p.topic, "-", p.partition))
			}
		}
		left = others
	}
	slices.Sort(f.Old)
	return f
}

// firstBatches returns the non-empty partitions.
func firstBatches(ctx context.Context, adm *kadm.Client, names []string) ([]firstBatch, error) {
	topics, err := adm.ListTopicsWithInternal(ctx, names...)
	if err != nil {
		return nil, err
	}
	for _, t := range topics.Sorted() {
		if errors.Is(t.Err, kerr.UnknownTopicOrPartition) { // The topic was deleted. A hidden topic has an authorization error instead.
			delete(topics, t.Topic)
		} else if t.Err != nil {
			return nil, fmt.Errorf("topic %s: %w", t.Topic, t.Err)
		}
	}
	starts, err := adm.ListStartOffsets(ctx, topics.Names()...)
	if err != nil {
		return nil, err
	}
	ends, err := adm.ListEndOffsets(ctx, topics.Names()...)
	if err != nil {
		return nil, err
	}
	var out []firstBatch
	for _, p := range topics.TopicsList().Topics() {
		for _, d := range topics[p].Partitions.Sorted() {
			start, hasStart := starts.Lookup(p, d.Partition)
			end, hasEnd := ends.Lookup(p, d.Partition)
			if err := errors.Join(start.Err, end.Err); err != nil {
				return out, fmt.Errorf("%s-%d: %w", p, d.Partition, err)
			}
			if !hasStart || !hasEnd {
				return out, fmt.Errorf("%s-%d: the leader reported no offsets", p, d.Partition)
			}
			if start.Offset < end.Offset {
				out = append(out, firstBatch{topic: p, id: topics[p].ID, partition: d.Partition, leader: d.Leader, offset: start.Offset})
			}
		}
	}
	return out, nil
}

// fetchMagics fetches the first batches of partitions from one leader and returns the magic byte of each batch that it receives.
func fetchMagics(ctx context.Context, client *kgo.Client, requested []firstBatch) (map[string]byte, error) {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = 0, 0, formatBytes*partitionsPerFormatFetch, -1
	names := map[[16]byte]string{}
	for _, p := range requested {
		partition := fetch.Add(req, fetch.Key{TopicPartition: kafka.TopicPartition{Topic: p.topic, Partition: kafka.PartitionID(p.partition)}, TopicID: p.id})
		partition.FetchOffset, partition.PartitionMaxBytes, names[p.id] = p.offset, formatBytes, p.topic
	}
	resp, err := req.RequestWith(ctx, client.Broker(int(requested[0].leader)))
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	out := map[string]byte{}
	for _, t := range resp.Topics {
		name := t.Topic
		if name == "" {
			name = names[t.TopicID]
		}
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("%s-%d: %w", name, p.Partition, err)
			}
			if len(p.RecordBatches) > magicAt {
				out[fmt.Sprint(name, "-", p.Partition)] = p.RecordBatches[magicAt]
			}
		}
	}
	return out, nil
}
