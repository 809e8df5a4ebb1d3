package cluster

import (
	"slices"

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
	if w.balancing != nil {
		w.balancing.endFaults()
	}
	w.StartNodes()
}

// QuorumStable reports whether the last quorum change is complete. It requires Plan.Quorums.
func (w *World) QuorumStable() bool {
	return w.quorum.isStable()
}

// AllUnfenced reports whether every broker in service is running, registered and unfenced.
func (w *World) AllUnfenced() bool {
	c := w.activeController()
	if c == nil {
		return false
	}
	for _, b := range w.inService() {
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
	for _, b := range w.inService() {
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
			if len(p.ISR) != replicationFactor || p.Leader == kafka.NoLeader {
				return false
			}
		}
	}
	return true
}

// AllReplicated reports whether every replica's log end offset equals the committed end offset.
func (w *World) AllReplicated() bool {
	for _, name := range w.Partitions() {
		for _, b := range w.Assigned(name) {
			p := b.Replica(name)
			if p == nil || p.Log.LogEnd() != w.Committed(name).End {
				return false
			}
		}
	}
	return true
}

// Assigned returns the brokers to which the latest metadata assigns a partition, in the order of their IDs.
func (w *World) Assigned(name kafka.TopicPartition) []*Broker {
	replicas := PartitionIn(w.Latest(), name).Replicas
	return slices.DeleteFunc(slices.Clone(w.Brokers), func(b *Broker) bool { return !slices.Contains(replicas, b.ID) })
}
