package cluster

import (
	"kvorum/broker/quorumrecovery"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/replay"
	"kvorum/quorum/raft/rafttest"
)

// When all controllers are lost, an operator starts a new quorum from the brokers' metadata (recoverer.go). A majority of the old controllers may
// return later and continue where they stopped. Their log is then longer than any broker's copy and contains decisions that no broker may follow.

// lostController is the first node number of the lost controllers.
const lostController = 200

// lostQuorum is a quorum that a quorum recovery has replaced.
type lostQuorum struct {
	group       *rafttest.Group
	proposals   []*rafttest.Proposal
	quorum      *changingQuorum
	controllers []*controllerNode
	all         []*controllerNode // the same controllers, not swapped out by within
	// informed holds the brokers that know of the other quorum. The lost quorum runs again between steps from and until.
	informed    map[kafka.BrokerID]bool
	from, until int
	// neverBegan marks the quorum of an abandoned recovery, which only the participating brokers know of.
	neverBegan bool
}

// controller returns the controller process with the given node number.
func (w *World) controller(n network.Node) *controllerNode {
	if n >= lostController {
		return w.oldQuorum.all[n-lostController]
	}
	return w.controllers[n-firstController]
}

// within runs f with a lost quorum swapped in as the current quorum.
func (w *World) within(p *lostQuorum, f func()) {
	w.exchange(p)
	defer w.exchange(p)
	f()
}

// exchange swaps a quorum with the current one.
func (w *World) exchange(p *lostQuorum) {
	w.group, p.group = p.group, w.group
	w.proposals, p.proposals = p.proposals, w.proposals
	w.quorum, p.quorum = p.quorum, w.quorum
	w.controllers, p.controllers = p.controllers, w.controllers
}

// stepOldQuorum performs the next actions of a lost quorum that has returned.
func (w *World) stepOldQuorum() {
	p := w.oldQuorum
	if p == nil || w.Step < p.from {
		return
	}
	w.within(p, func() {
		for _, c := range w.controllers {
			switch {
			case w.Step >= p.until && c.up:
				c.kill()
			case w.Step < p.until && !c.up:
				c.start()
				w.Event("lost controllers returned")
			case c.up:
				c.wakeUp()
				for range 4 {
					c.act()
				}
			}
		}
	})
}

// contactOldQuorum occasionally exposes a broker to the active controller of the lost quorum. The broker must not follow that controller if it took
// part in the recovery or follows the new quorum. There is no guarantee for brokers that reach the old controllers first.
func (b *Broker) contactOldQuorum() {
	p := b.w.oldQuorum
	if p == nil || b.w.Step < p.from || b.w.Step >= p.until || !p.informed[b.ID] || b.w.peerRand.IntN(3) > 0 {
		return
	}
	for _, c := range p.all {
		if !c.active() {
			continue
		}
		b.w.Event("broker reached a lost controller")
		if e := c.state.Epoch; e >= b.seenEpoch && !b.promise.Rejects(e) {
			b.w.Failf("OneQuorumDecides", "broker %d would follow controller %d (epoch %d) of an abandoned quorum, although it has seen epoch %d", b.ID, c.id, e,
				b.seenEpoch)
		}
	}
}

// recovered is a broker's durable state about quorum recoveries and the quorum that it follows.
type recovered struct {
	promise quorumrecovery.Promise
	// base is the snapshot at the start of the metadata log, or nil.
	base *replay.Snapshot
	// seenEpoch is the latest quorum epoch that the broker has seen, and answeredAt is the time of the last controller response.
	seenEpoch  kafka.LeaderEpoch
	answeredAt int64
}

// begins returns the start of the broker's metadata log.
func (b *Broker) begins() kafka.EpochOffset {
	if b.base == nil {
		return kafka.EpochOffset{Epoch: kafka.NoEpoch}
	}
	at := b.base.Image.At()
	return kafka.EpochOffset{Offset: at.Offset + 1, Epoch: at.Epoch}
}

// reload loads the base snapshot and the latest epoch when the broker starts.
func (b *Broker) reload() {
	if b.base != nil {
		b.replay.Load(*b.base)
	}
	b.seenEpoch = max(0, b.metadataEnd().Epoch)
}

// snapshotFor returns the snapshot for a broker whose log ends before the start of this controller's log. A broker's log that extends past that point
// must be part of this log.
func (c *controllerNode) snapshotFor(b *Broker, from kafka.Offset) *replay.Snapshot {
	q := c.w.quorum
	if q == nil || q.origin == nil || c.lost || b.base == q.origin {
		return nil
	}
	if end := q.origin.Image.At().Offset + 1; from >= end {
		c.w.Failf("CommittedMetadataStays", "broker %d would have to truncate committed metadata: its log ends at offset %d and the new log starts at offset %d",
			b.ID, from, end)
	}
	return q.origin
}

// acceptsEpoch reports whether the broker follows a controller that responds with the given epoch.
func (b *Broker) acceptsEpoch(epoch kafka.LeaderEpoch) bool {
	if b.w.quorum == nil {
		return true
	}
	if epoch < b.seenEpoch || b.promise.Rejects(epoch) {
		return false
	}
	b.seenEpoch, b.answeredAt = epoch, b.w.Now
	return true
}

// takeSnapshot replaces the broker's metadata log with a snapshot.
func (b *Broker) takeSnapshot(s *replay.Snapshot) {
	b.w.Tracef("broker %d loads the new quorum's snapshot", b.ID)
	b.w.Event("broker followed a new quorum")
	b.base, b.metadata, b.unsynced = s, nil, 0
	b.replay.Load(*s)
	b.promise = b.promise.Reached(s.Image.At().Epoch)
	if p := b.w.oldQuorum; !p.neverBegan {
		p.informed[b.ID] = true
	}
	b.w.oracle.committedImage(b.w, b.Image())
	if b.confirmed {
		b.publish()
	}
}
