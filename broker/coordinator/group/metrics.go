package group

import (
	"sync/atomic"

	"kvorum/broker/coordinator/group/core"
	"kvorum/broker/coordinator/statelog"
	logcore "kvorum/broker/coordinator/statelog/core"
)

// Metrics holds the coordinator's counters since startup (GroupCoordinatorMetrics and the meters of GroupMetadataManager in Apache Kafka).
type Metrics struct {
	*statelog.Metrics
	Commits     atomic.Int64 // offsets committed
	Expirations atomic.Int64 // offsets expired
	Deletions   atomic.Int64 // offsets deleted
	Rebalances  atomic.Int64 // completed rebalances of classic groups
	// Rebalances started by groups of the other types.
	ConsumerRebalances, StreamsRebalances, ShareRebalances atomic.Int64
}

// Metrics returns the coordinator's counters.
func (g *Groups) Metrics() *Metrics { return &g.metrics }

func (m *Metrics) count(n logcore.Note) {
	if n.Kind != logcore.Appended {
		return
	}
	done := n.After.(*core.Core).Done.Minus(n.Before.(*core.Core).Done)
	m.Commits.Add(int64(done.Commits))
	m.Expirations.Add(int64(done.Expirations))
	m.Deletions.Add(int64(done.Deletions))
	m.Rebalances.Add(int64(done.Rebalances))
	m.ConsumerRebalances.Add(int64(done.ConsumerRebalances))
	m.StreamsRebalances.Add(int64(done.StreamsRebalances))
	m.ShareRebalances.Add(int64(done.ShareRebalances))
}
