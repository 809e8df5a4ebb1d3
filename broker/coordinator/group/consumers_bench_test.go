package group

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// testConsumer is a consumer group member that accepts every assignment.
type testConsumer struct {
	q    *kmsg.ConsumerGroupHeartbeatRequest
	last *kmsg.ConsumerGroupHeartbeatResponse
}

func newTestConsumer(id int, topics []string) *testConsumer {
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID = 1, "readers", fmt.Sprint("reader-", id)
	q.RebalanceTimeoutMillis, q.SubscribedTopicNames, q.Topics = 60_000, topics, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return &testConsumer{q: q}
}

// beat sends a heartbeat and reports whether the member has a new assignment to acknowledge.
func (r *testConsumer) beat(b *testing.B, g *Groups) (more bool) {
	a := g.ConsumerGroupHeartbeat(context.Background(), testClient, r.q)
	if a.ErrorCode != 0 {
		b.Errorf("%s: %d %s", r.q.MemberID, a.ErrorCode, *a.ErrorMessage)
		return false
	}
	next := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	next.Version, next.Group, next.MemberID, next.MemberEpoch = 1, r.q.Group, r.q.MemberID, a.MemberEpoch
	if r.last = a; a.Assignment != nil {
		next.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range a.Assignment.Topics {
			next.Topics = append(next.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
	r.q = next
	return a.Assignment != nil
}

// joinConsumers creates ten topics and a group of the given size that subscribes to them.
func joinConsumers(b *testing.B, g *Groups, members, partitions int) (all []*testConsumer, topics []string) {
	d := image.NewDelta(image.Empty())
	for i := range 10 {
		id := kafka.TopicID{byte(i + 1)}
		topics = append(topics, fmt.Sprint("topic-", i))
		records := []record.Record{&record.TopicRecord{Name: topics[i], TopicID: id}}
		for n := range partitions / 10 {
			p := record.NewPartitionRecord()
			p.TopicID, p.PartitionID, p.Replicas, p.ISR, p.Leader = id, kafka.PartitionID(n), []kafka.BrokerID{1}, []kafka.BrokerID{1}, 1
			records = append(records, p)
		}
		for _, r := range records {
			if err := d.ReplayAt(1, r); err != nil {
				b.Fatal(err)
			}
		}
	}
	g.Follow(d.Changes(d.Apply(image.Position{Offset: 1})))
	for i := range members {
		all = append(all, newTestConsumer(i, topics))
	}
	settleConsumers(b, g, all, 0)
	return all, topics
}

// settleConsumers sends heartbeats until all members are at the latest epoch.
func settleConsumers(b *testing.B, g *Groups, all []*testConsumer, epoch int32) {
	for pending := all; len(pending) > 0 && !b.Failed(); {
		more := make([]bool, len(pending))
		const workers = 32
		runConcurrently(workers, func(w int) {
			for i := w; i < len(pending); i += workers {
				more[i] = pending[i].beat(b, g)
			}
		})
		for _, r := range all {
			epoch = max(epoch, r.last.MemberEpoch)
		}
		pending = nil
		for _, r := range all {
			if r.q.Topics != nil || r.last.MemberEpoch < epoch {
				pending = append(pending, r)
			}
		}
	}
}

// BenchmarkConsumers measures a coordinator with 1,000 members, 10,000 partitions and an in-memory log. "change" is the time for all members to reach
// the new epoch after one member joins or leaves. "heartbeat" is one heartbeat in a stable group.
func BenchmarkConsumers(b *testing.B) {
	m := memlog.New(b)
	g := newGroups(b, m, func(c *Config) { c.Group.Consumer.AssignmentMs = 0 })
	for g.commit("g", "t", 0, 0) != 0 {
		time.Sleep(time.Millisecond)
	}
	all, topics := joinConsumers(b, g, 1000, 10_000)
	b.Run("change", func(b *testing.B) {
		b.ReportAllocs()
		for i := range b.N {
			if i%2 == 0 {
				all = append(all, newTestConsumer(len(all), topics))
				all[len(all)-1].beat(b, g)
			} else {
				last := all[len(all)-1]
				all = all[:len(all)-1]
				last.q.MemberEpoch, last.q.Topics = -1, nil
				last.beat(b, g)
			}
			settleConsumers(b, g, all, all[0].last.MemberEpoch+1)
		}
	})
	b.Run("heartbeat", func(b *testing.B) {
		b.ReportAllocs()
		var next atomic.Int64
		b.SetParallelism(16)
		b.RunParallel(func(p *testing.PB) {
			own := all[int(next.Add(1))%len(all)]
			for p.Next() {
				own.beat(b, g)
			}
		})
	})
}
