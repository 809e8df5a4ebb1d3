package raft

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/clock"
	"kvorum/quorum/raft/internal/transport"
	"kvorum/security/link"
)

// Raft takes silence for failure, but a replica is also silent while it waits for an fsync or for CPU time. Keepalives fill both gaps for a limited time:
// a replica whose disk is slow sends them itself, and the peers of a paused process generate them on its behalf.
// docs/internals/design/0025-stable-leadership.md explains each rule.

// fallbackStallTimeout applies if stall detection is disabled, because a leader that cannot write must still be replaced.
const fallbackStallTimeout = 4 * time.Second

// recordSync records that an fsync of the Raft log has returned. One step of Raft can need several.
func (h *Host) recordSync() { h.lastSync.Store(new(time.Now())) }

// diskStalled reports whether Raft, which last sent a message at raftSent, is stuck rather than slow.
func (h *Host) diskStalled(raftSent, now time.Time) bool {
	timeout, progress := fallbackStallTimeout, raftSent
	if disk := h.cfg.Disk; disk != nil {
		if s := disk.Status(); s.Stalled || s.Unresponsive {
			return true
		}
		timeout = cmp.Or(disk.StallTimeout(), timeout)
	}
	if synced := h.lastSync.Load(); synced != nil && synced.After(progress) {
		progress = *synced
	}
	return now.Sub(progress) > timeout
}

// keepalive returns the message to send on a silent route, if any. A follower only responds, and only to the leader of the latest term that it has seen,
// so a leader that was cut off or replaced gains nothing from it.
func (h *Host) keepalive(s transport.Silence, now time.Time) (m raftpb.Message, due bool) {
	isVoter := slices.ContainsFunc(*h.members.Load(), func(r Replica) bool { return r.ID() == s.To })
	if !isVoter || h.elig.lost.Load() || h.diskStalled(s.RaftSent, now) {
		return m, false
	}
	l, peer := h.leads.now.Load(), h.leads.tickState.contactWith(s.To)
	latest := max(l.Term, h.divergence.term.Load())
	if l.Self {
		return transport.Keepalive(h.id, s.To, l.Term, true), l.Term == latest
	}
	return transport.Keepalive(h.id, s.To, peer.term, false), peer.leads && peer.term == latest && peer.at.After(s.Sent)
}

// watchPauses checks the peers that this replica depends on whenever the ticker finds them silent.
func (h *Host) watchPauses(ctx context.Context) {
	for clock.Sleep(ctx, h.cfg.Timing.RTT) {
		select {
		case <-h.peersSilent:
		case <-ctx.Done():
			return
		}
		l := h.leads.now.Load()
		peers, _ := h.requiredPeers(l)
		var checks sync.WaitGroup
		for _, peer := range peers {
			checks.Go(func() { h.excusePause(ctx, l, peer) })
		}
		checks.Wait()
	}
}

// excusePause passes keepalives to Raft on behalf of a silent peer whose host accepts a connection but whose process does not react. It stops at the hang
// timeout. A machine that has vanished accepts nothing, and a process with a stalled disk reacts, so neither is excused.
func (h *Host) excusePause(ctx context.Context, l *Leadership, peer ReplicaID) {
	state, timing, start := h.leads.tickState, h.cfg.Timing, time.Now()
	last := state.contactWith(peer).at
	deadline := last.Add(h.cfg.HangTimeout)
	if !start.Before(deadline) {
		return
	}
	dialing, cancel := context.WithTimeout(ctx, timing.electionTimeout())
	defer cancel()
	conn, err := h.transport.DialHost(dialing, peer)
	if err != nil {
		return
	}
	defer conn.Close()
	for wait := timing.RTT; !link.Responds(conn, wait); wait = min(timing.heartbeatInterval(), max(timing.RTT, time.Until(deadline))) {
		if ctx.Err() != nil || h.leads.now.Load().Term != l.Term || h.elig.lost.Load() || state.contactWith(peer).at.After(last) {
			return
		}
		if !time.Now().Before(deadline) {
			h.cfg.Logger.Warn("raft: a controller's process is hanging", "controller", int32(h.nodeOf(peer)), "timeout", h.cfg.HangTimeout)
			if !l.Self {
				state.leaderFailed(l.Term)
			}
			return
		}
		state.excuse(peer, time.Now())
		h.injector.Receive(transport.Keepalive(peer, h.id, l.Term, !l.Self))
	}
}

// HasMajority implements Quorum. Excused peers do not count, and the result does not depend on Raft, which may be waiting for the disk.
func (h *Host) HasMajority() bool {
	l := h.leads.now.Load()
	if !l.Self {
		return false
	}
	peers, count := h.requiredPeers(l)
	// A follower's keepalive can be half an election timeout younger than the heartbeat that it responds to.
	return count == 0 || time.Since(h.leads.tickState.lastContact(peers, count, l.Term, contact.heard)) < h.cfg.Timing.electionTimeout()*3/2
}
