package controller

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/image"
)

// A broker that is proven to have crashed (docs/internals/design/0004-fencing-crashed-brokers.md) is fenced before its session expires. The proof can
// be wrong if something between the controller and the broker closes connections on the broker's behalf. To ensure that a wrong proof never loses
// data, any election that could lose data is deferred for that broker's partitions until its session would have expired. A wrong proof then only
// causes leadership to move away and back.

// FenceDead fences a broker whose process is proven to have exited. It returns ok only if the broker is still registered with the given epoch and is
// not fenced. The records are the same, and in the same order, as for an expired session: the partitions first and the registration last. If the
// controller fails in between, the next controller therefore lets the broker's session expire. Only clean elections are performed. The decision is
// not atomic.
//
// The event loop calls Sessions.PresumeDead once it has accepted the decision.
func FenceDead(in Input, id kafka.BrokerID, epoch kafka.BrokerEpoch) (d Decision, ok bool) {
	b := in.Image.Broker(id)
	if b == nil || b.Epoch != epoch || b.Fenced {
		return Decision{}, false
	}
	pass := newPartitionPass(in)
	pass.singleVisit, pass.dead = true, id
	pass.fenceBroker(b)
	return pass.decision(), true
}

// ElectDeferred performs the elections that were deferred for a broker whose session has now expired. If id is kafka.NoLeader, it covers every
// leaderless partition. It performs at most maxElections, and more reports that some may remain. Call it with the brokers that
// Sessions.NextPresumedExpired returns. The decision is not atomic.
func ElectDeferred(in Input, id kafka.BrokerID) (d Decision, more bool) {
	pass := newPartitionPass(in)
	for ref, part := range partitionsOf(in.Image, id) {
		if !leaderless(part) {
			continue
		}
		if len(pass.records) >= maxElections {
			return pass.decision(), true
		}
		pass.updateOne(noUpdate, ref, part)
	}
	return pass.decision(), false
}

// replacesBeforeExpiry reports whether a registration may replace an incarnation whose session has not expired. Two conditions must hold. The registration
// must list the same directories, which means that the new process holds the locks that the old process held. The old process must also have closed
// its heartbeat connection, or never have had one to this controller. A fenced incarnation, which is in no ISR, must be known to have exited, because
// it may still be starting up.
func replacesBeforeExpiry(in Input, existing *image.Broker, dirs []kafka.DirectoryID) bool {
	if existing.Fenced {
		return in.Sessions.Exited(existing.ID, existing.Epoch)
	}
	same := len(dirs) > 0 && len(dirs) == len(existing.Directories) && sameSet(existing.Directories, dirs)
	return in.Settings.FenceOnDeath && (same || planted.Is(planted.ReplaceWithOtherDirectories)) &&
		(lostContact(in, existing) || planted.Is(planted.ReplaceBeforeDisconnect))
}

func lostContact(in Input, b *image.Broker) bool {
	return in.Sessions.LostContact(b.ID, b.Epoch, in.NowMs, in.Settings.SessionTimeoutMs)
}

// uncleanDeferred reports whether a partition is restricted to clean elections.
func (p *partitionPass) uncleanDeferred(part *image.Partition) bool {
	return !planted.Is(planted.PrematureUncleanElection) && slices.ContainsFunc(part.Replicas, func(id kafka.BrokerID) bool {
		return id == p.dead || p.presumed != nil && p.presumed(id)
	})
}
