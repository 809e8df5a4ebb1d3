package core

import (
	"maps"
	"slices"

	"kvorum/internal/kafka"
)

// replicaKey identifies one replica of the metadata log. A node that has lost its disk returns as a different replica.
type replicaKey struct {
	ID        kafka.NodeID
	Directory kafka.DirectoryID
}

// replicaPosition is a replica's position according to its Fetches.
type replicaPosition struct {
	Offset         kafka.Offset
	LastFetchMs    int64 // milliseconds since the Unix epoch, or -1 if it has never fetched
	LastCaughtUpMs int64

	endAtLastFetch kafka.Offset
}

// replicaPositions tracks the fetch positions of brokers and controllers, for DescribeQuorum and for the propagation wait.
type replicaPositions struct {
	positions map[replicaKey]*replicaPosition
	progress  map[kafka.NodeID]progress // combined across all replicas of a node
}

// progress is a node's fetch progress.
type progress struct {
	reached kafka.Offset // highest fetch offset; the node has all records below it
	passed  kafka.Offset // highest offset that counts as seen under the Fetch rule
}

func newReplicaPositions() replicaPositions {
	return replicaPositions{positions: map[replicaKey]*replicaPosition{}, progress: map[kafka.NodeID]progress{}}
}

// begin clears all positions, because a new active controller has not received any Fetches.
func (r *replicaPositions) begin() {
	clear(r.positions)
	clear(r.progress)
}

// stepFetched records a replica's position (LeaderState.updateObserverState).
func (c *Core) stepFetched(ev Fetched) {
	if c.role != active {
		return
	}
	if c.reconfig.request != nil {
		c.scheduleVoterCheck() // the replica may have caught up
	}
	c.noteSteady(ev)
	key := replicaKey{ev.Replica, ev.Directory}
	p := c.replicas.positions[key]
	if p == nil {
		if len(c.replicas.positions) >= maxReplicas {
			return
		}
		p = &replicaPosition{LastFetchMs: -1, LastCaughtUpMs: -1}
		c.replicas.positions[key] = p
	}
	switch end := c.end(); {
	case ev.Offset >= end:
		p.LastCaughtUpMs = c.now
	case p.LastFetchMs >= 0 && ev.Offset >= p.endAtLastFetch:
		p.LastCaughtUpMs = max(p.LastCaughtUpMs, p.LastFetchMs)
	}
	p.endAtLastFetch = c.end()
	seen := ev.Offset
	if ev.Arriving {
		seen = min(seen, p.Offset)
	}
	p.Offset, p.LastFetchMs = ev.Offset, c.now
	c.brokers.recordFetch(ev)
	node := c.replicas.progress[ev.Replica]
	c.replicas.progress[ev.Replica] = progress{reached: max(node.reached, ev.Offset), passed: max(node.passed, seen)}
}

// fetchTimeoutMs is how long a node may go without fetching before it counts as stopped. Nodes fetch twice a second.
const fetchTimeoutMs = 5_000

// follows reports whether a node is, or may be, fetching the log. A new active controller assumes that all nodes are until they have had time to
// fetch.
func (c *Core) follows(id kafka.NodeID) bool {
	if c.now < c.reconfig.sinceMs+fetchTimeoutMs {
		return true
	}
	for key, p := range c.replicas.positions {
		if key.ID == id && c.now-p.LastFetchMs < fetchTimeoutMs {
			return true
		}
	}
	return false
}

// sorted returns the known replicas, sorted by node ID and then by directory ID.
func (r *replicaPositions) sorted() []replicaKey {
	return slices.SortedFunc(maps.Keys(r.positions), func(a, b replicaKey) int {
		if a.ID != b.ID {
			return int(a.ID) - int(b.ID)
		}
		return a.Directory.Compare(b.Directory)
	})
}
