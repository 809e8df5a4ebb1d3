package raft

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

const (
	// diskCheckInterval is how often a host that is low on disk space checks whether it should remain leader.
	diskCheckInterval = 100 * time.Millisecond
	// electionYield is how long a controller that is low on disk space or still replaying its log leaves an election to others. It spans several
	// election timeouts. If all controllers yield, one of them becomes leader after this time.
	electionYield = 2 * time.Second
	// transferTimeout is the time allowed for a leadership transfer. Raft aborts a transfer after one election timeout, and accepts no proposals during
	// it.
	transferTimeout = time.Second
	// transferRetryInterval is the delay after transfers to all other controllers have failed.
	transferRetryInterval = time.Minute
)

// eligibility tracks whether this replica can take part in Raft and act as leader, based on its disk and on log replay. Raft has no knowledge of
// either, and would keep sending heartbeats while nothing can be written.
type eligibility struct {
	// stalled is set while writes are blocked on disk space. Messages that only a leader or candidate sends are dropped, so that the other controllers
	// elect a leader among themselves.
	stalled atomic.Bool
	// lost is set if the replica's files were deleted or the replica has diverged. No message is sent or accepted from then on.
	lost atomic.Bool
	// gate restricts the votes of a replica that was restored from a copy. It is nil for any other replica.
	gate atomic.Pointer[voteGate]
	// low is set while disk space is low. Other controllers are preferred as leader.
	low atomic.Bool
	// behind is set until the controller has replayed the log that it had at startup or received. It cannot become active before then.
	behind atomic.Bool
	// sawLeader is set once a leader has been known since startup. It implies that other controllers were already running and may be ready to lead.
	sawLeader atomic.Bool
	// leaderless is the time since which no leader has been known, or nil if a leader is known.
	leaderless atomic.Pointer[time.Time]
}

// maySend reports whether a message may be sent. Dropping a message is always safe in Raft.
func (f *eligibility) maySend(t raftpb.MessageType, now time.Time) bool {
	if f.lost.Load() {
		return false
	}
	switch t {
	case raftpb.RequestVote, raftpb.RequestPreVote:
		// A RequestVote without a preceding pre-vote comes from a leadership transfer, so being behind blocks only pre-votes.
		yields := f.low.Load() || t == raftpb.RequestPreVote && f.behind.Load() && f.sawLeader.Load()
		if since := f.leaderless.Load(); yields && since != nil {
			yields = now.Sub(*since) < electionYield
		}
		return !yields && !f.stalled.Load()
	case raftpb.Heartbeat, raftpb.Replicate, raftpb.TimeoutNow, raftpb.RateLimit:
		return !f.stalled.Load()
	}
	return true
}

// mayReceive reports whether a message may be delivered. TimeoutNow is dropped while the disk is low or full, or the log is not replayed. The leader
// then tries the next controller.
func (f *eligibility) mayReceive(t raftpb.MessageType) bool {
	return t != raftpb.TimeoutNow || !f.low.Load() && !f.stalled.Load() && !f.behind.Load()
}

// watchDisk gives up leadership while this replica cannot write, or while it is low on disk space and another controller has more.
func (h *Host) watchDisk(ctx context.Context) {
	var next time.Time // time of the next transfer attempt
	attempts := 0
	for {
		changed := h.cfg.Disk.Changed()
		s := h.cfg.Disk.Status()
		h.applyDiskStatus(s)
		if s.State == diskspace.Enough && !s.Stalled {
			next, attempts = time.Time{}, 0
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return
			}
		}
		others := h.others()
		if !s.Stalled && len(others) > 0 && h.leads.now.Load().Self && !time.Now().Before(next) {
			if attempts == 0 {
				h.cfg.Logger.Warn("raft: low on disk space, transferring leadership", "reason", s.Problem())
			}
			if err := h.TransferLeadership(others[attempts]); err != nil {
				h.cfg.Logger.Debug("raft: leadership transfer failed", "error", err)
			}
			next = time.Now().Add(transferTimeout)
			if attempts++; attempts >= len(others) {
				next, attempts = time.Now().Add(transferRetryInterval), 0
			}
		}
		if !clock.Sleep(ctx, diskCheckInterval) {
			return
		}
	}
}

// retryOnFullDisk retries a write while the disk is full, like writes to the Raft log. A write that replaces an entire file is safe to repeat.
func (c *Config) retryOnFullDisk(write func() error) error {
	if c.Disk == nil {
		return write()
	}
	return vfs.RetryNoSpace(c.Disk.WaitToRetry, write)
}

// writeMembership persists this replica's membership file.
func (h *Host) writeMembership() error {
	return h.cfg.retryOnFullDisk(func() error { return h.file.Write(h.cfg.Dir) })
}

// Behind implements Quorum. If all remaining controllers were behind, the first one to catch up starts an election.
func (h *Host) Behind(behind bool) {
	if h.elig.behind.Swap(behind) && !behind && h.elig.sawLeader.Load() {
		h.leads.tickState.campaign()
	}
}

// applyDiskStatus propagates the disk status to the transport and the event loop.
func (h *Host) applyDiskStatus(s diskspace.Status) {
	h.elig.low.Store(s.State != diskspace.Enough)
	if h.elig.stalled.Swap(s.Stalled) == s.Stalled {
		return
	}
	if s.Stalled && h.leads.now.Load().Self {
		h.cfg.Logger.Warn("raft: cannot write to disk, giving up leadership", "reason", s.Problem())
	}
	h.leads.setWritable(!s.Stalled)
}

// others returns the node IDs of the other voters.
func (h *Host) others() (nodes []kafka.NodeID) {
	for _, r := range *h.members.Load() {
		if r != h.self {
			nodes = append(nodes, r.NodeID)
		}
	}
	return nodes
}
