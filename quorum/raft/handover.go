package raft

import (
	"context"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
)

const (
	// handOverTimeout limits how long a leader that is shutting down spends on the leadership transfer.
	handOverTimeout = 2 * time.Second
	// handOverPollInterval is how often the leader checks the progress of the transfer.
	handOverPollInterval = time.Millisecond
)

// HandOver prepares this controller for a clean shutdown. If it is the leader and a successor is available, it transfers leadership and returns once
// the successor is active, or after handOverTimeout. Without a transfer, the other controllers would start an election only after a timeout. A
// follower instead waits until it knows that its entries are committed. The caller must keep everything running until HandOver returns.
//
// A leader that starts a transfer makes no new proposals. It first waits for the outcomes of proposals in flight, and gives the followers a moment to
// apply them, because a replica with unapplied entries ignores TimeoutNow.
func (h *Host) HandOver(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	if !h.leads.now.Load().Self {
		h.awaitCommits(ctx)
		return
	}
	if len(h.successors()) == 0 {
		return
	}
	start := time.Now()
	h.proposer.suspended.Store(true)
	for h.proposer.inFlight.Load() > 0 && clock.Sleep(ctx, handOverPollInterval) {
	}
	t := h.cfg.Timing
	clock.Sleep(ctx, t.RTT)
	// Raft aborts a transfer after one election timeout and ignores other transfer requests until then. Its ticks may be late, so the request for each
	// successor is repeated.
	requestedAt, turn := time.Now(), time.Duration(t.Election+1)*t.RTT
	for again := requestedAt; !h.successorActive(); {
		next := h.successors()
		if len(next) == 0 {
			return
		}
		if now := time.Now(); h.leads.now.Load().Self && !now.Before(again) {
			if err := h.TransferLeadership(next[int(now.Sub(requestedAt)/turn)%len(next)]); err != nil {
				h.cfg.Logger.Debug("raft: leadership transfer failed", "error", err)
			}
			again = now.Add(t.heartbeatInterval())
		}
		if !clock.Sleep(ctx, handOverPollInterval) {
			h.cfg.Logger.Info("raft: timed out waiting for another controller to take over leadership", "waited", time.Since(start))
			return
		}
	}
	h.awaitLogCommitted(ctx, t)
	h.cfg.Logger.Info("raft: leadership transferred, another controller leads", "node", int32(h.State().Leader), "after", time.Since(start))
}

// awaitCommits waits until this follower has applied its entire Raft log, including entries that the other controllers just committed without it. The
// leader's next heartbeat carries the commit index. As after awaitLogCommitted, offline readers of the directory can then rely on those entries. If
// the leader is stopping too, a new leader, possibly this controller, must be elected first. If no other controller is reachable, awaitCommits does
// not wait.
func (h *Host) awaitCommits(ctx context.Context) {
	log, err := h.node.GetLogReader(membership.ShardID)
	if err != nil {
		return // Raft has already stopped
	}
	clock.Sleep(ctx, h.cfg.Timing.RTT)
	_, last := log.GetRange()
	for h.store.AppliedIndex() < last && len(h.successors()) > 0 && clock.Sleep(ctx, handOverPollInterval) {
	}
}

// awaitLogCommitted waits until this controller knows that all entries in its Raft log are committed. The new leader appends entries of its own, and
// announces their commit in its heartbeats. Offline readers of the directory, such as `metadata export`, can then rely on those entries. Under load
// there is always another uncommitted entry, so the wait is limited to a few heartbeats.
func (h *Host) awaitLogCommitted(ctx context.Context, t Timing) {
	ctx, cancel := context.WithTimeout(ctx, 5*t.heartbeatInterval())
	defer cancel()
	log, err := h.node.GetLogReader(membership.ShardID)
	if err != nil {
		return // Raft has already stopped
	}
	for still := uint64(0); still <= t.Heartbeat && clock.Sleep(ctx, t.RTT); still++ {
		if _, last := log.GetRange(); h.store.AppliedIndex() < last {
			still = 0
		}
	}
}

// successorActive reports whether another controller is the Raft leader and has become active.
func (h *Host) successorActive() bool {
	l, s := h.leads.now.Load(), h.State()
	return !l.Self && l.Leader != kafka.NoNode && s.Leader == l.Leader && s.Epoch >= s.Base+kafka.LeaderEpoch(l.Term)
}

// successors returns the other reachable controllers, longest log first. Ties go to the controller that has been connected the longest. A controller
// that has just started may still be replaying its log, and no controller would be active during the replay.
func (h *Host) successors() (nodes []kafka.NodeID) {
	for _, p := range h.transport.Connected(*h.members.Load()...) {
		nodes = append(nodes, p.NodeID)
	}
	return nodes
}
