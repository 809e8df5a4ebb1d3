package cluster

import (
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Client is a client's connection to the leader of one partition. It has one outstanding request at a time.
type Client struct {
	Name kafka.TopicPartition
	Call network.Call
	// epoch is the latest leader epoch that the client has seen. The client never returns to the leader of an older epoch (KIP-320).
	epoch kafka.LeaderEpoch
}

// Leader returns the destination of the next request. It returns nil while a request is outstanding or no leader is known.
func (c *Client) Leader(w *World) *Broker {
	if c.Call.Busy(w.Now) {
		return nil
	}
	leader, epoch := w.Brokers[w.Rand.IntN(len(w.Brokers))].LeaderOf(c.Name)
	if leader == kafka.NoLeader || epoch < c.epoch && !w.EpochLost(c.Name, c.epoch) {
		return nil
	}
	c.epoch = epoch
	return w.Brokers[leader]
}

// EpochLost reports whether a quorum recovery has discarded a leader epoch that none of the partition's replicas knew. A client that has received the epoch
// from a lost broker must be restarted (docs/internals/design/0011-lost-majority.md).
func (w *World) EpochLost(name kafka.TopicPartition, epoch kafka.LeaderEpoch) bool {
	return w.oldQuorum != nil && epoch > PartitionIn(w.Latest(), name).LeaderEpoch
}

// Request sends an append request and handles its response, unless the response arrives too late.
func (c *Client) Request(w *World, to *Broker, what func(q *Replica, respond func(kafka.Offset, error)), onResponse func(kafka.Offset, error)) {
	call := c.Call.Begin(w.Now)
	w.Net.Send(network.Client, to.Node(), func() {
		q, instance := to.Replica(c.Name), to.Starts
		if q != nil && q.OnAbandonedBranch() {
			return
		}
		respond := func(at kafka.Offset, err error) {
			if to.Starts != instance {
				return
			}
			if err != nil && q != nil && q.Deposed() {
				// The current leader may have the state that this one lacks. Clients cannot detect this, as in Apache Kafka.
				err = errcode.New(errcode.NotLeaderOrFollower, "error from a stale leader: %v", err)
			}
			w.Net.Send(to.Node(), network.Client, func() {
				if c.Call.Done(call) {
					onResponse(at, err)
				}
			})
		}
		if q == nil {
			respond(0, errcode.New(errcode.UnknownTopicOrPartition, "replica not found"))
			return
		}
		what(q, respond)
	})
}
