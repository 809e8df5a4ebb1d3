package core

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// alterISR makes the leader of a partition request an ISR of its first n replicas.
func (c *faultCluster) alterISR(id kafka.PartitionID, n int) {
	topic := c.core.pending.TopicByName("t")
	p := topic.Partition(id)
	change := kmsg.AlterPartitionRequestTopicPartition{Partition: int32(id), LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: int32(p.PartitionEpoch)}
	for _, replica := range p.Replicas[:n] {
		change.NewISR = append(change.NewISR, int32(replica))
	}
	c.send(&kmsg.AlterPartitionRequest{
		Version: 2, BrokerID: int32(p.Leader), BrokerEpoch: int64(c.core.pending.Broker(p.Leader).Epoch),
		Topics: []kmsg.AlterPartitionRequestTopic{{TopicID: topic.ID, Partitions: []kmsg.AlterPartitionRequestTopicPartition{change}}},
	})
}

func TestISRExpansionsArePacedInLargeClusters(t *testing.T) {
	for _, tc := range []struct {
		name    string
		brokers int32
		minISR  string
		// then runs after three expansions. waiting is the number of batches that are not committed afterward.
		then    func(*faultCluster)
		waiting int
	}{
		{"small cluster", 9, "2", func(*faultCluster) {}, 0},
		{"writes wait for the third replica", 20, "3", func(*faultCluster) {}, 0},
		{"before the interval ends", 20, "2", func(c *faultCluster) { c.now += 2*pacingStepMs - 1; c.step(Tick{}) }, 2},
		{"at the wakeup", 20, "2", func(c *faultCluster) { c.now = c.core.wakeAt; c.step(Tick{}) }, 0},
		{"an ISR shrinks", 20, "2", func(c *faultCluster) { c.alterISR(4, 2) }, 0},
		{"a single replica gains a follower", 20, "2", func(c *faultCluster) { c.alterISR(3, 2) }, 0},
		{"many replies wait", 20, "2", func(c *faultCluster) {
			for range c.core.cfg.MaxParked/2 - 2 {
				c.send(&kmsg.ListPartitionReassignmentsRequest{})
			}
		}, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newFaultClusterOf(t, tc.brokers, tc.minISR)
			c.alterISR(3, 1)
			for id := range kafka.PartitionID(3) {
				c.alterISR(id, 2)
			}
			for id := range kafka.PartitionID(3) {
				c.alterISR(id, 3)
			}
			if tc.then(c); len(c.core.queue) != tc.waiting {
				t.Errorf("%d batches are not committed, want %d", len(c.core.queue), tc.waiting)
			}
		})
	}
}
