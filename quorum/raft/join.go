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
)

const (
	// tellTimeout bounds a question to one controller.
	tellTimeout = time.Second
	// silence is how long a controller hears nothing of raft before it tells the others
	// where it is: with the configured timings a leader speaks ten times in it.
	silence = time.Second
)

// ownAddress is where others reach this replica; "" if the configuration does not say.
func (h *Host) ownAddress() string {
	if p, ok := h.cfg.peer(h.self.NodeID); ok && dialable(p.RaftAddress) && len(p.RaftAddress) <= maxAddress {
		return p.RaftAddress
	}
	return ""
}

// tell asks a node to let this replica follow raft's log, which changes nothing for a member,
// and so tells it where this replica is.
func (h *Host) tell(ctx context.Context, node kafka.NodeID) (exchange, error) {
	ctx, cancel := context.WithTimeout(ctx, tellTimeout)
	defer cancel()
	return h.net.ask(ctx, node, exchange{self: h.self, observe: true, why: h.ownAddress()})
}

// tellLeader is tell, and goes on to the leader where the one that is asked knows it.
func (h *Host) tellLeader(ctx context.Context, node kafka.NodeID) (exchange, error) {
	e, err := h.tell(ctx, node)
	if err != nil || !e.observe {
		return e, err
	}
	text, address, _ := strings.Cut(e.why, "@")
	leader, err := strconv.ParseInt(text, 10, 32)
	if err != nil || leader < 0 {
		return e, fmt.Errorf("it names %q as the leader", e.why)
	}
	h.addresses.hear(kafka.NodeID(leader), address)
	if e, err = h.tell(ctx, kafka.NodeID(leader)); err == nil && e.observe {
		err = errors.New("there is no leader yet")
	}
	return e, err
}

// elsewhere is where a new replica is to ask instead of here, "" if it may ask here.
func (h *Host) elsewhere(by Replica) string {
	l := h.leads.now.Load()
	if l.Self || l.Leader == kafka.NoNode || slices.Contains(*h.members.Load(), by) {
		return ""
	}
	address, ok := h.addresses.of(l.Leader)
	if !ok {
		return ""
	}
	return fmt.Sprintf("%d@%s", l.Leader, address)
}

// join makes this replica a member without a vote of the running quorum of its peers, and
// notes it: raft has to know from its first start on how it began.
func (h *Host) join(ctx context.Context) error {
	b := h.boot.Load()
	for report := time.Now().Add(reportEvery); ; {
		for _, p := range h.cfg.Peers {
			if p.NodeID == h.self.NodeID {
				continue
			}
			e, err := h.tellLeader(ctx, p.NodeID)
			replaces := h.cfg.ReplacesLost && slices.ContainsFunc(e.members, func(r Replica) bool { return r.NodeID == h.self.NodeID })
			switch {
			case err == nil && !e.settled:
				err = errors.New("its own quorum is not formed yet")
			case err == nil && replaces:
				if e, err = h.askForPlace(ctx); err == nil {
					h.cfg.Logger.Info("raft: this controller replaces its lost directory in the quorum", "voters", fmt.Sprint(e.members))
					return h.takePlace(ctx, e)
				}
			case err == nil && e.why != "":
				err = errors.New(e.why)
			case err == nil:
				h.file = newMembership(h.cfg.ClusterID, h.self, e.members, e.origin)
				h.file.Join, h.file.Observer = true, true
				if err := h.writeMembership(); err != nil {
					return fmt.Errorf("raft: write the membership: %w", err)
				}
				h.publishMembers(e.members)
				h.cfg.Logger.Info("raft: this controller follows the quorum without a vote", "voters", fmt.Sprint(e.members))
				return nil
			}
			b.refused(p.NodeID, err)
		}
		if time.Now().After(report) {
			report = time.Now().Add(reportEvery)
			h.cfg.Logger.Info("raft: waiting for a quorum to join", "missing", describeMissing(b.missing()))
		}
		if !clock.Rest(ctx, replaceEvery) {
			return fmt.Errorf("raft: stopped while waiting for the quorum to join: %s", describeMissing(b.missing()))
		}
	}
}

// observe is the leader's part: it lets a new replica follow raft's log without a vote. An
// earlier one of the same node or directory that follows goes, if it is not running.
func (h *Host) observe(ctx context.Context, by Replica) error {
	if slices.Contains(*h.members.Load(), by) {
		return nil // it only tells where it is
	}
	return h.changeMembers(ctx, replaceTimeout, func(ctx context.Context, r *roster) error {
		if slices.Contains(r.voting, by) || slices.Contains(r.following, by) {
			return nil
		}
		if r.removed[by.ID()] {
			return errRemoved
		}
		for _, v := range r.voting {
			if v.NodeID == by.NodeID || v.DirectoryID == by.DirectoryID {
				return fmt.Errorf("%v is a voter; if its disk is lost, stop the new controller and run `kvorum storage replace-controller`", v)
			}
		}
		if err := h.cutImported(ctx); err != nil {
			return err
		}
		for _, f := range slices.Clone(r.following) {
			if f.NodeID != by.NodeID && f.DirectoryID != by.DirectoryID {
				continue
			}
			if err := h.removeLost(ctx, f, r.change); err != nil {
				return err
			}
			again, err := h.readRoster(ctx)
			if err != nil {
				return err
			}
			*r = *again
		}
		if len(r.voting)+len(r.following) >= MaxControllers {
			return fmt.Errorf("the quorum has %d members, and no more than that are possible", MaxControllers)
		}
		if err := h.node.SyncRequestAddNonVoting(ctx, ShardID, uint64(by.ID()), by.address(), r.change); err != nil {
			return fmt.Errorf("let %v follow: %w", by, err)
		}
		r.following = append(r.following, by)
		sortReplicas(r.following)
		h.cfg.Logger.Info("raft: a new controller follows the quorum without a vote", "controller", by.String())
		return nil
	})
}

// announce tells the others where this replica is while it hears nothing of raft: the leader
// may be a new one that has never dialed it, or look for it where it was. Who votes asks the
// others for their votes then, and its hello tells them. One without a vote has nothing to say.
func (h *Host) announce(ctx context.Context) {
	for clock.Rest(ctx, silence) {
		heard := time.Unix(0, h.factory.created.heard.Load())
		if h.leads.now.Load().Self || time.Since(heard) < silence {
			continue
		}
		for _, node := range h.others() {
			// Who does not answer is told again.
			if e, err := h.tell(ctx, node); err == nil && e.why == errRemoved.Error() {
				wake(h.expelled)
			}
		}
	}
}
