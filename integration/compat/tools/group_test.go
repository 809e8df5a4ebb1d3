//go:build processes

package tools

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// staticMember is the instance ID of the static member, which leaves the group only when it is removed explicitly.
const staticMember = "static"

// join starts a group of two members, one of them static, on a topic with three partitions. It returns when both have an assignment and the group has
// committed offsets. The returned function makes the members leave.
func (s *scenario) join(group, topic string) (leave func()) {
	s.Helper()
	var members []*kgo.Client
	for _, instance := range []string{"", staticMember} {
		options := []kgo.Opt{
			kgo.SeedBrokers(s.bootstrap), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.ClientID("member" + instance),
			kgo.Balancers(kgo.RangeBalancer()), kgo.DisableAutoCommit(), kgo.HeartbeatInterval(100 * time.Millisecond),
		}
		if instance != "" {
			options = append(options, kgo.InstanceID(instance))
		}
		c, err := kgo.NewClient(options...)
		s.must(err)
		members = append(members, c)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.bootstrap))
	s.must(err)
	admin := kadm.NewClient(client)
	s.until("two members of "+group, func(ctx context.Context) (bool, error) {
		described, err := admin.DescribeGroups(ctx, group)
		if err != nil {
			return false, err
		}
		g := described[group]
		for _, m := range g.Members {
			if assigned, ok := m.Assigned.AsConsumer(); !ok || len(assigned.Topics) == 0 {
				return false, g.Err
			}
		}
		return g.State == "Stable" && len(g.Members) == len(members), g.Err
	})
	s.until("a commit of "+group, func(ctx context.Context) (bool, error) {
		offsets := map[string]map[int32]kgo.EpochOffset{topic: {0: {Epoch: -1, Offset: 4}, 1: {Epoch: -1, Offset: 1}, 2: {Epoch: -1, Offset: 2}}}
		done := make(chan error, 1)
		members[0].CommitOffsetsSync(ctx, offsets,
			func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, _ *kmsg.OffsetCommitResponse, err error) { done <- err })
		return true, <-done
	})
	return func() {
		for _, m := range members {
			m.Close()
		}
		_, err := admin.LeaveGroup(s.ctx, kadm.LeaveGroup(group).InstanceIDs(staticMember))
		s.must(err)
		client.Close()
	}
}

// timed produces records with timestamps one millisecond apart to partition 0 of a topic, in two batches.
func (s *scenario) timed(topic string, first int64) {
	s.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.bootstrap), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	s.must(err)
	defer client.Close()
	for half := range int64(2) {
		var records []*kgo.Record
		for i := range int64(10) {
			records = append(records, &kgo.Record{Topic: topic, Value: []byte("v"), Timestamp: time.UnixMilli(first + 10*half + i)})
		}
		s.must(client.ProduceSync(s.ctx, records...).FirstErr())
	}
}

// until polls until check reports true.
func (s *scenario) until(what string, check func(context.Context) (bool, error)) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	for {
		ok, err := check(ctx)
		if ok && err == nil {
			return
		}
		if ctx.Err() != nil {
			s.Fatalf("timed out after %v waiting for %s: %v", timeout, what, err)
		}
		time.Sleep(20 * time.Millisecond) // poll interval
	}
}
