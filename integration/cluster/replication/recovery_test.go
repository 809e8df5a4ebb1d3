package replication

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// TestLongestLogLeads gives every replica of a partition an unclean shutdown, so that none is certain to have all committed records. The first
// replica was lagging, the last leader has lost the end of its log, and the last replica has every record. The last replica must be elected.
func TestLongestLogLeads(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Properties: map[string]string{
		"unclean.recovery.manager.enabled": "true", "broker.session.timeout.ms": "4000",
	}})
	brokers := q.StartKvorumBrokers(ctx, t, 3, nil)
	behind, last, complete := brokers[0], brokers[1], brokers[2]
	admin := kadm.NewClient(newClient(t, kgo.SeedBrokers(last.Client)))
	createOn(ctx, t, last.Client, "t", behind.ID, last.ID, complete.ID)
	producer := newClient(t, kgo.SeedBrokers(last.Client), kgo.DefaultProduceTopic("t"), kgo.ProducerLinger(0))
	write := func(from, to int) {
		for n := from; n < to; n++ {
			if err := producer.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(n))).FirstErr(); err != nil {
				t.Fatalf("record %d: %v", n, err)
			}
		}
	}
	awaitISR(ctx, t, admin, "t", 3)
	write(0, 20)
	behind.Kill()
	awaitISR(ctx, t, admin, "t", 2)
	write(20, 60)
	complete.Kill()
	awaitISR(ctx, t, admin, "t", 1)
	last.Kill()

	for _, b := range brokers {
		if err := os.Remove(filepath.Join(b.DataDir(), "kvorum-incarnation")); err != nil {
			t.Fatal(err)
		}
	}
	halve(t, filepath.Join(last.DataDir(), "t-0", "00000000000000000000.log"))
	for _, b := range brokers {
		b.Start(t)
	}
	await(ctx, t, "a leader", func(ctx context.Context) error {
		topics, err := admin.ListTopics(ctx, "t")
		if err == nil && topics["t"].Partitions[0].Leader < 0 {
			err = fmt.Errorf("%+v", topics["t"])
		}
		return err
	})
	awaitISR(ctx, t, admin, "t", 3)
	reader := newClient(t, kgo.SeedBrokers(last.Client), kgo.ConsumeTopics("t"))
	reading, stop := context.WithTimeout(ctx, waitTimeout)
	defer stop()
	for n := 0; n < 60; {
		fetches := reader.PollFetches(reading)
		if err := fetches.Err(); err != nil {
			t.Fatalf("record %d: %v", n, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Value) != fmt.Sprint(n) {
				t.Fatalf("record %d is %s", n, r.Value)
			}
			n++
		})
	}
	if n := logged(t, q, "elected the replica with the best log"); n != 1 {
		t.Errorf("got %d unclean recoveries, want 1", n)
	}
}

// createOn creates a single-partition topic with the given replicas. min.insync.replicas is 2, or 1 for a single replica.
func createOn(ctx context.Context, t *testing.T, address, name string, replicas ...int32) {
	t.Helper()
	topic, minimum := kmsg.NewCreateTopicsRequestTopic(), fmt.Sprint(min(2, len(replicas)))
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
	topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
	topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: &minimum}}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	await(ctx, t, "topic "+name+" to be created", func(ctx context.Context) error {
		return peer.Request(ctx, address, func(ctx context.Context, b *kgo.Broker) error {
			resp, err := req.RequestWith(ctx, b)
			if err != nil || resp.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code { // The response to an earlier attempt was lost.
				return err
			}
			return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		})
	})
}

// halve truncates a segment to half its size, as a power loss can do to a log that was not fsynced.
func halve(t *testing.T, log string) {
	t.Helper()
	info, err := os.Stat(log)
	if err == nil {
		err = os.Truncate(log, info.Size()/2)
	}
	if err != nil {
		t.Fatal(err)
	}
}
