package raft

import (
	"slices"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/transport"
)

// handler implements transport.Handler for a Host. All traffic between this replica and its peers passes through it.
type handler struct{ h *Host }

func (x handler) Exchange(request membership.Exchange) membership.Exchange {
	return x.h.handleExchange(request)
}

func (x handler) IsRemoved(peer ReplicaID) bool      { return x.h.wasRemoved(peer) }
func (x handler) RemovalReported()                   { wake(x.h.removal) }
func (x handler) Disconnected(peer ReplicaID)        { x.h.lost(peer) }
func (x handler) BeforeSnapshot()                    { x.h.machine.keepSnapshotDir() }
func (x handler) Withdrawn() bool                    { return x.h.elig.lost.Load() }
func (x handler) Outgoing(messages []raftpb.Message) { x.h.limitCommits(messages) }

func (x handler) Misdirected(sender kafka.NodeID, address string) {
	if x.h.members.Load() == nil {
		x.h.addresses.SetAdvertised(sender, address)
		x.h.boot.Load().RecordWitness(sender)
	}
}

func (x handler) MaySend(m *raftpb.Message, now time.Time) bool {
	return x.h.elig.maySend(m.Type, now) && x.h.elig.gate.Load().passes(m)
}

func (x handler) Keepalive(s transport.Silence, now time.Time) (raftpb.Message, bool) {
	return x.h.keepalive(s, now)
}

func (x handler) Incoming(sender ReplicaID, batch raftpb.MessageBatch, now time.Time) raftpb.MessageBatch {
	h := x.h
	if !h.checkDivergence(batch.Requests) {
		return raftpb.MessageBatch{}
	}
	h.leads.recordHeartbeats(batch.Requests)
	h.leads.tickState.recordMessages(sender, batch.Requests, now)
	gate := h.elig.gate.Load()
	batch.Requests = slices.DeleteFunc(batch.Requests, func(m raftpb.Message) bool { return !h.elig.mayReceive(m.Type) || !gate.passes(&m) })
	h.queueTimeoutNow(batch)
	return batch
}

// handleExchange responds to an exchange from another controller. It is safe for concurrent use.
func (h *Host) handleExchange(request membership.Exchange) membership.Exchange {
	if h.members.Load() == nil {
		return h.boot.Load().LocalView()
	}
	e := membership.Exchange{Self: h.self, Settled: true, Members: *h.members.Load(), Origin: h.file.Origin()}
	if request.Diverged {
		h.receiveDivergence(request.Self)
	}
	if request.Observe {
		h.addresses.SetAdvertised(request.Self.NodeID, request.Why)
		if e.Why = h.leaderRedirect(request.Self); e.Why != "" {
			e.Observe = true
			return e
		}
	}
	if request.Replace || request.Observe || request.Why == healthQuery {
		e.Why = h.handleMemberRequest(request)
		e.Members = *h.members.Load()
	} else if h.lacks(request.Why) {
		e.Why = logLacks
	}
	return e
}

// memberHandlers serve the requests of other controllers that need a running replica.
type memberHandlers struct {
	replace, observe func(Replica) error
	health           func() string
}

// handleMemberRequest performs a replace, observe or health request. It returns the reason if the request fails.
func (h *Host) handleMemberRequest(request membership.Exchange) (why string) {
	do := h.handlers.Load()
	if do == nil {
		return "this controller is starting or stopping"
	}
	if request.Observe {
		if err := do.observe(request.Self); err != nil {
			h.cfg.Logger.Debug("raft: rejected a request to join as an observer", "controller", request.Self.String(), "error", err)
			return err.Error()
		}
		return ""
	}
	if !request.Replace {
		return do.health()
	}
	if err := do.replace(request.Self); err != nil {
		h.cfg.Logger.Warn("raft: failed to replace a controller", "by", request.Self.String(), "error", err)
		return err.Error()
	}
	return ""
}
