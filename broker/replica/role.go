package replica

import (
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// coreState converts a partition's state in an image into the input for the leader core.
func (ps *Partitions) coreState(a assignment, im *image.Image, minISR int) core.State {
	s := core.State{
		LeaderEpoch: a.state.LeaderEpoch, PartitionEpoch: a.state.PartitionEpoch, ISR: a.state.ISR, Adding: len(a.state.Adding),
		MinISR: min(minISR, establishedReplicas(a.state)), Interim: ps.interim(im),
	}
	s.Replicas = make([]core.Replica, len(a.state.Replicas))
	for i, id := range a.state.Replicas {
		r := core.Replica{ID: id, Epoch: kafka.NoBrokerEpoch}
		if b := im.Broker(id); b != nil {
			r.Epoch, r.Active, r.FastFailover = b.Epoch, b.Active(), b.SupportsFastFailover()
			if b.Rack != nil {
				r.Rack = *b.Rack
			}
		}
		s.Replicas[i] = r
	}
	return s
}

// establishedReplicas counts the replicas except those that a reassignment is adding and that have no complete copy. Writes must not wait for such a copy.
// An eligible leader replica counts, because it stays eligible only if nothing is committed without it.
func establishedReplicas(p *image.Partition) int {
	count := len(p.Replicas)
	for _, id := range p.Adding {
		if !slices.Contains(p.ISR, id) && !slices.Contains(p.ELR, id) {
			count--
		}
	}
	return count
}

// applyRole makes the partition a leader or a follower, as the image specifies.
func (p *Partition) applyRole(a assignment, s core.State) {
	defer p.reconsiderTier()
	p.trackLoss(a.state)
	p.observeTail(a.state)
	leads := a.state.Leader == p.owner.self
	p.mu.Lock()
	if leads == (p.leader != nil) && a.state.LeaderEpoch == p.epoch {
		p.imageChanged(s, p.owner.nowMs())
		p.mu.Unlock()
		return
	}
	outdated := a.state.LeaderEpoch < p.epoch
	p.mu.Unlock()
	if outdated {
		return
	}
	// Appends in the old epoch must complete before the new epoch begins.
	p.role.Lock()
	defer p.role.Unlock()
	// A loss or a directory failure may have stopped the partition since the caller checked.
	if p.fault() != nil || !p.closeGap(a) {
		return
	}
	// Both roles start from the log end offset, which other brokers then count as durable. An error has taken the log offline.
	_ = p.flushInRole()
	if leads {
		p.owner.fetchers.Remove(p)
		p.makeLeader(s)
		return
	}
	p.makeFollower(a.state)
	p.owner.fetchers.Assign(p, a.state.Leader)
}

// makeFollower makes the partition a follower (Partition.makeFollower in Apache Kafka). It does not truncate the log. The first fetch finds the diverging
// epoch.
func (p *Partition) makeFollower(state *image.Partition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.follower == nil {
		p.follower = core.NewFollower(state.LeaderEpoch)
	}
	p.leader, p.epoch = nil, state.LeaderEpoch
	p.follower.Elected(state.LeaderEpoch)
	p.traffic.Follow(p.owner.nowMs())
	p.wakeAll()
}

// makeLeader starts a leader epoch (Partition.makeLeader in Apache Kafka). It adds the epoch's start offset to the log's leader epoch cache before anything
// is served, so that followers can find where their logs diverge from this one.
func (p *Partition) makeLeader(s core.State) {
	end := p.Log().LogEnd()
	// An unfinished copy of a compacted log will never get the records on which its gaps rely. An error has taken the log offline.
	_ = p.Log().Deletions().InheritCompaction(deletion.Compaction{}, deletion.Absent, nil, end)
	p.Log().AssignEpochStart(s.LeaderEpoch, end)
	nowMs := p.owner.nowMs()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.epoch, p.follower = s.LeaderEpoch, nil
	if p.leader != nil {
		p.imageChanged(s, nowMs)
	} else {
		p.begin(s, end)
	}
	p.wakeAll()
}
