package verify

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/fetch"
	"kvorum/protocol/listoffsets"
	"kvorum/protocol/mirror"
)

const (
	// fetchBytes limits a response, except that a leader always returns one whole batch.
	fetchBytes = 1 << 20
	// fetchWait gives a leader time to read from tiered storage.
	fetchWait = 500 * time.Millisecond
	// emptyResponses is the number of consecutive responses without records or a quota delay that show that a compacted log has no further batch.
	emptyResponses = 3
	retryBackoff   = 100 * time.Millisecond
)

// replica reads a partition from its leader in one cluster. It sends Fetch requests itself, because a consumer does not expose batches.
type replica struct {
	cluster   *conn.Cluster
	topic     string
	topicID   kadm.TopicID
	partition int32
	leader    int32
	compacted bool
}

// offset implements partitionLog.
func (r *replica) offset(ctx context.Context, b bound) (found kafka.Offset, _ error) {
	tp, timestamp := topicpart.Typed(r.topic, r.partition), listoffsets.Latest
	if b == logStart {
		timestamp = listoffsets.Earliest
	}
	req := listoffsets.Request{ReadCommitted: b == lastStable}
	req.Add(tp, kafka.NoEpoch, timestamp)
	err := r.retry(ctx, func(ctx context.Context, leader kmsg.Requestor) error {
		results, err := req.Send(ctx, leader.Request)
		if err != nil {
			return err
		}
		if results[tp].Omitted {
			return errors.New("the response does not have the partition")
		}
		found = results[tp].Offset
		return kerr.ErrorForCode(int16(results[tp].Code))
	})
	return found, err
}

func isolationLevel(committed bool) int8 {
	if committed {
		return 1
	}
	return 0
}

// retry repeats a request and follows leader changes until the request timeout.
func (r *replica) retry(ctx context.Context, send func(context.Context, kmsg.Requestor) error) error {
	ctx, cancel := context.WithTimeout(ctx, r.cluster.Access.Timeout)
	defer cancel()
	for {
		var err error = kerr.LeaderNotAvailable
		if r.leader >= 0 {
			err = send(ctx, r.cluster.Client.Broker(int(r.leader)))
		}
		code, rejected := errors.AsType[*kerr.Error](err)
		switch {
		case code == kerr.OffsetOutOfRange:
			return errDeleted
		case err == nil || errors.Is(err, errNoBatch) || rejected && (!code.Retriable || code == kerr.CorruptMessage) || !clock.Sleep(ctx, retryBackoff):
			return err
		}
		if m, err := r.cluster.Metadata(ctx, r.topic); err == nil {
			r.leader = m.Topics[r.topic].Partitions[r.partition].Leader
		}
	}
}

// fetch implements partitionLog.
func (r *replica) fetch(ctx context.Context, offset kafka.Offset, committed bool) (records []byte, aborted []mirror.Transaction, _ error) {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch, req.MinBytes, req.MaxBytes, req.MaxWaitMillis = -1, -1, 1, fetchBytes, int32(fetchWait.Milliseconds())
	name := kafka.TopicPartition{Topic: r.topic, Partition: kafka.PartitionID(r.partition)}
	partition := fetch.Add(req, fetch.Key{TopicPartition: name, TopicID: kafka.TopicID(r.topicID)})
	partition.FetchOffset, partition.PartitionMaxBytes = int64(offset), fetchBytes
	req.IsolationLevel = isolationLevel(committed)
	empty := 0
	err := r.retry(ctx, func(ctx context.Context, leader kmsg.Requestor) error {
		before := empty
		empty = 0
		resp, err := req.RequestWith(ctx, leader)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return err
		}
		if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
			switch p := &resp.Topics[0].Partitions[0]; {
			case p.ErrorCode != 0:
				return kerr.ErrorForCode(p.ErrorCode)
			case len(p.RecordBatches) > 0:
				for _, t := range p.AbortedTransactions {
					aborted = append(aborted, mirror.Transaction{ProducerID: kafka.ProducerID(t.ProducerID), FirstOffset: kafka.Offset(t.FirstOffset)})
				}
				records = p.RecordBatches
				return nil
			case r.compacted && resp.ThrottleMillis == 0 && p.HighWatermark > int64(offset):
				if empty = before + 1; empty == emptyResponses {
					return errNoBatch
				}
			}
		}
		return fmt.Errorf("broker %d returned no records", r.leader) // A quota or a slow read from tiered storage has this effect.
	})
	return records, aborted, err
}
