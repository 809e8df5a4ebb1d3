package core

import (
	"cmp"
	"slices"

	"kvorum/internal/kafka"
)

// A parked replica fetch causes no traffic, so it neither proves nor disproves that a peer is reachable. The detector does not probe a peer while all
// fetches between the two brokers are parked. A write ends the parking, and the peer's silence counts from then.
//
// The controller needs a witness to fence a broker whose machine has failed. Each broker therefore keeps polling with a fixed number of its peers.

// witnessCount is the number of peers that keep polling. One of them may be in the active controller's process, and would then not count as a witness.
const witnessCount = 2

// Direction distinguishes the two kinds of replica fetches between this broker and a peer.
type Direction uint8

const (
	// Outbound fetches go from this broker to the peer, which is the leader.
	Outbound Direction = iota
	// Inbound fetches come from the peer, which is the follower.
	Inbound
)

// Link identifies the replica fetches in one direction.
type Link struct {
	Peer      kafka.BrokerID
	Direction Direction
}

// parkedFetches counts the parked fetches of a link, and the fetchers that the link has in total.
type parkedFetches struct {
	parked, fetchers int
	untilMs          int64 // the latest fetch is overdue after this time
}

// MayPark reports whether the fetches of a link may be parked. A witness observes this broker through its own fetches if it is a follower, and otherwise
// through the fetches of this broker.
func (d *Detector) MayPark(l Link) bool {
	if len(d.peers) <= witnessCount || !d.image.Broker(l.Peer).SupportsFastFailover() {
		return false
	}
	return !slices.Contains(d.witnesses, l)
}

// Park records that a fetch is parked until untilMs at the latest. fetchers is the number of fetchers of the link. Unpark must follow.
func (d *Detector) Park(l Link, fetchers int, untilMs int64) {
	d.parked[l] = parkedFetches{parked: d.parked[l].parked + 1, fetchers: fetchers, untilMs: untilMs}
}

// Unpark records that a fetch is no longer parked, so that traffic is expected again.
func (d *Detector) Unpark(l Link, nowMs int64) {
	if p := d.peers[l.Peer]; p != nil {
		d.excuseSilence(l.Peer, p, nowMs)
	}
	f := d.parked[l]
	if f.parked--; f.parked > 0 {
		d.parked[l] = f
	} else {
		delete(d.parked, l)
	}
}

// quiet reports whether no traffic is expected on a link, because it replicates no partition or all its fetches are parked.
func (d *Detector) quiet(l Link, nowMs int64) bool {
	partitions := d.leaders[l.Peer]
	if l.Direction == Inbound {
		partitions = d.followers[l.Peer]
	}
	f := d.parked[l]
	return partitions == 0 || f.parked >= f.fetchers && nowMs < f.untilMs
}

// parkedPeer reports whether no traffic is expected from a peer in either direction.
func (d *Detector) parkedPeer(id kafka.BrokerID, nowMs int64) bool {
	return d.quiet(Link{id, Outbound}, nowMs) && d.quiet(Link{id, Inbound}, nowMs)
}

// ParkedPeers returns the number of reachable peers with which all fetches are parked.
func (d *Detector) ParkedPeers(nowMs int64) (n int) {
	for id, p := range d.peers {
		if !p.unreachable && d.parkedPeer(id, nowMs) {
			n++
		}
	}
	return n
}

// excuseSilence restarts the timeout of a peer from which no traffic is expected. A peer that is already being probed must respond first.
func (d *Detector) excuseSilence(id kafka.BrokerID, p *peer, nowMs int64) {
	if p.probes == 0 && d.parkedPeer(id, nowMs) {
		*p = d.newPeer(p.epoch, nowMs)
	}
}

// chooseWitnesses updates the witnesses and returns the new ones. It prefers other racks, so that the witnesses survive the loss of this
// broker's rack. Within that preference, a hash spreads the role over the cluster and keeps the choice stable when other peers come and go.
func (d *Detector) chooseWitnesses() (added []Link) {
	type candidate struct {
		id   kafka.BrokerID
		rank uint64
	}
	var candidates []candidate
	self := d.image.Broker(d.cfg.Self)
	for id, p := range d.peers {
		b := d.image.Broker(id)
		if p.unreachable || !b.SupportsFastFailover() {
			continue
		}
		c := candidate{id, uint64(pairHash(d.cfg.Self, id))}
		if self != nil && self.Rack != nil && b.Rack != nil && *self.Rack == *b.Rack {
			c.rank += 1 << 32
		}
		candidates = append(candidates, c)
	}
	slices.SortFunc(candidates, func(a, b candidate) int { return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.id, b.id)) })
	var chosen []Link
	for _, c := range candidates[:min(len(candidates), witnessCount)] {
		if d.followers[c.id] > 0 {
			chosen = append(chosen, Link{c.id, Inbound})
		} else {
			chosen = append(chosen, Link{c.id, Outbound})
		}
	}
	added = slices.DeleteFunc(slices.Clone(chosen), func(l Link) bool { return slices.Contains(d.witnesses, l) })
	d.witnesses = chosen
	return added
}

// pairHash is a multiplicative hash of two broker IDs.
func pairHash(a, b kafka.BrokerID) uint32 {
	const goldenRatio = 0x9e3779b97f4a7c15
	h := (uint64(a)<<32 | uint64(uint32(b))) * goldenRatio
	return uint32((h ^ h>>32) * goldenRatio >> 32)
}
