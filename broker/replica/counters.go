package replica

import (
	"sync/atomic"

	"kvorum/broker/replica/core"
)

// counters holds replication and ISR counters, summed over all topics. The handlers count the traffic of clients, by topic.
type counters struct {
	replicationBytesOut                      atomic.Int64
	isrShrinks, isrExpands, failedISRUpdates atomic.Int64
	slowFollowerRemovals                     atomic.Int64
}

// Counts is a snapshot of the counters and the partition gauges. The names follow Apache Kafka's BrokerTopicMetrics and ReplicaManager metric groups.
type Counts struct {
	// Totals since startup.
	ReplicationBytesOut, ReplicationBytesIn                        int64
	ISRShrinks, ISRExpands, FailedISRUpdates, SlowFollowerRemovals int64
	// Current partition counts.
	Partitions, Leaders, UnderReplicated, UnderMinISR, AtMinISR, Offline int
}

// decided counts the outcome of an AlterPartition request.
func (c *counters) decided(o core.Outcome, grows bool) {
	switch {
	case o == core.Accepted && grows:
		c.isrExpands.Add(1)
	case o == core.Accepted:
		c.isrShrinks.Add(1)
	case o != core.Failed:
		c.failedISRUpdates.Add(1)
	}
}

// Counts reads the counters and computes the gauges by scanning all partitions.
func (ps *Partitions) Counts() Counts {
	c := &ps.counters
	out := Counts{
		ReplicationBytesOut: c.replicationBytesOut.Load(), ReplicationBytesIn: ps.fetchers.BytesIn(),
		ISRShrinks: c.isrShrinks.Load(), ISRExpands: c.isrExpands.Load(), FailedISRUpdates: c.failedISRUpdates.Load(),
		SlowFollowerRemovals: c.slowFollowerRemovals.Load(),
	}
	for _, p := range ps.Hosted() {
		out.Partitions++
		p.mu.Lock()
		switch l := p.leader; {
		case p.gone != nil:
			out.Offline++
		case p.coldLeader():
			out.Leaders++
		case l != nil:
			out.Leaders++
			out.UnderReplicated += one(l.UnderReplicated())
			out.UnderMinISR += one(l.UnderMinISR())
			out.AtMinISR += one(l.AtMinISR())
		}
		p.mu.Unlock()
	}
	return out
}

func one(b bool) int {
	if b {
		return 1
	}
	return 0
}
