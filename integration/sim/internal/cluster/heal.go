package cluster

import (
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// EndFaults ends all faults and starts the nodes that are down. The cluster must then converge.
func (w *World) EndFaults() {
	w.Healing = true
	w.Tracef("all faults end")
	w.endFullStop()
	w.RunAll()
	if a := w.powerLossTrigger; a != nil && a.heal != nil {
		a.heal()
	}
	w.powerLossTrigger = nil
	w.endRecovery()
	w.StartNodes()
}

// QuorumStable reports whether the last quorum change is complete. It requires Plan.Quorums.
func (w *World) QuorumStable() bool {
	return w.quorum.isStable()
}

// AllUnfenced reports whether every broker is running, registered and unfenced.
func (w *World) AllUnfenced() bool {
	c := w.activeController()
	if c == nil {
		return false
	}
	for _, b := range w.Brokers {
		if me := c.state.Image.Broker(b.ID); me == nil || me.Fenced || me.Epoch != b.epoch || !b.Up {
			return false
		}
	}
	return true
}

// AllInSync reports whether every replica is in the ISR, both in the active controller's image and in each broker's image.
func (w *World) AllInSync() bool {
	c := w.activeController()
	if c == nil || !w.inSync(c.state.Image) {
		return false
	}
	for _, b := range w.Brokers {
		if !w.inSync(b.Image()) {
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
			if len(p.ISR) != BrokerCount || p.Leader == kafka.NoLeader {
				return false
			}
		}
	}
	return true
}

// AllReplicated reports whether every replica's log end offset equals the committed end offset.
func (w *World) AllReplicated() bool {
	for _, name := range w.Partitions() {
		for _, b := range w.Brokers {
			p := b.Replica(name)
			if p == nil || p.Log.LogEnd() != w.Committed(name).End {
				return false
			}
		}
	}
	return true
}
