package replica

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// SuspectLogs returns the logs on which the controller must not rely when it removes another replica. Every heartbeat calls it, so it takes no lock of a
// partition or a log, which can wait for a stalled disk.
func (ps *Partitions) SuspectLogs() (suspect protocol.SuspectLogs) {
	select {
	case <-ps.published:
	default:
		return protocol.SuspectLogs{All: true}
	}
	for _, p := range ps.Hosted() {
		if p.cold.Load() != nil || p.damaged() && p.mayBeReliedOn() {
			suspect.Add(p.topicID, p.name.Partition)
		}
	}
	return suspect
}

// damaged reports whether the log could not be opened, is offline or corrupt, or has a loss that the broker has not registered yet.
func (p *Partition) damaged() bool {
	if l := p.Log(); l == nil || l.Err() != nil || l.Corruptions().First() != nil || l.Tiering().NeedsSnapshot() {
		return true
	}
	r, lost := p.owner.losses.get(p)
	return lost && (r.stage == lossReported || r.stage == lossHeld)
}

// mayBeReliedOn reports whether the controller could remove an intact replica in favor of this one.
func (p *Partition) mayBeReliedOn() bool {
	im, self := p.owner.image.Load(), p.owner.self
	state, broker := im.Partition(p.topicID, p.name.Partition), im.Broker(self)
	switch {
	case state == nil, broker != nil && !broker.HasDirectory(state.Directory(self)):
		return false
	case len(state.ISR) <= 1 && (len(state.Replicas) == 1 || len(state.Adding) > 0):
		return false // A move off a damaged leader may never complete, so its cancellation must succeed.
	}
	return slices.Contains(state.ISR, self) || state.Leader == kafka.NoLeader
}
