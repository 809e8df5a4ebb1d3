// Package safestop decides when a pod may stop, and which pods a rollout must replace out of turn. The commands in package kubernetes supply the state of
// the cluster and carry out the decisions. docs/internals/design/0029-unattended-kubernetes.md explains the rules.
//
//kvorum:pure
package safestop

import (
	"fmt"
	"slices"
)

// Risk is what stopping a node would do to the cluster. A higher value takes precedence.
type Risk int

const (
	// Safe means that the quorum and all partitions keep accepting writes.
	Safe Risk = iota
	// Degraded means that writes already fail, or that the node cannot tell. A restart of the node may be the remedy.
	Degraded
	// Unsafe means that writes which succeed now would fail.
	Unsafe
)

// Verdict is the assessment of stopping one node.
type Verdict struct {
	Risk   Risk
	Reason string
	// WaitsFor lists the nodes whose return would make an Unsafe stop safe. It is empty if the node cannot tell their faults from its own.
	WaitsFor []int32
}

// And combines two assessments of the same stop.
func (v Verdict) And(other Verdict) Verdict {
	waitsFor := union(v.WaitsFor, other.WaitsFor)
	if other.Risk > v.Risk {
		v = other
	}
	v.WaitsFor = waitsFor
	return v
}

// Quorum is the state of the controllers.
type Quorum struct {
	// Configured lists the voters that the cluster was installed with. It has more than Voters while a controller is being replaced.
	Configured []int32
	// Voters is empty if no controller is active. CaughtUp lists the voters that have replicated the whole log since the check began.
	Voters, CaughtUp []int32
}

// Partition is a partition that has the stopping node in its ISR.
type Partition struct {
	Partition string
	Replicas  []int32
	// ISR includes the brokers in Failed, which do not respond or report a stalled disk.
	ISR, Failed []int32
	MinISR      int
}

// Cluster is the state in which a node is about to stop.
type Cluster struct {
	Node int32
	// Stopping lists the other nodes that have been allowed to stop. They count as down, although the cluster may not have noticed yet.
	Stopping   []int32
	Quorum     Quorum
	Partitions []Partition
}

// Assess returns the risk of stopping the node.
func (c *Cluster) Assess() Verdict {
	q := &c.Quorum
	if len(q.Voters) == 0 && slices.Contains(q.Configured, c.Node) {
		return Verdict{Risk: Degraded, Reason: "no controller is active"}
	}
	v := c.assessQuorum()
	failover := len(without(q.CaughtUp, c.Stopping...)) > len(q.Voters)/2
	for i := range c.Partitions {
		v = v.And(c.assessPartition(&c.Partitions[i], failover))
	}
	return v
}

func (c *Cluster) assessQuorum() Verdict {
	q := &c.Quorum
	remaining := without(without(q.CaughtUp, c.Stopping...), c.Node)
	// A single controller can never stop without an outage, so waiting would not help.
	needed := min(len(q.Voters)/2+1, max(len(q.Voters), len(q.Configured))-1)
	if !slices.Contains(q.Voters, c.Node) || len(remaining) >= needed {
		return Verdict{}
	}
	return Verdict{
		Unsafe, fmt.Sprintf("the quorum needs %d controllers, and only %d would remain", needed, len(remaining)),
		without(without(union(q.Voters, q.Configured), remaining...), c.Node),
	}
}

// assessPartition assesses one partition. Without failover, no controller can shrink its ISR or move its leadership.
func (c *Cluster) assessPartition(p *Partition, failover bool) Verdict {
	responding := without(p.ISR, p.Failed...)
	remaining := without(without(responding, c.Stopping...), c.Node)
	minISR := min(max(p.MinISR, 1), len(p.Replicas)) // as the leader computes it
	// A partition with no more replicas than its min ISR rejects writes during any restart, so it waits only for its other replicas.
	enough := len(remaining) >= min(minISR, len(p.Replicas)-1)
	switch {
	case enough && (failover || len(p.Replicas) == 1):
		return Verdict{}
	case len(remaining)+1 < minISR || !failover && len(responding) < len(p.ISR):
		return Verdict{Risk: Degraded, Reason: fmt.Sprintf("partition %s already rejects acks=all writes", p.Partition)}
	case !failover:
		return Verdict{Risk: Unsafe, Reason: fmt.Sprintf("no controller could remove the broker from the ISR of partition %s", p.Partition)}
	}
	return Verdict{
		Unsafe, fmt.Sprintf("partition %s needs %d replicas in sync, and only %d would remain", p.Partition, minISR, len(remaining)),
		without(without(p.Replicas, remaining...), c.Node),
	}
}

func union(a, b []int32) []int32 {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func without(ids []int32, excluded ...int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(excluded, id) })
}
