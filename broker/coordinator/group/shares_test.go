package group

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// fakePersister is a share coordinator that calls onRequest and then accepts every request.
type fakePersister struct{ onRequest func() }

func (o fakePersister) Ask(_ context.Context, requests []sharestate.Op) []sharestate.Result {
	o.onRequest()
	return make([]sharestate.Result, len(requests))
}

// A group's next coordinator does not know about offsets that were set during the failover, and it starts the group from its configs. The request
// must therefore fail, so that the client retries.
func TestAlterShareOffsetsDuringCoordinatorChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g *Groups
		onRequest := func() {}
		m := memlog.New(t)
		g = newGroups(t, m, func(c *Config) { c.Persister = fakePersister{func() { onRequest() }} })
		d, p := image.NewDelta(image.Empty()), record.NewPartitionRecord()
		p.TopicID, p.PartitionID, p.Replicas, p.ISR, p.Leader = kafka.TopicID{1}, 0, []kafka.BrokerID{1}, []kafka.BrokerID{1}, 1
		for _, r := range []record.Record{&record.TopicRecord{Name: "orders", TopicID: p.TopicID}, p} {
			if err := d.ReplayAt(1, r); err != nil {
				t.Fatal(err)
			}
		}
		g.Follow(d.Changes(d.Apply(image.Position{Offset: 1})))
		alter := func() (topLevel, partition errcode.Code) {
			q := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "orders",
				Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 5}}}}}
			a := g.AlterShareGroupOffsets(context.Background(), testClient, q)
			if len(a.Topics) == 0 {
				return errcode.Code(a.ErrorCode), errcode.None
			}
			return errcode.Code(a.ErrorCode), errcode.Code(a.Topics[0].Partitions[0].ErrorCode)
		}
		synctest.Wait()
		if topLevel, partition := alter(); topLevel != errcode.None || partition != errcode.None {
			t.Errorf("got top-level error %v and partition error %v, want none", topLevel, partition)
		}
		onRequest = func() { g.Resign(0, 1000) }
		if topLevel, _ := alter(); topLevel != errcode.NotCoordinator {
			t.Errorf("got %v, want NOT_COORDINATOR", topLevel)
		}
	})
}
