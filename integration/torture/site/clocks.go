//go:build linux

package site

import (
	"cmp"
	"path/filepath"
	"time"

	"kvorum/internal/clock/jump"
)

type clockStep struct {
	offset    time.Duration
	healthy   time.Time // the end of the previous audit
	corrected time.Time // zero while the clock is wrong
}

// StepClock changes the server's wall clock, if its binary has hooks. The steps of one node must not overlap.
func (n *Node) StepClock(offset time.Duration) (correct func()) {
	c, step := n.Cluster, &clockStep{offset: offset}
	c.mu.Lock()
	defer c.mu.Unlock()
	step.healthy, c.clockSteps = c.repaired, append(c.clockSteps, step)
	n.setClock(offset)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		n.setClock(0)
		step.corrected = time.Now()
	}
}

func (n *Node) setClock(offset time.Duration) { n.Cluster.Site.Must(jump.Set(n.clockFile(), offset)) }

func (n *Node) clockFile() string { return filepath.Join(n.Dir, "clock") }

// ClockErrors returns by how much any node's clock has been slow and fast after a time. Neither is negative.
func (c *Cluster) ClockErrors(since time.Time) (slow, fast time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, step := range c.clockSteps {
		if step.corrected.IsZero() || step.corrected.After(since) {
			slow, fast = max(slow, -step.offset), max(fast, step.offset)
		}
	}
	return slow, fast
}

// EarlyExpiry returns by how much the offsets that were committed after a time may expire early. A coordinator with a slow clock errs by the delay of its
// last confirmation, which cannot reach back much further than the start of the round.
func (c *Cluster) EarlyExpiry(since time.Time) (early time.Duration) {
	const usualDelay = 10 * time.Second
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, step := range c.clockSteps {
		if end := cmp.Or(step.corrected, time.Now()); end.After(since) {
			early = max(early, min(-step.offset, end.Sub(step.healthy)+usualDelay))
		}
	}
	return early
}
