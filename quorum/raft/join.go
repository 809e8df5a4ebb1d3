package raft

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/transport"
)

const (
	// reportEvery is the interval between log messages about the controllers that this one is waiting for.
	reportEvery = 5 * time.Second
	// exchangeTimeout limits one exchange with a controller.
	exchangeTimeout = time.Second
	// announceInterval is how long a controller goes without Raft messages before it announces its address to the others. With the configured timings, a
	// leader sends ten heartbeats in that time.
	announceInterval = time.Second
)

// requestObserve asks a node to add a replica of this node as an observer. For an existing member, the request only advertises this replica's address.
func (h *Host) requestObserve(ctx context.Context, node kafka.NodeID, by Replica) (membership.Exchange, error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	return h.transport.Exchange(ctx, node, membership.Exchange{Self: by, Observe: true, Why: h.transport.Advertised()})
}

// requestObserveAtLeader is like requestObserve, but follows a redirect to the leader.
func (h *Host) requestObserveAtLeader(ctx context.Context, node kafka.NodeID, by Replica) (membership.Exchange, error) {
	e, err := h.requestObserve(ctx, node, by)
	if err != nil || !e.Observe {
		return e, err
	}
	text, address, _ := strings.Cut(e.Why, "@")
	leader, err := strconv.ParseInt(text, 10, 32)
	if err != nil || leader < 0 {
		return e, fmt.Errorf("invalid leader redirect %q", e.Why)
	}
	if kafka.NodeID(leader) == h.self.NodeID {
		return e, fmt.Errorf("node %d reports that this node is the leader: %w", node, errStillRunning)
	}
	h.addresses.SetAdvertised(kafka.NodeID(leader), address)
	if e, err = h.requestObserve(ctx, kafka.NodeID(leader), by); err == nil && e.Observe {
		err = errors.New("there is no leader yet")
	}
	return e, err
}

// leaderRedirect returns the leader that a new replica must contact instead of this node, or "" if no redirect is needed.
func (h *Host) leaderRedirect(by Replica) string {
	l := h.leads.now.Load()
	if l.Self || l.Leader == kafka.NoNode || slices.Contains(*h.members.Load(), by) {
		return ""
	}
	address, ok := h.addresses.Of(l.Leader)
	if !ok {
		return ""
	}
	return fmt.Sprintf("%d@%s", l.Leader, address)
}

// join adds this replica to its peers' running quorum as an observer, and persists that fact. Raft must know on every startup how the replica
// originally joined.
func (h *Host) join(ctx context.Context) error {
	b, successor := h.boot.Load(), new(successorWatch)
	for report := time.Now().Add(reportEvery); ; {
		for _, p := range h.cfg.Peers {
			if p.NodeID == h.self.NodeID {
				continue
			}
			e, err := h.requestObserveAtLeader(ctx, p.NodeID, h.self)
			if err := h.checkSuccession(ctx, successor, e, err); err != nil {
				return err
			}
			switch {
			case err == nil && !e.Settled:
				err = errors.New("its quorum has not formed yet")
			case err == nil && e.Why != "":
				err = errors.New(e.Why)
			case err == nil:
				return h.completeJoin(e)
			}
			b.RecordFailure(p.NodeID, err)
		}
		if time.Now().After(report) {
			report = time.Now().Add(reportEvery)
			h.cfg.Logger.Info("raft: waiting for a quorum to join", "missing", b.Missing())
		}
		if !clock.Sleep(ctx, replaceEvery) {
			return fmt.Errorf("raft: stopped while waiting to join the quorum: %s", b.Missing())
		}
	}
}

// completeJoin persists the membership to which this replica was added as an observer.
func (h *Host) completeJoin(e membership.Exchange) error {
	h.file = membership.NewFile(h.cfg.ClusterID, h.self, e.Members, e.Origin)
	h.file.Join, h.file.Observer = true, true
	if err := h.writeMembership(); err != nil {
		return fmt.Errorf("raft: write the membership: %w", err)
	}
	h.publishMembers(e.Members)
	h.cfg.Logger.Info("raft: joined the quorum as an observer", "voters", fmt.Sprint(e.Members))
	return nil
}

// isVoter is part of the leader's response if the node of a new observer is already a voter. Other releases match this text.
const isVoter = " is a voter;"

// observe runs on the leader and adds a new replica as an observer. An earlier observer with the same node ID or directory ID is removed, provided
// that it is not running.
func (h *Host) observe(ctx context.Context, by Replica) error {
	if slices.Contains(*h.members.Load(), by) {
		return nil // an existing member is only advertising its address
	}
	return h.changeMembers(ctx, replaceTimeout, func(ctx context.Context, r *memberList) error {
		if slices.Contains(r.voting, by) || slices.Contains(r.observers, by) {
			return nil
		}
		if r.removed[by.ID()] {
			return transport.ErrRemoved
		}
		for _, v := range r.voting {
			if v.NodeID == by.NodeID || v.DirectoryID == by.DirectoryID {
				return fmt.Errorf("%v"+isVoter+" if its disk is lost, stop the new controller and run `kvorum storage replace-controller`", v)
			}
		}
		if err := h.compactImported(ctx); err != nil {
			return err
		}
		for _, f := range slices.Clone(r.observers) {
			if f.NodeID != by.NodeID && f.DirectoryID != by.DirectoryID {
				continue
			}
			if err := h.removeLost(ctx, f, r.change); err != nil {
				return err
			}
			again, err := h.readMemberList(ctx)
			if err != nil {
				return err
			}
			*r = *again
		}
		if len(r.voting)+len(r.observers) >= MaxControllers {
			return fmt.Errorf("the quorum already has the maximum of %d members", MaxControllers)
		}
		if err := h.node.SyncRequestAddNonVoting(ctx, membership.ShardID, uint64(by.ID()), by.Address(), r.change); err != nil {
			return fmt.Errorf("add %v as an observer: %w", by, err)
		}
		r.observers = append(r.observers, by)
		membership.Sort(r.observers)
		h.cfg.Logger.Info("raft: added a controller as an observer", "controller", by.String())
		return nil
	})
}

// announce advertises this replica's address while it receives no Raft messages. A new leader may never have dialed it, or may have an outdated
// address. A voter in this situation starts an election, and its hello advertises its address. An observer sends no Raft messages, so it needs this
// loop.
func (h *Host) announce(ctx context.Context) {
	for clock.Sleep(ctx, announceInterval) {
		lastContact := h.transport.LastContact()
		if h.leads.now.Load().Self || time.Since(lastContact) < announceInterval {
			continue
		}
		for _, node := range h.others() {
			// Failed requests are retried in the next round.
			if e, err := h.requestObserve(ctx, node, h.self); err == nil && e.Why == transport.ErrRemoved.Error() {
				wake(h.removal)
			}
		}
	}
}
