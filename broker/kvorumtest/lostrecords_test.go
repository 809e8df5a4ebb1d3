package kvorumtest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
)

// lossyCluster has the topic "events" on brokers 2 and 3, and all coordinators on broker 1.
type lossyCluster struct {
	*kvorumtest.Cluster
	t       *testing.T
	client  *kgo.Client
	topicID [16]byte
}

func startLossyCluster(ctx context.Context, t *testing.T, flushMessages string) *lossyCluster {
	c := &lossyCluster{Cluster: kvorumtest.StartCluster(t, 3), t: t}
	c.client = c.connect()
	q := kmsg.NewPtrCreateTopicsRequest()
	for name, replicas := range map[string][]int32{"events": {2, 3}, "__consumer_offsets": {1}, "__share_group_state": {1}, "__transaction_state": {1}} {
		topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
		topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
		topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "flush.messages", Value: &flushMessages}, {Name: "min.insync.replicas", Value: new("1")}}
		q.Topics = append(q.Topics, topic)
	}
	a, err := q.RequestWith(ctx, c.client)
	c.must(err)
	for _, topic := range a.Topics {
		c.must(kerr.ErrorForCode(topic.ErrorCode))
		if topic.Topic == "events" {
			c.topicID = topic.TopicID
		}
	}
	configure(ctx, t, c.client, "workers", map[string]string{"share.auto.offset.reset": "earliest"})
	return c
}

func (c *lossyCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *lossyCluster) connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.Bootstrap), kgo.MetadataMinAge(10*time.Millisecond))...)
	c.must(err)
	c.t.Cleanup(client.Close)
	return client
}

func (c *lossyCluster) produce(ctx context.Context, n int) {
	c.t.Helper()
	var records []*kgo.Record
	for range n {
		records = append(records, &kgo.Record{Topic: "events"})
	}
	c.must(c.connect().ProduceSync(ctx, records...).FirstErr())
}

func (c *lossyCluster) until(ctx context.Context, check func() error) {
	c.t.Helper()
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for err := check(); err != nil; err = check() {
		select {
		case <-poll.C:
		case <-ctx.Done():
			c.t.Fatal(err)
		}
	}
}

func (c *lossyCluster) awaitPartition(ctx context.Context, leader int32, inSync int) {
	c.t.Helper()
	c.until(ctx, func() error {
		q := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("events")}}}
		a, err := q.RequestWith(ctx, c.client.SeedBrokers()[0])
		if err != nil {
			return err
		}
		if len(a.Topics[0].Partitions) == 0 {
			return kerr.UnknownTopicOrPartition
		}
		if p := a.Topics[0].Partitions[0]; p.Leader != leader || leader >= 0 && len(p.ISR) != inSync {
			return fmt.Errorf("the partition has leader %d and ISR %v", p.Leader, p.ISR)
		}
		return nil
	})
}

// commit commits an offset without a leader epoch.
func (c *lossyCluster) commit(ctx context.Context, group string, offset int64) {
	c.t.Helper()
	c.must(kadm.NewClient(c.client).CommitAllOffsets(ctx, group, kadm.Offsets{"events": {0: {Topic: "events", At: offset, LeaderEpoch: -1}}}))
}

// fetch sends one OffsetFetch request as a consumer does.
func (c *lossyCluster) fetch(ctx context.Context, group string) (int64, error) {
	q := kmsg.NewPtrOffsetFetchRequest()
	q.RequireStable = true
	topic := kmsg.OffsetFetchRequestGroupTopic{Topic: "events", TopicID: c.topicID, Partitions: []int32{0}}
	q.Groups = []kmsg.OffsetFetchRequestGroup{{Group: group, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{topic}}}
	a, err := q.RequestWith(ctx, c.client.SeedBrokers()[0])
	if err == nil {
		err = kerr.ErrorForCode(a.Groups[0].ErrorCode)
	}
	if err != nil {
		return -1, err
	}
	p := a.Groups[0].Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}

func (c *lossyCluster) expect(ctx context.Context, offsets map[string]int64) {
	c.t.Helper()
	for group, want := range offsets {
		var got int64
		c.until(ctx, func() (err error) { got, err = c.fetch(ctx, group); return err })
		if got != want {
			c.t.Errorf("group %s has offset %d, want %d", group, got, want)
		}
	}
}

