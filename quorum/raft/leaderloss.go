package raft

import (
	"context"
	"errors"
	"syscall"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// When the leader's process dies, its connections close and its kernel refuses new ones. The followers then do not have to wait for an election
// timeout, and advance Raft's clock by one timeout instead (ticker.go). Nothing else about the election changes. A follower runs a pre-vote first,
// and any voter that still hears from the leader rejects it, so a firewall that refuses connections on the leader's behalf does no harm.

const (
	// dialsToProve and pauseToProve control the retries. A dying process closes its sockets one at a time, so it may briefly still accept connections.
	dialsToProve = 20
	pauseToProve = 5 * time.Millisecond
	// proofTimeout limits all attempts together. An unresponsive machine does not prove that the process has exited.
	proofTimeout = 300 * time.Millisecond
)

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
			if r.NodeID == l.Leader && r != h.self && h.processExited(ctx, r) {
				h.cfg.Logger.Info("raft: the leader's process has exited", "node", int32(r.NodeID))
				h.leads.tickState.leaderExited(l.Term)
			}
		}
	}
}

// processExited reports whether a replica's address refuses connections or is served by a newly started process, which cannot be the leader until it
// is elected again.
func (h *Host) processExited(ctx context.Context, r Replica) bool {
	ctx, cancel := context.WithTimeout(ctx, proofTimeout)
	defer cancel()
	for range dialsToProve {
		address, ok := h.net.resolve(r.NodeID)
		if !ok {
			return false
		}
		conn, err := h.net.dialAt(ctx, address, r.NodeID, r.ID(), purposeMessages)
		if err == nil {
			conn.Close()
			return false
		}
		if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, errStarting) {
			return true
		}
		if !clock.Sleep(ctx, pauseToProve) {
			return false
		}
	}
	return false
}
