package groups

import (
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/coordinator"
	"kvorum/internal/kafka"
)

// staleCoordinator is a scenario in which a group coordinator learns of its successor late. The broker starts a controlled shutdown, so another
// broker becomes the leader, but it receives no controller responses and keeps coordinating. Once the successor has committed past the old
// coordinator's last append, the old replica learns of the leader change, but its coordinator does not. The records that the coordinator is waiting
// for then appear to be committed.
type staleCoordinator struct {
	of *broker
	// end is the end offset of an append made after the coordinator was deposed, and at is its time in ms.
	end kafka.Offset
	at  int64
	// passed is true once the successor has committed past end. following is true once the old replica follows the successor.
	passed, following bool
	unblock           func() // unblocks the controllers' responses
}

// overtakeMs is the time within which the successor must commit past the append, so that the client is still waiting when the old replica has fetched
// the replacement records.
const overtakeMs = coordinator.CommitTimeoutMs / 3

// BeginStaleCoordinator starts the scenario by making another broker take over from the group coordinator.
func (w *Workload) BeginStaleCoordinator() {
	state := cluster.PartitionIn(w.Latest(), cluster.OffsetsPartition)
	if w.staleCoordinator != nil || state == nil || state.Leader == kafka.NoLeader {
		return
	}
	b := w.brokers[state.Leader]
	if b.coordinator == nil || !b.BeginShutdown() {
		return
	}
	w.Tracef("broker %d starts shutting down and receives no controller responses", b.ID)
	s := &staleCoordinator{of: b, unblock: w.BlockControllers(b.Broker)}
	w.staleCoordinator = s
	w.After(8000, func() { w.endStaleCoordinator(s) })
}

// watchedLog is a group coordinator's log whose appends the scenario observes.
type watchedLog struct {
	coordinator.Log
	b *broker
}

// Append implements statelog.Log. It records the end offset of a deposed coordinator's append.
func (l watchedLog) Append(records []byte, o logcore.AppendOptions) (kafka.Offset, error) {
	w := l.b.w
	first, err := l.Log.Append(records, o)
	if s := w.staleCoordinator; err == nil && s != nil && s.of == l.b && l.Deposed() && w.Now-s.at > overtakeMs {
		s.end, s.at = l.End(), w.Now
	}
	return first, err
}

// AdvanceStaleCoordinator lets the broker learn of its successor once the successor has committed far enough.
func (w *Workload) AdvanceStaleCoordinator() {
	s := w.staleCoordinator
	if s == nil || s.passed || w.Now-s.at > overtakeMs || w.Committed(cluster.OffsetsPartition).End < s.end {
		return
	}
	s.passed = true
	s.unblock()
	s.unblock = func() {}
	s.of.CancelMetadataFetch()
}

// delayResignation delays the coordinator's resignation and blocks new images until then.
func (w *Workload) delayResignation(b *broker) {
	s := w.staleCoordinator
	if s == nil || s.of != b || !s.passed || s.following || b.coordinator == nil {
		return
	}
	s.following = true
	s.unblock = w.BlockControllers(b.Broker)
	b.DelayElection(coordinator.CommitTimeoutMs)
	w.Event("coordinator resignation delayed")
	w.After(1500, func() { w.endStaleCoordinator(s) })
}

func (w *Workload) endStaleCoordinator(s *staleCoordinator) {
	if w.staleCoordinator == s {
		w.staleCoordinator = nil
		s.unblock()
		w.Restart(s.of.Broker)
	}
}
