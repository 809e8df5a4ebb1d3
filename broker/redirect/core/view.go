package core

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// Verdict is how a broker treats the client requests for a partition.
type Verdict uint8

const (
	// Serve means that requests are handled normally.
	Serve Verdict = iota
	// Refresh means that the partition may have a new leader, but this replica still replicates or is only a follower. Only fetches that find no records
	// fail, because consumers refresh their metadata only after an error. A write must not fail, because it may still be committed.
	Refresh
	// Redirect means that all requests fail with a retriable error.
	Redirect
)

// Leader is the leader of a partition in one leader epoch.
type Leader struct {
	ID    kafka.BrokerID
	Epoch kafka.LeaderEpoch
}

// PartitionKey identifies a partition.
type PartitionKey struct {
	Topic     kafka.TopicID
	Partition kafka.PartitionID
}

// View is the evidence that a broker's metadata is stale. It is immutable. A nil View redirects nothing.
type View struct {
	self kafka.BrokerID
	// suspects are the silent peers that may have replaced this broker recently. gone are all peers that have stopped fetching, including the suspects.
	suspects, gone []kafka.BrokerID
	// moved holds the current state of the partitions whose leadership or ISR membership this broker has lost, according to another broker.
	moved  map[PartitionKey]PartitionState
	behind bool
}

// Behind reports whether the broker's image is known to be stale.
func (v *View) Behind() bool { return v.behind }

// Suspects returns the unreachable peers that may have replaced this broker.
func (v *View) Suspects() []kafka.BrokerID { return v.suspects }

// Moved returns the number of partitions that this broker is known to have lost.
func (v *View) Moved() int { return len(v.moved) }

// Route returns the verdict for a partition of t, which may be nil. Except with Serve, it also returns the current leader, or kafka.NoLeader.
func (v *View) Route(t *image.Topic, id kafka.PartitionID) (Verdict, Leader) {
	if v == nil || t == nil || t.Partition(id) == nil {
		return Serve, Leader{}
	}
	p := t.Partition(id)
	if current, ok := v.replacement(t, id); ok {
		return Redirect, current.Leader
	}
	suspect := func(id kafka.BrokerID) bool { return slices.Contains(v.suspects, id) }
	fetches := func(id kafka.BrokerID) bool { return id != v.self && !slices.Contains(v.gone, id) }
	switch {
	case !slices.ContainsFunc(p.ISR, suspect):
		return Serve, Leader{}
	case p.Leader != v.self || slices.ContainsFunc(p.ISR, fetches):
		return Refresh, Leader{kafka.NoLeader, p.LeaderEpoch}
	}
	return Redirect, Leader{kafka.NoLeader, p.LeaderEpoch}
}

// replacement returns the latest known state of an existing partition, and whether this broker has lost the partition.
func (v *View) replacement(t *image.Topic, id kafka.PartitionID) (PartitionState, bool) {
	current, ok := v.moved[PartitionKey{t.ID, id}]
	if p := t.Partition(id); p.LeaderEpoch > current.Leader.Epoch {
		current.Leader, current.ISR = Leader{p.Leader, p.LeaderEpoch}, p.ISR
	}
	return current, ok && current.Leader.ID != v.self
}

// ISR returns the latest known ISR of an existing partition. It omits this broker once another one leads, because a tool that counted this replica could
// approve the shutdown of another one.
func (v *View) ISR(t *image.Topic, id kafka.PartitionID) []kafka.BrokerID {
	p := t.Partition(id)
	current, ok := v.replacement(t, id)
	if !ok || current.Leader.ID == kafka.NoLeader {
		return p.ISR
	}
	// Within a leader epoch, either the image or the report can be the older one.
	return slices.DeleteFunc(slices.Clone(current.ISR), func(id kafka.BrokerID) bool {
		return id == v.self || p.LeaderEpoch == current.Leader.Epoch && !slices.Contains(p.ISR, id)
	})
}

// MayCommit reports whether this broker leads a partition that is not redirected. A write to such a partition must not fail early.
func (v *View) MayCommit(t *image.Topic, id kafka.PartitionID) bool {
	if verdict, _ := v.Route(t, id); verdict == Redirect || t == nil {
		return false
	}
	p := t.Partition(id)
	return p != nil && p.Leader == v.self
}

// LeadsNone reports whether every partition of t that this broker has led is known to have another leader. It is false if t is nil.
func (v *View) LeadsNone(t *image.Topic) bool {
	if t == nil {
		return false
	}
	for id, p := range t.Partitions() {
		if verdict, leader := v.Route(t, id); p.Leader == v.self && (verdict != Redirect || leader.ID == kafka.NoLeader) {
			return false
		}
	}
	return true
}
