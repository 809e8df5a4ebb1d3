package raft

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/rules"
)

// Dynamic quorum reconfiguration.
//
// A new controller first joins the Raft group as an observer, at its own request (join.go). The active controller's event loop promotes observers and
// removes members according to the rules in quorum/voters. Raft applies one change at a time, and each change references the previous one, so a
// delayed request from an earlier leader is rejected.

const (
	// changeTimeout limits one attempt to change the membership. An attempt that is lost in a leader change blocks until its deadline, after which the
	// event loop retries.
	changeTimeout = time.Second
	// memberListInterval is the interval at which the leader refreshes its list of voters and observers.
	memberListInterval = time.Second
)

// Quorum changes the quorum membership. Host implements it. The event loop can also run without one.
type Quorum interface {
	// Observers returns the non-voting members, sorted by node ID. It returns nil unless this replica is the leader.
	Observers() []Member
	// Changes reports whether dynamic reconfiguration has been enabled. If so, the voter set in the log contains each controller's Raft address.
	Changes() bool
	// Begin enables dynamic reconfiguration.
	Begin(ctx context.Context) error
	// Promote makes an observer a voter.
	Promote(ctx context.Context, node kafka.NodeID, directory kafka.DirectoryID) error
	// Remove permanently removes a member from the quorum.
	Remove(ctx context.Context, node kafka.NodeID, directory kafka.DirectoryID) error
	// TransferLeadership requests a Raft leadership transfer to another node.
	TransferLeadership(node kafka.NodeID) error
	// SetAddresses sets the Raft addresses (host:port) of the nodes in the voter set.
	SetAddresses(addresses map[kafka.NodeID]string)
	// SetBrokerNodes sets the nodes that run a broker. Those nodes are notified of commits immediately.
	SetBrokerNodes(nodes map[kafka.NodeID]bool)
	// Behind sets whether this controller still has to replay a log that it had at startup or received from another controller. While it is behind, it
	// leaves elections to controllers that were already running.
	Behind(behind bool)
	// HasMajority reports whether this replica leads, and a majority has followed it within the last two election timeouts.
	HasMajority() bool
}

var _ Quorum = (*Host)(nil)

// memberList is the committed membership, including observers.
type memberList struct {
	voting, observers []Replica
	removed           map[ReplicaID]bool
	change            uint64 // ID that the next membership change must reference
}

// readMemberList reads the committed membership from the quorum. ctx must have a deadline.
func (h *Host) readMemberList(ctx context.Context) (*memberList, error) {
	m, err := h.node.SyncGetShardMembership(ctx, membership.ShardID)
	if err != nil {
		return nil, fmt.Errorf("read the membership: %w", err)
	}
	r := &memberList{change: m.ConfigChangeID, removed: make(map[ReplicaID]bool, len(m.Removed))}
	if r.voting, err = replicasAt(m.Nodes); err == nil {
		r.observers, err = replicasAt(m.NonVotings)
	}
	for id := range m.Removed {
		r.removed[ReplicaID(id)] = true
	}
	return r, err
}

