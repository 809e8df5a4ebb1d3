//go:build processes

package tieredstorage

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/remote/core"
	"kvorum/integration/kit/tiering"
)

// copyAndRead checks that the remote segments are adjacent, that every replica deletes its copies, and that consumers can start anywhere.
func (f *fixture) copyAndRead() {
	topic := f.history("copied", 4, first, second, third)
	var next int64
	for _, s := range f.AwaitSegments(f.store, topic.Topic, nil) {
		if s.State != core.CopyFinished || int64(s.Start) != next {
			f.t.Errorf("got the segment %+v, want a finished one at offset %d", s.Segment, next)
		}
		next = int64(s.Last) + 1
	}
	f.wantOffset(topic, tiering.EarliestLocal, next)
	for _, b := range f.brokers {
		f.awaitOnlyTail(b.ID, topic)
	}
	for _, from := range []int64{segment + 31, 0, next - 1} {
		topic.Verify(from)
	}
	topic.Verify(0, kgo.FetchMaxPartitionBytes(1), kgo.FetchMaxBytes(1)) // The first batch of a response may exceed the limits.
}

// readCommitted has an abort marker two remote segments after the transaction's first record, and another marker that is still local.
func (f *fixture) readCommitted() {
	topic := f.CreateTopic("transactions", nil, second, third)
	topic.Begin(10).End(kgo.TryCommit)
	topic.Produce(segment)
	stable := topic.Offset(tiering.Latest)
	long := topic.Begin(10)
	topic.Begin(segment).End(kgo.TryCommit)
	topic.Produce(segment)
	long.Produce(5)
	if last := topic.AwaitOffset(tiering.LatestTiered, "exist", func(last int64) bool { return last >= 0 }); last >= stable {
		f.t.Errorf("offset %d is remote, but the last stable offset is %d", last, stable)
	}
	long.End(kgo.TryAbort)
	topic.Begin(3).End(kgo.TryAbort)
	topic.Produce(segment)
	last := topic.Begin(10)
	topic.Produce(segment)
	last.End(kgo.TryAbort)
	topic.Produce(1)
	topic.AwaitTiered()

	for _, from := range []int64{0, stable + 5, stable + 2*segment} {
		topic.Verify(from)
	}
	topic.Verify(0, kgo.FetchMaxPartitionBytes(tiering.RecordBytes))
	topic.Expect(topic.Consumer(0), topic.Records) // read_uncommitted includes the aborted records.
}

// fetchCounter counts the bytes of one broker's Fetch responses.
type fetchCounter struct {
	broker int32
	mu     sync.Mutex
	bytes  int
}

func (c *fetchCounter) OnBrokerRead(from kgo.BrokerMetadata, key int16, n int, _, _ time.Duration, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if from.NodeID == c.broker && key == kmsg.Fetch.Int16() {
		c.bytes += n
	}
}

// followerFetch checks that the replica in the consumer's rack serves the remote records.
func (f *fixture) followerFetch() {
	topic := f.history("nearest", 3, first, third)
	f.awaitOnlyTail(third, topic)
	counter := &fetchCounter{broker: third}
	topic.Verify(0, kgo.Rack(rack(third)), kgo.WithHooks(counter))
	counter.mu.Lock()
	defer counter.mu.Unlock()
	if want := len(topic.Records) * tiering.RecordBytes; counter.bytes < want {
		f.t.Errorf("the follower served %d bytes, want at least %d", counter.bytes, want)
	}
}

// shareGroup checks that a share group that starts at the earliest offset gets every record in its first delivery.
func (f *fixture) shareGroup() {
	topic := f.history("shared", 3, third)
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}
	response, err := request.RequestWith(f.t.Context(), f.NewClient())
	f.NoError(err)
	f.NoError(kerr.ErrorForCode(response.Resources[0].ErrorCode))
	topic.Expect(f.NewClient(kgo.ConsumeTopics(topic.Topic), kgo.ShareGroup("workers")), topic.Records)
}

