package share

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/share/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

func TestMain(m *testing.M) { testleak.Main(m) }

var orders = kafka.TopicID{1}

// clusterWith returns a metadata image with one topic that has the given number of partitions, or with no topic if the number is 0.
func clusterWith(t *testing.T, partitions int) *image.Image {
	d := image.NewDelta(image.Empty())
	var records []record.Record
	if partitions > 0 {
		records = append(records, &record.TopicRecord{Name: "orders", TopicID: orders})
	}
	for n := range partitions {
		p := record.NewPartitionRecord()
		p.TopicID, p.PartitionID, p.Replicas, p.ISR, p.Leader = orders, kafka.PartitionID(n), []kafka.BrokerID{1}, []kafka.BrokerID{1}, 1
		records = append(records, p)
	}
	for _, r := range records {
		if err := d.ReplayAt(1, r); err != nil {
			t.Fatal(err)
		}
	}
	return d.Apply(image.Position{Offset: 1})
}

// pruneRecorder records the offsets that the coordinator asks to prune.
type pruneRecorder struct {
	sync.Mutex
	before map[kafka.PartitionID]kafka.Offset
}

func (c *pruneRecorder) prune(p kafka.PartitionID, _ kafka.LeaderEpoch, before kafka.Offset) error {
	c.Lock()
	defer c.Unlock()
	c.before[p] = before
	return nil
}

func start(im *image.Image, c *pruneRecorder, logs ...*memlog.Log) *Coordinator {
	o := New(Config{World: core.World{Image: im, Updates: 3, ColdMs: 1000, PruneMs: 1000}, Prune: c.prune})
	o.SetPartitions(int32(len(logs)))
	for p, log := range logs {
		led := log.Lead()
		o.Elect(kafka.PartitionID(p), led.Epoch, led)
	}
	synctest.Wait()
	return o
}

func initialize(partitions int32) *kmsg.InitializeShareGroupStateRequest {
	q := &kmsg.InitializeShareGroupStateRequest{GroupID: "g", Topics: []kmsg.InitializeShareGroupStateRequestTopic{{TopicID: orders}}}
	for p := range partitions {
		q.Topics[0].Partitions = append(q.Topics[0].Partitions, kmsg.InitializeShareGroupStateRequestTopicPartition{Partition: p, StartOffset: 7})
	}
	return q
}

func summarize(ctx context.Context, o *Coordinator, partitions int32) []kmsg.ReadShareGroupStateSummaryResponseTopicPartition {
	q := &kmsg.ReadShareGroupStateSummaryRequest{Version: 1, GroupID: "g", Topics: []kmsg.ReadShareGroupStateSummaryRequestTopic{{TopicID: orders}}}
	for p := range partitions {
		q.Topics[0].Partitions = append(q.Topics[0].Partitions, kmsg.ReadShareGroupStateSummaryRequestTopicPartition{Partition: p})
	}
	return o.Handle(ctx, q).(*kmsg.ReadShareGroupStateSummaryResponse).Topics[0].Partitions
}

// One request can cover share-partitions whose state is in several logs. Acknowledged state survives a coordinator change and is deleted with the
// topic.
func TestRequestSpansStatePartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := []*memlog.Log{memlog.New(t), memlog.New(t), memlog.New(t)}
		c := &pruneRecorder{before: map[kafka.PartitionID]kafka.Offset{}}
		o := start(clusterWith(t, 30), c, logs...)
		for i, p := range o.Handle(t.Context(), initialize(31)).(*kmsg.InitializeShareGroupStateResponse).Topics[0].Partitions {
			if missing := errcode.Code(p.ErrorCode) == errcode.UnknownTopicOrPartition; p.Partition != int32(i) || missing != (i == 30) {
				t.Errorf("result %d is %+v", i, p)
			}
		}
		o.Handle(t.Context(), &kmsg.WriteShareGroupStateRequest{GroupID: "g", Topics: []kmsg.WriteShareGroupStateRequestTopic{
			{TopicID: orders, Partitions: make([]kmsg.WriteShareGroupStateRequestTopicPartition, 2)}}})
		if n, _ := o.Writes(); n != 2 {
			t.Errorf("counted %d writes, want 2", n)
		}
		logs[0].Hold(true)
		begun := time.Now()
		codes := map[int16]int{}
		for _, p := range o.Handle(t.Context(), initialize(30)).(*kmsg.InitializeShareGroupStateResponse).Topics[0].Partitions {
			codes[p.ErrorCode]++
		}
		if codes[0] == 0 || codes[int16(errcode.CoordinatorNotAvailable)] == 0 || len(codes) != 2 || time.Since(begun) != 5*time.Second {
			t.Errorf("with one log not committing, got error codes %v after %v", codes, time.Since(begun))
		}
		logs[0].Hold(false)
		o.Close()
		o = start(clusterWith(t, 30), c, logs...)
		for _, p := range summarize(t.Context(), o, 30) {
			if p.ErrorCode != 0 || p.StartOffset != 7 {
				t.Errorf("partition %d lost its state: %+v", p.Partition, p)
			}
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		for p, log := range logs {
			if _, records := log.Count(); c.before[kafka.PartitionID(p)] == 0 || int(c.before[kafka.PartitionID(p)]) > records {
				t.Errorf("log %d has %d records and was pruned to offset %d", p, records, c.before[kafka.PartitionID(p)])
			}
		}
		o.Follow(image.Diff(clusterWith(t, 30), clusterWith(t, 0)), true)
		o.Follow(image.Diff(clusterWith(t, 0), clusterWith(t, 30)), true)
		synctest.Wait()
		for _, p := range summarize(t.Context(), o, 30) {
			if p.ErrorCode != 0 || p.StartOffset != -1 {
				t.Errorf("partition %d still has state after its topic was deleted: %+v", p.Partition, p)
			}
		}
		o.Close()
	})
}

// A broker that is not the coordinator returns an error for each partition.
func TestNotCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := New(Config{World: core.Defaults})
		if p := summarize(t.Context(), o, 1)[0]; errcode.Code(p.ErrorCode) != errcode.CoordinatorNotAvailable {
			t.Errorf("without the state topic: got %+v, want COORDINATOR_NOT_AVAILABLE", p)
		}
		o.SetPartitions(50)
		if p := summarize(t.Context(), o, 1)[0]; errcode.Code(p.ErrorCode) != errcode.NotCoordinator || *p.ErrorMessage == "" {
			t.Errorf("without leading a state partition: got %+v, want NOT_COORDINATOR with a message", p)
		}
		o.Close()
	})
}
