package sim

import (
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// heal ends all faults and checks that the cluster converges. All brokers must be unfenced, every replica in sync, every batch acknowledged, and all
// replicas identical.
func (w *World) heal() {
	w.healing = true
	w.tracef("all faults end")
	w.endFullStop()
	for _, u := range w.open {
		u.end()
	}
	w.open = nil
	if a := w.powerLossTrigger; a != nil && a.heal != nil {
		a.heal()
	}
	w.powerLossTrigger = nil
	w.endRecovery()
	for _, c := range w.controllers {
		if !c.up {
			c.start()
		}
	}
	for _, b := range w.brokers {
		b.stopping = false
		if !b.up {
			b.start()
		}
	}
	if w.quorum != nil {
		w.runUntil("the last quorum change", w.quorum.isStable)
	}
	w.runUntil("completion of reassignments", w.allPlaced)
	w.recovered()
	if w.plan.Groups {
		w.compareGroups()
	}
	if w.plan.Shares {
		w.compareShares()
	}
	for _, name := range w.names() {
		for _, b := range w.brokers {
			w.oracle.compare(b.partition(name), 0, w.oracle.logs[name].end)
			w.oracle.findAll(b.partition(name))
			b.partition(name).compareCommitted(w.oracle.logs[name].end)
		}
	}
	w.runUntil("consumers to reach the log end", w.allConsumed)
}

// recovered waits until the cluster has fully recovered. On a timeout, it reports the first unmet condition.
func (w *World) recovered() {
	parts := []struct {
		what string
		done func() bool
	}{
		{"replicas on all brokers", w.allPlaced}, // a request that removes a replica may arrive late
		{"unfenced brokers", w.allUnfenced},
		{"replicas in sync", w.allInSync},
		{"acknowledgements", w.allAcknowledged},
		{"completed transactions", w.allEnded},
		{"fully replicated logs", w.allReplicated},
		{"a group coordinator with all commits", func() bool { return !w.plan.Groups || w.allCommitted() }},
		{"classic group members in one generation", func() bool { return !w.plan.Groups || w.allJoined() }},
		{"fully assigned consumer and streams groups", func() bool { return !w.plan.Groups || w.allSubscribed() }},
		{"a share group that has processed all records", w.allShared},
	}
	missing := ""
	w.runUntilWith("recovery", func() bool {
		for _, p := range parts {
			if !p.done() {
				missing = p.what
				return false
			}
		}
		return true
	}, func() string { return "first unmet condition: " + missing + "; " + w.describe() })
}

func (w *World) allUnfenced() bool {
	c := w.activeController()
	if c == nil {
		return false
	}
	for _, b := range w.brokers {
		if me := c.state.Image.Broker(b.id); me == nil || me.Fenced || me.Epoch != b.epoch || !b.up {
			return false
		}
	}
	return true
}

// allInSync reports whether every replica is in the ISR, both in the active controller's image and in each broker's image.
func (w *World) allInSync() bool {
	c := w.activeController()
	if c == nil || !w.inSync(c.state.Image) {
		return false
	}
	for _, b := range w.brokers {
		if !w.inSync(b.replay.Image()) {
			return false
		}
	}
	return true
}

func (w *World) inSync(im *image.Image) bool {
	if im.TopicCount() < len(w.topics()) {
		return false
	}
	for t := range im.Topics() {
		for _, p := range t.Partitions() {
			if len(p.ISR) != brokerCount || p.Leader == kafka.NoLeader {
				return false
			}
		}
	}
	return true
}

func (w *World) allAcknowledged() bool {
	for _, p := range w.producers {
		for _, l := range p.perPartition {
			if l.batch != nil {
				return false
			}
		}
	}
	return true
}

// allReplicated reports whether every replica's log end offset equals the committed end offset.
func (w *World) allReplicated() bool {
	for _, name := range w.names() {
		for _, b := range w.brokers {
			p := b.partition(name)
			if p == nil || p.log.LogEnd() != w.oracle.logs[name].end {
				return false
			}
		}
	}
	return true
}
