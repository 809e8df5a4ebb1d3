package sim

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/quorum/controller"
	quorum "kvorum/quorum/core"
)

type replicaKey struct {
	controller.PartitionKey
	broker kafka.BrokerID
}

// query asks a broker where its logs end. The shell of a controller always has an
// outcome to report; it comes some time after the broker has spoken.
func (c *controllerNode) query(q quorum.LogQuery) {
	c.w.send(c.node(), c.node(), func() {
		ev := c.w.brokers[q.Broker].tell(c, q)
		c.w.send(c.node(), c.node(), func() {
			c.inbox = append(c.inbox, ev)
			for key, end := range ev.Logs {
				c.told[replicaKey{key, ev.Broker}] = end
			}
		})
	})
}

// tell is what the broker says, if it says anything.
func (b *broker) tell(c *controllerNode, q quorum.LogQuery) quorum.LogsTold {
	ev := quorum.LogsTold{Broker: b.id, Round: q.Round, Logs: map[controller.PartitionKey]controller.LogEnd{}}
	if cut := b.w.network.cut; !b.up || b.paused || cut[[2]node{c.node(), b.node()}] > 0 || cut[[2]node{b.node(), c.node()}] > 0 {
		ev.Problem = "silence"
		b.w.event("log ends not told")
		return ev
	}
	for _, key := range q.Partitions {
		for _, p := range b.partitions {
			if p.topicID == key.Topic && p.name.Partition == key.Partition {
				ev.Logs[key] = controller.LogEnd{
					Broker: b.epoch, Current: p.epoch, Last: kafka.EpochOffset{Epoch: p.log.LatestEpoch(), Offset: p.log.LogEnd()},
					Epochs: p.log.NewestEpochs(), HighWatermark: p.log.HighWatermark(),
				}
			}
		}
	}
	b.w.event("log ends told")
	return ev
}

// checkLongest checks that no replica had reported a log that continues the log of the elected leader. Between forked logs
// the choice is checked by LeaderCompleteness.
func (c *controllerNode) checkLongest(topic kafka.TopicID, id kafka.PartitionID, old, now *image.Partition, is *image.Image) {
	told := func(broker kafka.BrokerID) (controller.LogEnd, bool) {
		end, ok := c.told[replicaKey{controller.PartitionKey{Topic: topic, Partition: id}, broker}]
		r := is.Broker(broker) // who is fenced in the same step may have been so before the election
		return end, ok && r != nil && !r.Fenced && !r.InControlledShutdown && r.Epoch == end.Broker && end.Current == old.LeaderEpoch
	}
	leader, _ := told(now.Leader)
	for _, other := range now.Replicas {
		end, ok := told(other)
		if ok && end.Last.Offset > leader.Last.Offset && continues(end, leader.Last) {
			c.w.fail("TheLongestLogLeads", "controller %d elected broker %d, whose log ends at %v, for partition %d, and that of broker %d at %v",
				c.id, now.Leader, leader.Last, id, other, end.Last)
		}
	}
}

// continues reports whether a log has all of one that ends at a point.
func continues(log controller.LogEnd, from kafka.EpochOffset) bool {
	i := slices.IndexFunc(log.Epochs, func(s kafka.EpochStart) bool { return s.Epoch == from.Epoch })
	switch {
	case i < 0:
		return from.Offset == 0
	case i+1 < len(log.Epochs):
		return log.Epochs[i+1].Start >= from.Offset
	}
	return log.Last.Offset >= from.Offset
}
