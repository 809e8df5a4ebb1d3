//go:build linux

package site

import (
	"slices"
	"time"
)

// detectionTime is how long health may take to report a problem. The slowest detection that the manual states is 14 seconds, for an idle, stalled disk.
const detectionTime = 20 * time.Second

// Problem is a fault that `kvorum cluster health` must report.
type Problem struct {
	Description string
	// Warning, if set, is the text of a warning that is sufficient. Otherwise, the cluster must be unhealthy.
	Warning string
	// Node, if set, limits the problem to the time for which the node belongs to the cluster.
	Node *Node
	// Lapses is the number of consecutive checks that may overlook the problem.
	Lapses int

	since time.Time
}

// Expect declares a problem. Call resolved before the fault ends.
func (c *Cluster) Expect(p Problem) (resolved func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.since = time.Now()
	c.problems = append(c.problems, &p)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.problems = slices.DeleteFunc(c.problems, func(other *Problem) bool { return other == &p })
	}
}

// Unavailable declares that the node cannot do its work.
func (n *Node) Unavailable(reason string) (resolved func()) {
	return n.Cluster.Expect(Problem{Description: n.String() + " " + reason, Node: n})
}

// Problems returns the unresolved problems that were old enough to be detected at the given time.
func (c *Cluster) Problems(at time.Time) (problems []Problem) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.problems {
		if at.Sub(p.since) > detectionTime && (p.Node == nil || slices.Contains(c.nodes, p.Node) && !p.Node.Leaving.Load()) {
			problems = append(problems, *p)
		}
	}
	return problems
}
