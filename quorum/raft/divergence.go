package raft

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
)

// A block device snapshot preserves inodes, so a voter that is restored from one votes normally, and the quorum can lose committed entries.
// Dragonboat assumes that this cannot happen: a follower that has those entries acknowledges the new leader's conflicting entries without storing
// them. This file stops such a follower so that its entries can be recovered.

// errDiverged is the error for a replica whose committed entries conflict with the leader's.
var errDiverged = errors.New("the controllers have committed different metadata, probably because one of them was restored from an old disk snapshot: " +
	"keep this directory, do not force any leader election, and follow docs/operate/repair.md, \"The controllers have diverged\"")

// divergenceCheck compares the leader's entries with the entries that this replica knows to be committed.
type divergenceCheck struct {
	log     dragonboat.ReadonlyLogReader
	machine *machine
	nodeOf  func(ReplicaID) kafka.NodeID
	// committedAtStart also covers the empty entries that start a term, which the state machine never sees.
	committedAtStart uint64
	// term is the highest term that this replica has seen. The leader of an earlier term may lack committed entries.
	term atomic.Uint64
}

func newDivergenceCheck(log dragonboat.ReadonlyLogReader, m *machine, nodeOf func(ReplicaID) kafka.NodeID) *divergenceCheck {
	state, _ := log.NodeState()
	c := &divergenceCheck{log: log, machine: m, nodeOf: nodeOf, committedAtStart: state.Commit}
	c.term.Store(state.Term)
	return c
}

// contradiction describes how a received message conflicts with a committed entry. It returns "" if the message proves no conflict. It must see every
// message before Raft does.
func (c *divergenceCheck) contradiction(m *raftpb.Message) string {
	if m.Type == raftpb.RequestPreVote || m.Type == raftpb.RequestPreVoteResp {
		return "" // These carry a term that may never start.
	}
	// The term is read last, so it is at least the term in which these were committed.
	committed, state := max(c.committedAtStart, c.machine.applied.Load()), c.machine.state.Load()
	if c.raiseTerm(m.Term) > m.Term || m.Type != raftpb.Replicate {
		return ""
	}
	if state.Epoch == state.Base+kafka.LeaderEpoch(m.Term) && state.Leader != kafka.NoNode {
		if sender := c.nodeOf(ReplicaID(m.From)); sender != kafka.NoNode && sender != state.Leader {
			return fmt.Sprintf("controller %d leads term %d, which controller %d has already led", sender, m.Term, state.Leader)
		}
	}
	// In normal operation a leader sends only entries that are not committed yet, so the log is rarely read.
	for _, theirs := range m.Entries {
		if theirs.Index > committed {
			break
		}
		ours, err := c.log.Entries(theirs.Index, theirs.Index+1, math.MaxUint64)
		if err == nil && len(ours) == 1 && (ours[0].Term != theirs.Term || !bytes.Equal(ours[0].Cmd, theirs.Cmd)) {
			return fmt.Sprintf("the leader of term %d has a different entry at the committed index %d", m.Term, theirs.Index)
		}
	}
	return ""
}

// raiseTerm records a term and returns the highest term seen.
func (c *divergenceCheck) raiseTerm(term uint64) uint64 {
	for {
		highest := c.term.Load()
		if term <= highest || c.term.CompareAndSwap(highest, term) {
			return max(term, highest)
		}
	}
}

// checkDivergence withdraws this replica from the quorum if a message conflicts with a committed entry. It reports whether the messages may be
// delivered to Raft.
func (h *Host) checkDivergence(messages []raftpb.Message) bool {
	for i := range messages {
		if why := h.divergence.contradiction(&messages[i]); why != "" {
			h.leads.withdraw()
			select {
			case h.contradicted <- why:
			default: // One reason is enough.
			}
			return false
		}
	}
	return true
}

// limitCommits keeps a sole voter from announcing a commit that a power loss could undo. Dragonboat commits a sole voter's entries before it has
// persisted them, and sends them to observers at the same time. The next heartbeat announces the remaining commits.
func (h *Host) limitCommits(messages []raftpb.Message) {
	if !h.alone() {
		return
	}
	_, saved := h.divergence.log.GetRange()
	for i := range messages {
		if m := &messages[i]; m.Type == raftpb.Replicate {
			m.Commit = min(m.Commit, saved)
		}
	}
}

// noteDivergence persists the detected divergence, because a later leader may send nothing that reveals it. It runs on the watch goroutine.
func (h *Host) noteDivergence(ctx context.Context, why string) {
	h.file.Diverged = why
	if err := h.file.Write(h.cfg.Dir); err != nil {
		h.cfg.Logger.Error("raft: failed to write the membership file", "error", err)
	}
	h.announceDivergence(ctx)
	select {
	case h.diverged <- h.divergedError():
	default:
	}
}

// announceDivergence reports the divergence to the other voters, which cannot tell this controller from one that is merely down. A voter that is
// unreachable now receives the report when this controller is next started.
func (h *Host) announceDivergence(ctx context.Context) {
	var reports sync.WaitGroup
	for _, peer := range h.file.Replicas() {
		if peer == h.self {
			continue
		}
		reports.Go(func() {
			if _, err := h.transport.Exchange(ctx, peer.NodeID, membership.Exchange{Self: h.self, Diverged: true}); err != nil {
				h.cfg.Logger.Warn("raft: failed to report the divergence", "controller", peer.NodeID, "error", err)
			}
		})
	}
	reports.Wait()
}

// receiveDivergence accepts a voter's report that it has diverged. It is safe for concurrent use.
func (h *Host) receiveDivergence(peer Replica) {
	if !slices.Contains(*h.members.Load(), peer) {
		return
	}
	select {
	case h.peerDiverged <- peer:
	default: // The queue has room for a report from every voter.
	}
}

// notePeerDivergence persists a voter's report, so that a restart of this controller does not hide the fork. It runs on the watch goroutine.
func (h *Host) notePeerDivergence(peer Replica) {
	if slices.Contains(h.file.DivergedPeers, peer.ID()) {
		return
	}
	h.cfg.Logger.Error("raft: a controller has left the quorum because it has committed different metadata", "controller", peer.NodeID)
	peers := slices.DeleteFunc(slices.Clone(h.file.DivergedPeers), func(id ReplicaID) bool { return h.nodeOf(id) == kafka.NoNode })
	h.file.DivergedPeers = append(peers, peer.ID())
	if err := h.file.Write(h.cfg.Dir); err != nil {
		h.cfg.Logger.Error("raft: failed to write the membership file", "error", err)
	}
	h.divergedPeers.Store(new(h.file.DivergedPeers))
}

// DivergedVoters returns the other voters that have exited because they have committed different metadata. A voter is listed until it is removed or
// replaced. It is safe for concurrent use.
func (h *Host) DivergedVoters() (voters []kafka.NodeID) {
	if peers := h.divergedPeers.Load(); peers != nil {
		for _, id := range *peers {
			if node := h.nodeOf(id); node != kafka.NoNode {
				voters = append(voters, node)
			}
		}
	}
	return voters
}

func (h *Host) divergedError() error {
	return fmt.Errorf("raft: %s: %s: %w", h.cfg.Dir, h.file.Diverged, errDiverged)
}

// Diverged returns a channel that receives an error if the leader's log conflicts with entries that this replica knows to be committed. The replica
// then stops participating in the quorum and refuses to start again.
func (h *Host) Diverged() <-chan error { return h.diverged }
