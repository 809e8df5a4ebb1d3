//go:build linux

package site

import (
	"slices"
	"strings"
	"time"
)

// AllPartitions makes AllowGaps or AllowForks apply to the whole cluster.
const AllPartitions = ""

// Damaged reports whether any node is damaged.
func (c *Cluster) Damaged() bool {
	return slices.ContainsFunc(c.Nodes(), func(n *Node) bool { return n.Damaged.Load() })
}

// AllowGaps must be called before a replica may get a wrong log start offset. The guarantee lets consumers skip the prefix that a leader lacks.
func (c *Cluster) AllowGaps(partition string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gaps = append(c.gaps, partition)
}

// MayHaveGaps reports whether AllowGaps applies to a partition.
func (c *Cluster) MayHaveGaps(partition string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Contains(c.gaps, partition) || slices.Contains(c.gaps, AllPartitions)
}

// AllowForks must be called before a step that can make the partitions with a prefix set committed records aside.
func (c *Cluster) AllowForks(prefix string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forks = append(c.forks, prefix)
}

// MayHaveForked reports whether AllowForks applies to a partition, or the quorum has been recovered.
func (c *Cluster) MayHaveForked(partition string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.MetadataReverted.Load() || slices.ContainsFunc(c.forks, func(prefix string) bool { return strings.HasPrefix(partition, prefix) })
}

// Repaired ends everything that the damage of a round excuses.
func (c *Cluster) Repaired() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gaps, c.forks, c.repaired = nil, nil, time.Now()
	c.MetadataReverted.Store(false)
	for _, n := range c.nodes {
		n.Damaged.Store(false)
		n.Witnesses.Clear()
	}
}