// listOffsets checks every kind of ListOffsets request. The largest timestamp is in a remote segment, where Apache Kafka does not find it.
func (f *fixture) listOffsets() {
	topic := f.CreateTopic("listed", nil, first, second)
	topic.Produce(1)
	f.wantOffset(topic, tiering.LatestTiered, -1)
	f.wantOffset(topic, tiering.EarliestPending, 0)
	topic.Produce(2*segment + 9)
	topic.Reassign(second, first)
	topic.NextTimestampMs += 60_000
	topic.Produce(1)
	peak := topic.Records[len(topic.Records)-1]
	topic.NextTimestampMs -= 60_000
	topic.Produce(2 * segment)
	local := topic.AwaitTiered()

	for timestamp, want := range map[int64]int64{
		tiering.Earliest: 0, tiering.Latest: int64(len(topic.Records)), tiering.LatestTiered: local - 1, tiering.EarliestPending: local,
		tiering.MaxTimestamp: peak.Offset, 0: 0, topic.Records[7].TimestampMs: 7, topic.Records[segment+20].TimestampMs: segment + 20,
		peak.TimestampMs - 1: peak.Offset, peak.TimestampMs + 1: -1,
	} {
		f.wantOffset(topic, timestamp, want)
	}
	described, _, err := topic.Describe(f.t.Context())
	f.NoError(err)
	for timestamp, want := range map[int64]int32{
		tiering.Earliest: 0, topic.Records[7].TimestampMs: 0, tiering.EarliestLocal: described.LeaderEpoch, tiering.LatestTiered: described.LeaderEpoch,
	} {
		if got, err := topic.ListOffset(f.t.Context(), timestamp); err != nil || got.LeaderEpoch != want {
			f.t.Errorf("ListOffsets for timestamp %d: got leader epoch %d (%v), want %d", timestamp, got.LeaderEpoch, err, want)
		}
	}
	topic.DeleteRecords(20)
	f.wantOffset(topic, tiering.Earliest, 20)
	f.wantOffset(topic, topic.Records[7].TimestampMs, 20)
}

// readsDuringDeletion fetches the first local offset while local retention deletes its segment (KAFKA-16073).
func (f *fixture) readsDuringDeletion() {
	topic := f.history("moving", 2, second)
	ctx, stop := context.WithCancel(f.t.Context())
	var reading sync.WaitGroup
	defer reading.Wait()
	defer stop()
	reading.Go(func() {
		for ctx.Err() == nil {
			local, err := topic.ListOffset(ctx, tiering.EarliestLocal)
			if err == nil {
				_, err = f.fetch(ctx, second, topic, local.Offset)
			}
			if err != nil && ctx.Err() == nil {
				f.t.Errorf("fetch offset %d: %v", local.Offset, err)
				return
			}
		}
	})
	for range 4 {
		topic.Produce(segment)
		topic.AwaitTiered()
	}
}

// fetch sends one Fetch request. It returns the size of the records, or the partition's error.
func (f *fixture) fetch(ctx context.Context, broker int32, topic *tiering.Topic, offset int64) (int, error) {
	results, err := f.Fetch(ctx, broker, tiering.Position{Partition: topic.Partition, Offset: offset})
	if err != nil {
		return 0, err
	}
	return len(results[0].RecordBatches), kerr.ErrorForCode(results[0].ErrorCode)
}

// awaitRetriable waits until a fetch of an unreadable offset fails. It must return no records and no error that makes a consumer stop or reset.
func (f *fixture) awaitRetriable(broker int32, topic *tiering.Topic, offset int64) {
	f.t.Helper()
	f.Eventually("a retriable error", func(ctx context.Context) error {
		size, err := f.fetch(ctx, broker, topic, offset)
		var protocol *kerr.Error
		if errors.As(err, &protocol) && protocol.Retriable {
			return nil
		} else if protocol != nil || size > 0 {
			f.t.Fatalf("fetch offset %d of %s: got %d bytes and error %v, want a retriable error", offset, topic, size, err)
		}
		return fmt.Errorf("got error %v", err)
	})
}
