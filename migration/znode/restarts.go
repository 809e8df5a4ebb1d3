package znode

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"kvorum/internal/kafka"
)

// BrokerIDs returns the IDs of the brokers that are running or have a replica, in ascending order.
func (s *Snapshot) BrokerIDs() []kafka.BrokerID {
	found := map[kafka.BrokerID]bool{}
	for _, b := range s.Brokers {
		found[b.ID] = true
	}
	for i := range s.Topics {
		for _, p := range s.Topics[i].Partitions {
			for _, id := range p.Replicas {
				found[id] = true
			}
		}
	}
	return sortedKeys(found)
}

// Claimed reports whether a KRaft controller holds /controller.
func (s *Snapshot) Claimed() bool { return s.Controller != nil && s.Controller.Value.KRaftEpoch >= 0 }

// ApplyRestarts updates the partition states for the broker failures that the ZooKeeper controller did not handle before it was replaced. t is the tree
// from which s was decoded.
//
// A controller rewrites a partition's state when a member of the ISR fails, and again when that broker rejoins. A member whose registration is missing,
// or is newer than the state, may therefore have lost unflushed records without leaving the ISR. All of this evidence is in ZooKeeper, so it survives a
// failover of the KRaft controller.
func (s *Snapshot) ApplyRestarts(t *Tree) {
	registered := func(id kafka.BrokerID) int64 {
		if n, ok := t.Get(BrokerIDsPath + "/" + strconv.Itoa(int(id))); ok {
			return n.CreatedZxid
		}
		return math.MaxInt64
	}
	for i := range s.Topics {
		topic := &s.Topics[i]
		for id, state := range topic.States {
			if !state.Found || state.Leader == kafka.NoLeader {
				continue
			}
			written, _ := t.Get(StatePath(topic.Name, id))
			isr := slices.DeleteFunc(slices.Clone(state.ISR), func(b kafka.BrokerID) bool { return registered(b) > written.ModifiedZxid })
			if len(isr) == len(state.ISR) {
				continue
			}
			if len(isr) == 0 { // A controller that handles the restarts in order keeps the last broker in the ISR.
				isr = append(isr, slices.MaxFunc(state.ISR, func(a, b kafka.BrokerID) int { return cmp.Compare(registered(a), registered(b)) }))
			}
			if !slices.Contains(isr, state.Leader) {
				replicas := topic.Partitions[id].Replicas
				state.Leader = replicas[slices.IndexFunc(replicas, func(b kafka.BrokerID) bool { return slices.Contains(isr, b) })]
			}
			state.ISR, state.LeaderEpoch, state.Epoch = isr, state.LeaderEpoch+1, state.Epoch+1
			topic.States[id] = state
		}
	}
}
