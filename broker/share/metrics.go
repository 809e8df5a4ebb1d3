package share

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/share/core"
	"kvorum/internal/histogram"
)

// Counts holds the share group metrics accumulated since the broker started.
type Counts struct {
	// Acknowledged counts acknowledged records by core.AckType. The entry for gaps is not reported.
	Acknowledged [core.Renew + 1]atomic.Int64
	// Loads records share-partition load times.
	Loads histogram.Times

	fetches sync.Map // *Fetches by group; an entry is removed when the group's last session ends
}

// Counts returns the metrics of all groups.
func (s *Shares) Counts() *Counts { return &s.counts }

// Fetches holds the fetch metrics of one group.
type Fetches struct {
	All atomic.Int64
	// Percent is the sum, over all fetches, of the percentage of a fetch's partitions that returned records.
	Percent atomic.Int64
	// NonEmpty counts the fetches that returned records, and Waited is their total duration.
	NonEmpty, Waited atomic.Int64 // Waited is in nanoseconds
}

// fetched records a fetch. A group is tracked only after it first receives records, because until then a client can supply any group name.
func (c *Counts) fetched(group string, results []Result, took time.Duration) {
	given := 0
	for i := range results {
		if len(results[i].Acquired) > 0 {
			given++
		}
	}
	known, ok := c.fetches.Load(group)
	if !ok && given > 0 {
		known, _ = c.fetches.LoadOrStore(group, new(Fetches))
	} else if !ok {
		return
	}
	f := known.(*Fetches)
	f.All.Add(1)
	if given > 0 {
		f.Percent.Add(int64(100 * given / len(results)))
		f.NonEmpty.Add(1)
		f.Waited.Add(int64(took))
	}
}

// Fetches iterates over the groups that have received records and have members on this broker.
func (c *Counts) Fetches(yield func(group string, f *Fetches) bool) {
	c.fetches.Range(func(group, f any) bool { return yield(group.(string), f.(*Fetches)) })
}

func (c *Counts) acknowledged(all []core.Acknowledgement) {
	for _, a := range all {
		if len(a.Types) == 1 {
			c.Acknowledged[a.Types[0]].Add(int64(a.Last - a.First + 1))
			continue
		}
		for _, v := range a.Types {
			c.Acknowledged[v].Add(1)
		}
	}
}

// groupCounter is a counter per group. It has entries only for groups with a dead-letter topic.
type groupCounter struct{ byGroup sync.Map }

func (c *groupCounter) add(group string, n int64) {
	count, ok := c.byGroup.Load(group)
	if !ok {
		count, _ = c.byGroup.LoadOrStore(group, new(atomic.Int64))
	}
	count.(*atomic.Int64).Add(n)
}

// Each iterates over the groups and their counts.
func (c *groupCounter) Each(yield func(group string, n int64) bool) {
	c.byGroup.Range(func(group, n any) bool { return yield(group.(string), n.(*atomic.Int64).Load()) })
}

// InFlightStats describes the in-flight records of a share-partition.
type InFlightStats struct {
	Key
	Topic   string
	Records int64
	Batches int
	Expired int64 // acquisition locks that have expired since this broker became the leader
}

// InFlight returns the in-flight statistics of every active share-partition on this broker.
func (s *Shares) InFlight() (all []InFlightStats) {
	s.mu.Lock()
	partitions := slices.Collect(maps.Values(s.partitions))
	s.mu.Unlock()
	for _, p := range partitions {
		l := InFlightStats{Key: p.Key, Topic: p.name.Topic}
		if p.do(func() { l.Records, l.Batches, l.Expired = p.core.InFlight(), p.core.Units(), p.expired }) == nil {
			all = append(all, l)
		}
	}
	return all
}
