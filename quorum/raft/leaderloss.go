package raft

import (
	"context"

	"kvorum/internal/kafka"
)

// When the leader's process dies, its connections close and its kernel refuses new ones. The followers then do not have to wait for an election
// timeout, and advance Raft's clock by one timeout instead (ticker.go). Nothing else about the election changes. A follower runs a pre-vote first,
// and any voter that still hears from the leader rejects it, so a firewall that refuses connections on the leader's behalf does no harm.

// lost is called when another replica's inbound message connection closes.
func (h *Host) lost(id ReplicaID) {
	if l := h.leads.now.Load(); !l.Self && l.Leader != kafka.NoNode && h.nodeOf(id) == l.Leader {
		wake(h.leaderDisconnected)
	}
}

// watchLeader checks whether the leader's process has exited each time a connection from the leader closes.
func (h *Host) watchLeader(ctx context.Context) {
	for {
		select {
		case <-h.leaderDisconnected:
		case <-ctx.Done():
			return
		}
		l := h.leads.now.Load()
		for _, r := range *h.members.Load() {
			if r.NodeID == l.Leader && r != h.self && h.transport.ProcessExited(ctx, r) {
				h.cfg.Logger.Info("raft: the leader's process has exited", "leader", int32(r.NodeID))
				h.leads.tickState.leaderFailed(l.Term)
			}
		}
	}
}
