package raft

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// In two cases a controller can start an election without waiting for the election timeout: if it is the only voter, or if it is the first controller
// of a new quorum, which cannot have a leader yet. The controller sends itself TimeoutNow, the message that a leader uses to transfer leadership.

const (
	// campaignInterval is the delay between repeated TimeoutNow messages. Raft ignores the message while it has unapplied entries.
	campaignInterval = time.Millisecond
	// campaignTimeout is how long TimeoutNow is repeated. After that, the controller waits for its normal election timeout.
	campaignTimeout = 5 * time.Second
	// peerCheckInterval is the delay between checks whether the other controllers are running. Each check opens a connection.
	peerCheckInterval = 10 * time.Millisecond
)

// campaignAlone makes the only voter in a quorum elect itself immediately. A shorter election timeout would have the same effect, but the timeout is
// fixed at startup, and more voters may be added later.
func (h *Host) campaignAlone(ctx context.Context) {
	for start := time.Now(); h.alone() && h.leads.now.Load().Leader == kafka.NoNode && time.Since(start) < campaignTimeout; {
		h.injector.Campaign()
		if !clock.Sleep(ctx, campaignInterval) {
			return
		}
	}
}

// alone reports whether this replica is the only voter.
func (h *Host) alone() bool {
	members := *h.members.Load()
	return len(members) == 1 && members[0] == h.self
}

// Alone reports whether this replica is the only voter and will remain so until the store has been fsynced. In that case it can commit its entire
// Raft log without other controllers.
func (h *Host) Alone() bool { return !h.hasOtherVoters.Load() && h.alone() }

// syncBeforeAddingVoter fsyncs everything that was applied while this replica was the only voter. It must be called before another replica becomes a
// voter. Alone returns false from then on.
func (h *Host) syncBeforeAddingVoter() error {
	h.hasOtherVoters.Store(true)
	if err := h.store.Sync(); err != nil {
		return fmt.Errorf("fsync the metadata log before adding a voter: %w", err)
	}
	return nil
}

// firstTerm is the Raft term of a new quorum before its first election.
const firstTerm = 1

// campaignFirst makes the first controller of a new quorum start an election as soon as a majority is running. If that election fails, the normal
// election timeout applies.
func (h *Host) campaignFirst(ctx context.Context) {
	members := *h.members.Load()
	if !h.formed || len(members) == 1 || members[0] != h.self {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, campaignTimeout)
	defer cancel()
	undecided := func() bool {
		l := h.leads.now.Load()
		return l.Leader == kafka.NoNode && l.Term <= firstTerm
	}
	for !h.majorityRuns(ctx, members) {
		if !undecided() || !clock.Sleep(ctx, peerCheckInterval) {
			return
		}
	}
	for undecided() {
		h.injector.Campaign()
		if !clock.Sleep(ctx, campaignInterval) {
			return
		}
	}
}

// queueTimeoutNow queues the TimeoutNow message of a received batch, if it has one, for redelivery.
func (h *Host) queueTimeoutNow(batch raftpb.MessageBatch) {
	if i := slices.IndexFunc(batch.Requests, func(m raftpb.Message) bool { return m.Type == raftpb.TimeoutNow }); i >= 0 {
		batch.Requests = slices.Clone(batch.Requests[i : i+1])
		select {
		case h.timeoutNow <- batch:
		default: // the previous TimeoutNow is still queued for redelivery
		}
	}
}

// redeliverTimeoutNow repeats a leader's TimeoutNow to the local Raft node. The leader sends it only once, and Raft ignores it while it has unapplied
// entries. The leader would then accept no proposals for an entire election timeout.
func (h *Host) redeliverTimeoutNow(ctx context.Context, deliver raftio.MessageHandler) {
	for {
		select {
		case call := <-h.timeoutNow:
			h.redeliver(ctx, call, deliver)
		case <-ctx.Done():
			return
		}
	}
}

// redeliver repeats the message until the leader's term ends. It stops well before the leader aborts the transfer and resumes leading.
func (h *Host) redeliver(ctx context.Context, call raftpb.MessageBatch, deliver raftio.MessageHandler) {
	by, limit := call.Requests[0], h.cfg.Timing.electionTimeout()/2
	for start := time.Now(); time.Since(start) < limit && clock.Sleep(ctx, campaignInterval); {
		if l := h.leads.now.Load(); l.Term != by.Term || l.Leader != h.nodeOf(ReplicaID(by.From)) {
			return
		}
		deliver(call)
	}
}

// majorityRuns reports whether this replica and the other members that accept Raft messages form a majority.
func (h *Host) majorityRuns(ctx context.Context, members []Replica) bool {
	running := 1
	for _, r := range members {
		if r != h.self && h.transport.Probe(ctx, r) == nil {
			running++
		}
	}
	return 2*running > len(members)
}
