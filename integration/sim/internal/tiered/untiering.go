package tiered

import (
	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
)

// This file follows untiering.go and peers.go in broker/remote/replicatier.

func (b *broker) untieringDue() bool {
	config := b.log.Config()
	return b.leads() && b.log.Tiering().State().LacksPrefix() && config.DisablesTiering() && !config.Held
}

// peers describes the other replicas, as far as they respond in this broker's leader epoch.
func (b *broker) peers() (all []core.Peer) {
	for _, other := range b.w.brokers {
		if other == b {
			continue
		}
		p := core.Peer{Broker: other.id, Kvorum: true, Responded: other.up() && other.source() == b}
		if p.Responded {
			p.LogStart, p.LocalStart, p.End = other.log.LogStart(), other.log.LocalStart(), other.log.LogEnd()
			p.Tiered = other.image.config.Tiered && (other.lastTiered().Offset >= 0 || other.log.LogStart() == p.LocalStart)
		}
		all = append(all, p)
	}
	return all
}

// untier raises the leader's log start offset after tiered storage was disabled.
func (b *broker) untier(t *task) {
	w, epoch := b.w, b.image.epoch
	if !b.untieringDue() {
		return
	}
	start, known := b.log.LocalStart(), true
	if b.ledTiered != epoch {
		start, known = core.UntieredStart(start, b.peers())
	}
	permitted := w.oracle.untieredStart(b)
	if !known || start <= b.log.LogStart() {
		w.Event("leader waits for a longer replica")
		return
	}
	if !b.confirm(t) || !b.untieringDue() || b.image.epoch != epoch {
		return
	}
	w.Tracef("broker %d raises the log start offset to %d, because tiering is disabled", b.id, start)
	w.oracle.release(epoch, permitted)
	w.must(b.log.Deletions().AdvanceDurably(start))
}

// copyPrefix replaces the log of a follower that lacks its prefix with a copy of the leader's log. The follower's log must not diverge.
func (b *broker) copyPrefix(leader *broker) {
	w, start, end, highWatermark := b.w, leader.log.LogStart(), b.log.LogEnd(), b.log.HighWatermark()
	if !b.log.Tiering().State().LacksPrefix() || start < leader.log.LocalStart() || start >= b.log.LocalStart() ||
		end < leader.log.HighWatermark() || !w.Chance(10) {
		return
	}
	w.must(b.log.TruncateFullyAndStartAt(start))
	for b.log.LogEnd() < end {
		_, err := b.log.AppendFollower(leader.read(b.log.LogEnd(), 450), w.Now)
		w.must(err)
	}
	b.log.SetHighWatermark(highWatermark)
	w.must(b.log.Flush())
	w.Event("prefix copied")
	w.Tracef("broker %d copies its leader's log and has %s", b.id, b.describe())
}

// untieredStart returns the offset below which disabling tiered storage permits a leader to delete records. Only the leader of an epoch in which the
// topic was still tiered may delete the records that other replicas have.
func (o *oracle) untieredStart(leader *broker) kafka.Offset {
	local := leader.log.LocalStart()
	if o.epochs[leader.image.epoch].tiered {
		return local
	}
	start := local
	for _, b := range o.w.brokers {
		if !b.up() {
			return 0
		}
		if b.log.LogEnd() >= local {
			start = min(start, b.log.LocalStart())
		}
	}
	return start
}

// electLongest acts as the operator whom health tells to move the leadership to the replica with the most local records.
func (w *world) electLongest() string {
	if id := w.controller.image.leader; id == kafka.NoLeader || !w.leader().up() || !w.leader().untieringDue() {
		return ""
	}
	for _, b := range w.brokers {
		if c := &w.controller; b.up() && c.current().isr[b.id] && c.alive(b) && b.log.LocalStart() < w.leader().log.LocalStart() && w.Chance(4) {
			c.elect(b.id, c.current().isr)
			break
		}
	}
	return "the leader lacks its earliest records"
}
