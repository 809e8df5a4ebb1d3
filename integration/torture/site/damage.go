//go:build linux

package site

import "slices"

// AllPartitions is the argument of AllowGaps for a file that the logs of a log directory share.
const AllPartitions = ""

// Damaged reports whether any node is damaged.
func (c *Cluster) Damaged() bool {
	return slices.ContainsFunc(c.Nodes(), func(n *Node) bool { return n.Damaged.Load() })
}

// AllowGaps must be called before a replica loses a part of its log, or gets a wrong log start offset. The guarantee lets consumers skip such
// records until another replica reveals them.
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

// Repaired ends everything that the damage of a round excuses.
func (c *Cluster) Repaired() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gaps = nil
	c.MetadataReverted.Store(false)
	for _, n := range c.nodes {
		n.Damaged.Store(false)
		n.Witnesses.Clear()
	}
}