// work accepts the records of the share group up to end, and returns the lowest offset that it has received.
func (c *lossyCluster) work(ctx context.Context, end int64) (first int64) {
	c.t.Helper()
	member := c.connect(kgo.ConsumeTopics("events"), kgo.ShareGroup("workers"))
	defer member.Close()
	first = end
	for last := int64(-1); last < end-1; {
		fetches := member.PollFetches(ctx)
		c.must(ctx.Err())
		for r := range fetches.RecordsAll() {
			first, last = min(first, r.Offset), max(last, r.Offset)
			r.Ack(kgo.AckAccept)
		}
	}
	c.must(member.FlushAcks(ctx))
	return first
}

// copyInTransaction commits the offset after the first n records in a transaction.
func (c *lossyCluster) copyInTransaction(ctx context.Context, group string, n int) {
	c.t.Helper()
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(c.Bootstrap), kgo.TransactionalID(group), kgo.ConsumerGroup(group), kgo.ConsumeTopics("events"))
	c.must(err)
	defer session.Close()
	c.must(session.Begin())
	for n > 0 {
		n -= session.PollRecords(ctx, n).NumRecords()
		c.must(ctx.Err())
	}
	if committed, err := session.End(ctx, kgo.TryCommit); !committed {
		c.t.Fatalf("the transaction was not committed: %v", err)
	}
}

func TestUncleanElectionLowersOffsetsToTheSurvivingEnd(t *testing.T) {
	t.Parallel()
	for name, flushMessages := range map[string]string{"flushed": "1", "unflushed": "9223372036854775807"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			c := startLossyCluster(ctx, t, flushMessages)
			c.produce(ctx, 100)
			c.awaitPartition(ctx, 2, 2)
			c.Stop(3)
			c.awaitPartition(ctx, 2, 1)
			c.produce(ctx, 100)
			before := map[string]int64{"caught-up": 200, "repeating": 200, "behind": 60, "arbitrary": 5000}
			for group, offset := range before {
				c.commit(ctx, group, offset)
			}
			c.copyInTransaction(ctx, "copier", 200)
			before["copier"] = 200
			c.expect(ctx, before)
			c.work(ctx, 200)

			c.Stop(2)
			c.awaitPartition(ctx, -1, 0)
			offset, err := c.fetch(ctx, "caught-up")
			if name == "flushed" && offset != 200 || name == "unflushed" && !errors.Is(err, kerr.UnstableOffsetCommit) {
				t.Errorf("without a leader, got offset %d and error %v", offset, err)
			}
			listed, err := kadm.NewClient(c.client).FetchOffsets(ctx, "caught-up")
			if c.must(errors.Join(err, listed.Error())); listed["events"][0].At != 200 {
				t.Errorf("without a leader, the group's offsets are listed as %v", listed)
			}

			c.must(c.Start(ctx, 3))
			_, err = kadm.NewClient(c.client).ElectLeaders(ctx, kadm.ElectLiveReplica, kadm.TopicsSet{"events": {0: {}}})
			c.must(err)
			c.awaitPartition(ctx, 3, 1)
			c.produce(ctx, 200)
			c.commit(ctx, "repeating", 200)
			c.Stop(1) // The coordinators load their state after the loss.
			c.must(c.Start(ctx, 1))
			c.client = c.connect()
			c.awaitPartition(ctx, 3, 1)
			c.expect(ctx, map[string]int64{"caught-up": 100, "repeating": 100, "copier": 100, "behind": 60, "arbitrary": 5000})
			if first := c.work(ctx, 300); first != 100 {
				t.Errorf("the share group resumed at offset %d, want 100", first)
			}
			c.commit(ctx, "caught-up", 250)
			c.expect(ctx, map[string]int64{"caught-up": 250})
		})
	}
}

func TestCleanElectionLowersNoOffset(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c := startLossyCluster(ctx, t, "9223372036854775807")
	c.produce(ctx, 100)
	c.awaitPartition(ctx, 2, 2)
	offsets := map[string]int64{"caught-up": 100, "ahead": 150}
	for group, offset := range offsets {
		c.commit(ctx, group, offset)
	}
	c.work(ctx, 100)
	c.Stop(2)
	c.awaitPartition(ctx, 3, 1)
	c.produce(ctx, 100)
	c.expect(ctx, offsets)
	if first := c.work(ctx, 200); first != 100 {
		t.Errorf("the share group resumed at offset %d, want 100", first)
	}
}
