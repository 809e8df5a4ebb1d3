package txn

import (
	"sync/atomic"

	"kvorum/broker/coordinator/statelog"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/coordinator/txn/core"
	"kvorum/internal/periodic"
)

// Metrics holds the coordinator's gauges and its counters since it started (TransactionMarkerChannelManager in Apache Kafka).
type Metrics struct {
	*statelog.Metrics
	// Ending is the number of transactions that are prepared but not complete.
	Ending atomic.Int64
	// Leaderless is the number of markers that are waiting because their partitions have no leader (UnknownDestinationQueueSize).
	Leaderless atomic.Int64
}

// Metrics returns the coordinator's metrics.
func (c *Coordinator) Metrics() *Metrics { return &c.metrics }

// countExpiry counts an append that reduces the number of transactional IDs. Only expiry removes an ID.
func countExpiry(n logcore.Note) {
	periodic.TransactionalIDExpiry.DoneIf(n.Kind == logcore.Appended && core.CountIDs(n.After) < core.CountIDs(n.Before))
}
