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

// shareMember is a member of the share group "queue".
type shareMember struct {
	client     *kgo.Client
	id         string
	epoch      int32
	assignment map[[16]byte][]int32
}

// heartbeat sends a heartbeat and retries until a coordinator responds.
func (m *shareMember) heartbeat(ctx context.Context, topics ...string) error {
	var last error
	for {
		q := kmsg.NewPtrShareGroupHeartbeatRequest()
		q.GroupID, q.MemberID, q.MemberEpoch = "queue", m.id, m.epoch
		if m.epoch == 0 {
			q.SubscribedTopicNames = topics
		}
		var a *kmsg.ShareGroupHeartbeatResponse
		at := kadm.NewClient(m.client).FindGroupCoordinators(ctx, q.GroupID)[q.GroupID]
		err := at.Err
		if err == nil {
			a, err = q.RequestWith(ctx, m.client.Broker(int(at.NodeID)))
		}
		if err == nil {
			err = kerr.ErrorForCode(a.ErrorCode)
		}
		switch {
		case err == nil:
			if m.epoch = a.MemberEpoch; a.Assignment != nil {
				m.assignment = map[[16]byte][]int32{}
				for _, t := range a.Assignment.TopicPartitions {
					m.assignment[t.TopicID] = t.Partitions
				}
			}
			return nil
		case ctx.Err() != nil:
			return errors.Join(last, err)
		case errors.Is(err, kerr.FencedMemberEpoch) || errors.Is(err, kerr.UnknownMemberID):
			return err
		}
		last = err
		time.Sleep(20 * time.Millisecond)
	}
}

// partitions returns the number of partitions assigned to the member.
func (m *shareMember) partitions() (n int) {
	for _, list := range m.assignment {
		n += len(list)
	}
	return n
}

// TestShareGroups checks that members share the partitions of a topic across coordinator failovers, and that admin requests can describe and alter
// the group's offsets.
func TestShareGroups(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	orders := kvorumtest.Topic{Name: "orders", Partitions: 4, Replicas: 3}
	for i := range 8 {
		orders.Records = append(orders.Records, &kgo.Record{Partition: int32(i % 4), Value: fmt.Append(nil, i)})
	}
	cluster := kvorumtest.StartCluster(t, 3, kvorumtest.Topics(orders),
		kvorumtest.Property("offsets.topic.replication.factor", "3"), kvorumtest.Property("share.coordinator.state.topic.num.partitions", "4"),
		kvorumtest.Property("share.coordinator.state.topic.replication.factor", "3"), kvorumtest.Property("share.coordinator.state.topic.min.isr", "1"))
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	members := []*shareMember{{client: client, id: "a"}, {client: client, id: "b"}}
	share := func(when string, want int) {
		t.Helper()
		for {
			n := 0
			for _, m := range members {
				if err := m.heartbeat(ctx, "orders"); err != nil {
					t.Fatalf("%s: %s: %v", when, m.id, err)
				}
				n += m.partitions()
			}
			if n == want && members[0].partitions() == 2 {
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	share("initially", 4)
	for id := 2; id <= 3; id++ {
		cluster.Stop(id)
		share(fmt.Sprintf("without broker %d", id), 4)
		if err := cluster.Start(ctx, id); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range members {
		m.epoch = -1
		if err := m.heartbeat(ctx); err != nil {
			t.Fatal(err)
		}
	}
	alter := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "queue", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "orders",
		Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: 1, StartOffset: 1}}}}}
	altered, err := alter.RequestWith(ctx, client)
	if err != nil || altered.ErrorCode != 0 || altered.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("%+v, %v", altered, err)
	}
	offsets := func() []kmsg.DescribeShareGroupOffsetsResponseGroupTopic {
		t.Helper()
		q := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "queue"}}}
		a, err := q.RequestWith(ctx, client)
		if err != nil || a.Groups[0].ErrorCode != 0 {
			t.Fatalf("%+v, %v", a, err)
		}
		return a.Groups[0].Topics
	}
	topics := offsets()
	if len(topics) != 1 || len(topics[0].Partitions) != 4 {
		t.Fatalf("%+v", topics)
	}
	for _, p := range topics[0].Partitions {
		if set := p.Partition == 1; p.StartOffset != map[bool]int64{true: 1, false: -1}[set] || p.Lag != map[bool]int64{true: 1, false: -1}[set] {
			t.Errorf("%+v", p)
		}
	}
	gone, err := (&kmsg.DeleteGroupsRequest{Groups: []string{"queue"}}).RequestWith(ctx, client)
	if err != nil || gone.Groups[0].ErrorCode != 0 {
		t.Fatalf("%+v, %v", gone, err)
	}
	if topics := offsets(); len(topics) != 0 {
		t.Errorf("deleted group still has offsets %+v", topics)
	}
}