// replicasAt parses dragonboat addresses into replicas, sorted by node ID.
func replicasAt(addresses map[uint64]string) ([]Replica, error) {
	var all []Replica
	for _, address := range addresses {
		r, err := membership.ParseAddress(address)
		if err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	membership.Sort(all)
	return all, nil
}

// publishMemberList publishes a member list unless a newer one has been published.
func (h *Host) publishMemberList(r *memberList) {
	if old := h.memberList.Load(); old == nil || old.change <= r.change {
		h.memberList.Store(r)
		h.removed.Store(&r.removed)
	}
}

// watchMemberList refreshes the member list while this replica is the leader. Polling is needed because dragonboat sends no notifications about observers or
// removed members. A follower reads only the removed members, and only after a replica that is not a voter has contacted it.
func (h *Host) watchMemberList(ctx context.Context) {
	for clock.Sleep(ctx, memberListInterval) {
		leader := h.leads.now.Load().Self
		if !leader {
			h.memberList.Store(nil)
		}
		if !h.unknownSender.Swap(false) && !leader {
			continue
		}
		once, cancel := context.WithTimeout(ctx, changeTimeout)
		if r, err := h.readMemberList(once); err == nil && leader {
			h.publishMemberList(r)
		} else if err == nil {
			h.removed.Store(&r.removed)
		}
		cancel()
	}
}

// Observers implements Quorum.
func (h *Host) Observers() []Member {
	r := h.memberList.Load()
	if r == nil || !h.leads.now.Load().Self {
		return nil
	}
	var out []Member
	for _, f := range r.observers {
		out = append(out, h.member(f))
	}
	return out
}

// wasRemoved reports whether a replica is known to have been removed from the quorum. Followers must report this too, because a replaced replica never
// dials its own node, which may be the leader.
func (h *Host) wasRemoved(id ReplicaID) bool {
	if removed := h.removed.Load(); removed != nil && (*removed)[id] {
		return true
	}
	if h.nodeOf(id) == kafka.NoNode {
		h.unknownSender.Store(true)
	}
	return false
}

// Changes implements Quorum.
func (h *Host) Changes() bool { return h.State().Level >= rules.ChangingQuorum }

// SetAddresses implements Quorum.
func (h *Host) SetAddresses(addresses map[kafka.NodeID]string) { h.addresses.SetLogged(addresses) }

// SetBrokerNodes implements Quorum.
func (h *Host) SetBrokerNodes(nodes map[kafka.NodeID]bool) { h.transport.SetBrokerNodes(nodes) }

// Begin implements Quorum.
func (h *Host) Begin(ctx context.Context) error {
	if h.Changes() {
		return nil
	}
	done := make(chan error, 1)
	h.propose(rules.Command{Kind: rules.RaiseLevel, Level: rules.ChangingQuorum}, func(_ Outcome, err error) { done <- err })
	select {
	case err := <-done:
		if err == nil && !h.Changes() {
			err = errors.New("the quorum level was not raised")
		}
		return err
	case <-ctx.Done():
		return fmt.Errorf("raise the quorum level: %w", ctx.Err())
	}
}

// changeMembers runs one membership change on the leader. Changes are serialized.
func (h *Host) changeMembers(ctx context.Context, timeout time.Duration, change func(context.Context, *memberList) error) error {
	h.replacing.Lock()
	defer h.replacing.Unlock()
	if err := ctx.Err(); err != nil || h.node == nil {
		return errors.Join(ErrClosed, err)
	}
	if l := h.leads.now.Load(); !l.Self {
		return fmt.Errorf("node %d is not the leader; the leader may be node %d", h.self.NodeID, l.Leader)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, err := h.readMemberList(ctx)
	if err == nil {
		err = change(ctx, r)
	}
	if err != nil {
		return err
	}
	h.publishMembers(slices.Clone(r.voting))
	r.change++ // a lower bound; any member list that was read earlier is older
	h.publishMemberList(r)
	return nil
}

// changeVoters changes the membership and waits until the other voters have applied the change.
func (h *Host) changeVoters(ctx context.Context, change func(context.Context, *memberList) error) error {
	if err := h.changeMembers(ctx, changeTimeout, change); err != nil {
		return err
	}
	h.awaitApplied(ctx, *h.members.Load())
	return nil
}

// Promote implements Quorum.
func (h *Host) Promote(ctx context.Context, node kafka.NodeID, directory kafka.DirectoryID) error {
	return h.changeVoters(ctx, func(ctx context.Context, r *memberList) error {
		if indexOf(r.voting, node, directory) >= 0 {
			return nil
		}
		i := indexOf(r.observers, node, directory)
		if i < 0 {
			return fmt.Errorf("node %d with directory %s is not a Raft observer", node, directory)
		}
		x := r.observers[i]
		voting := append(slices.Clone(r.voting), x)
		if !h.reachesMajority(voting) {
			return fmt.Errorf("cannot promote %v now: a majority of the resulting voters would not be reachable", x)
		}
		if err := h.syncBeforeAddingVoter(); err != nil {
			return err
		}
		if err := h.node.SyncRequestAddReplica(ctx, membership.ShardID, uint64(x.ID()), x.Address(), r.change); err != nil {
			return fmt.Errorf("promote %v to voter: %w", x, err)
		}
		r.voting, r.observers = voting, slices.Delete(r.observers, i, i+1)
		h.cfg.Logger.Info("raft: promoted a controller to voter", "controller", x.String(), "voters", len(voting))
		return nil
	})
}

// Remove implements Quorum.
func (h *Host) Remove(ctx context.Context, node kafka.NodeID, directory kafka.DirectoryID) error {
	return h.changeVoters(ctx, func(ctx context.Context, r *memberList) error {
		from := &r.voting
		i := indexOf(*from, node, directory)
		if i < 0 {
			from = &r.observers
			i = indexOf(*from, node, directory)
		}
		if i < 0 {
			return nil // already removed
		}
		x := (*from)[i]
		rest := slices.Delete(slices.Clone(*from), i, i+1)
		if x == h.self || from == &r.voting && !h.reachesMajority(rest) {
			return fmt.Errorf("cannot remove %v now: a majority of the remaining voters would not be reachable", x)
		}
		if err := h.node.SyncRequestDeleteReplica(ctx, membership.ShardID, uint64(x.ID()), r.change); err != nil {
			return fmt.Errorf("remove %v: %w", x, err)
		}
		*from, r.removed[x.ID()] = rest, true
		h.cfg.Logger.Info("raft: removed a controller from the quorum", "controller", x.String(), "voters", len(r.voting))
		return nil
	})
}

// indexOf returns the index of the replica with the given node and directory, or -1 if there is none.
func indexOf(replicas []Replica, node kafka.NodeID, directory kafka.DirectoryID) int {
	return slices.IndexFunc(replicas, func(r Replica) bool { return r.NodeID == node && r.DirectoryID == directory })
}

// reachesMajority reports whether this leader is connected to a majority of the given voters, counting itself.
func (h *Host) reachesMajority(voting []Replica) bool {
	n := 0
	for _, r := range voting {
		if r == h.self || len(h.transport.Connected(r)) > 0 {
			n++
		}
	}
	return 2*n > len(voting)
}
