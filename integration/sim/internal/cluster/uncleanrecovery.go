package cluster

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

// query requests a broker's log ends. A controller's shell always reports an outcome, which arrives some time after the broker has responded.
func (c *controllerNode) query(q quorum.LogQuery) {
	c.w.Net.Send(c.node(), c.node(), func() {
		ev := c.w.Brokers[q.Broker].reportLogEnds(c, q)
		c.w.Net.Send(c.node(), c.node(), func() {
			c.inbox = append(c.inbox, ev)
			for key, end := range ev.Logs {
				c.logEnds[replicaKey{key, ev.Broker}] = end
			}
		})
	})
}

// reportLogEnds returns the broker's response, or a failure if the broker is unreachable.
func (b *Broker) reportLogEnds(c *controllerNode, q quorum.LogQuery) quorum.LogsReported {
	ev := quorum.LogsReported{Broker: b.ID, Round: q.Round, Logs: map[controller.PartitionKey]controller.LogEnd{}}
	if !b.Running() || !b.w.Net.Connected(c.node(), b.Node()) {
		ev.Problem = "silence"
		b.w.Event("log ends not reported")
		return ev
	}
	for _, key := range q.Partitions {
		for _, p := range b.Replicas {
			if p.TopicID == key.Topic && p.Name.Partition == key.Partition {
				last, epochs := p.Log.IntactEnd()
				ev.Logs[key] = controller.LogEnd{
					Broker: b.epoch, Current: p.Epoch, Last: last, Epochs: epochs, HighWatermark: min(p.Log.HighWatermark(), last.Offset), Gap: p.reportGap(),
					Lost: b.ledger.ReportTail(p.ledgerKey(), true), Unflushed: !b.w.Plan.Flush,
				}
			}
		}
	}
	b.w.Event("log ends reported")
	return ev
}

// checkLongest checks that no replica had reported a log that extends the log of the elected leader. LeaderCompleteness checks the choice between
// diverged logs.
func (c *controllerNode) checkLongest(topic kafka.TopicID, id kafka.PartitionID, old, now *image.Partition, is *image.Image) {
	reported := func(broker kafka.BrokerID) (controller.LogEnd, bool) {
		end, ok := c.logEnds[replicaKey{controller.PartitionKey{Topic: topic, Partition: id}, broker}]
		r := is.Broker(broker) // a broker that is fenced in the same step may have been fenced before the election
		return end, ok && r != nil && !r.Fenced && !r.InControlledShutdown && r.Epoch == end.Broker && end.Current == old.LeaderEpoch
	}
	leader, _ := reported(now.Leader)
	for _, other := range now.Replicas {
		end, ok := reported(other)
		if ok && end.Lost != nil && end.Lost.Committed > leader.Last.Offset {
			c.checkLossRecorded(topic, id, leader.Last.Offset, is)
		}
		if ok && end.Gap != nil && end.Gap.Committed > leader.Last.Offset {
			c.checkLossRecorded(topic, id, leader.Last.Offset, is)
		}
		if ok && end.Last.Offset > leader.Last.Offset && continues(end, leader.Last) {
			c.w.Failf("TheLongestLogLeads", "controller %d elected broker %d (log end %v) for partition %d, but the log of broker %d ends at %v",
				c.id, now.Leader, leader.Last, id, other, end.Last)
		}
	}
}

// continues reports whether a log contains all of another log that ends at the given position.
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
