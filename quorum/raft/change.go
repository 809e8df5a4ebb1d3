package raft

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/quorum/raft/rules"
)

// The quorum changes while it runs.
//
// A new controller first follows raft's log without a vote: it asks for that itself
// (join.go). The loop of the active controller gives it one, and takes away that of
// others, by the rules of quorum/voters. Raft makes one change at a time, and each names
// the last one: what an earlier leader has asked for is refused if it comes late.

const (
	// changeTimeout bounds one attempt to change the membership. One that is lost with a
	// leader would hang for its whole deadline; the loop tries again.
	changeTimeout = time.Second
	// rosterEvery is how often a leader looks who is a member, with and without a vote.
	rosterEvery = time.Second
)

// Quorum changes who belongs to the quorum. Host implements it; the loop may be without.
type Quorum interface {
	// Observers are the members without a vote, ordered by node id; nil on a replica that does
	// not lead.
	Observers() []Member
	// Changes reports whether the quorum has begun to change: then the voter set in the log
	// says where each controller takes raft messages.
	Changes() bool
	// Begin lets it. All controllers that run have to answer, but for one that is to be removed.
	Begin(ctx context.Context, except kafka.NodeID) error
	// Promote gives a member without a vote one.
	Promote(ctx context.Context, node kafka.NodeID, directory kafka.DirectoryID) error
	// Remove takes a member out of the quorum, for ever.
	Remove(ctx context.Context, node kafka.NodeID, directory kafka.DirectoryID) error
	// TransferLeadership asks raft to make another node its leader.
	TransferLeadership(node kafka.NodeID) error
	// Reach says where the nodes of the voter set take raft messages, as host:port.
	Reach(addresses map[kafka.NodeID]string)
	// Hasten names the nodes on which a broker runs: they hear at once what is committed.
	Hasten(nodes map[kafka.NodeID]bool)
	// Behind says whether this controller has yet to read a log that it found when it started, or got
	// from another one. Until then it leaves elections to others that were there before.
	Behind(behind bool)
}

var _ Quorum = (*Host)(nil)

// roster is the membership as the quorum has committed it.
type roster struct {
	voting, following []Replica
	removed           map[ReplicaID]bool
	change            uint64 // a change has to name it
}

// readRoster asks the quorum. ctx must have a deadline.
func (h *Host) readRoster(ctx context.Context) (*roster, error) {
	m, err := h.node.SyncGetShardMembership(ctx, ShardID)
	if err != nil {
		return nil, fmt.Errorf("read the membership: %w", err)
	}
	r := &roster{change: m.ConfigChangeID, removed: make(map[ReplicaID]bool, len(m.Removed))}
	if r.voting, err = replicasAt(m.Nodes); err == nil {
		r.following, err = replicasAt(m.NonVotings)
	}
	for id := range m.Removed {
		r.removed[ReplicaID(id)] = true
	}
	return r, err
}

// replicasAt are the replicas that dragonboat has by these addresses, ordered by node id.
func replicasAt(addresses map[uint64]string) ([]Replica, error) {
	var all []Replica
	for _, address := range addresses {
		r, err := parseAddress(address)
		if err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	sortReplicas(all)
	return all, nil
}

// keep publishes a roster unless there is a newer one.
func (h *Host) keep(r *roster) {
	if old := h.roster.Load(); old == nil || old.change <= r.change {
		h.roster.Store(r)
	}
}

// watchRoster keeps the roster of a leader current: nothing tells of members without a vote,
// and of those that were removed.
func (h *Host) watchRoster(ctx context.Context) {
	for clock.Rest(ctx, rosterEvery) {
		if !h.leads.now.Load().Self {
			h.roster.Store(nil)
			continue
		}
		once, cancel := context.WithTimeout(ctx, changeTimeout)
		if r, err := h.readRoster(once); err == nil {
			h.keep(r)
		}
		cancel()
	}
}

// Observers implements Quorum.
func (h *Host) Observers() []Member {
	r := h.roster.Load()
	if r == nil || !h.leads.now.Load().Self {
		return nil
	}
	var out []Member
	for _, f := range r.following {
		out = append(out, h.member(f))
	}
	return out
}

// wasExpelled reports whether the quorum has removed a replica, as far as a leader knows.
func (h *Host) wasExpelled(id ReplicaID) bool {
	r := h.roster.Load()
	return r != nil && r.removed[id]
}

// Changes implements Quorum.
func (h *Host) Changes() bool { return h.State().Level >= rules.ChangingQuorum }

// Reach implements Quorum.
func (h *Host) Reach(addresses map[kafka.NodeID]string) { h.addresses.read(addresses) }

// Begin implements Quorum. An older binary does not answer the question. One that nobody can reach is
// no reason to wait, as it may be lost for good: if it comes back and is an older one, it says that it needs
// the newer, and stops.
func (h *Host) Begin(ctx context.Context, except kafka.NodeID) error {
	if h.Changes() {
		return nil
	}
	for _, m := range *h.members.Load() {
		if m == h.self || m.NodeID == except {
			continue
		}
		if _, err := h.tell(ctx, m.NodeID); err != nil && !undialed(err) {
			return fmt.Errorf("controller %d does not answer, and when a quorum changes for the first time all controllers "+
				"that run have to be of a release that can follow: %w", m.NodeID, err)
		}
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("ask the other controllers: %w", err) // it may have cut the last ones short
	}
	done := make(chan error, 1)
	h.propose(rules.Command{Kind: rules.RaiseLevel, Level: rules.ChangingQuorum}, func(_ Outcome, err error) { done <- err })
	select {
	case err := <-done:
		if err == nil && !h.Changes() {
			err = errors.New("the quorum's level was not raised")
		}
		return err
	case <-ctx.Done():
		return fmt.Errorf("raise the quorum's level: %w", ctx.Err())
	}
}

// undialed reports whether an error is that no connection came about.
func undialed(err error) bool {
	var failed *net.OpError
	return errors.As(err, &failed) && failed.Op == "dial"
}

// changeMembers lets the leader change the membership, one change after the other.
func (h *Host) changeMembers(ctx context.Context, patience time.Duration, change func(context.Context, *roster) error) error {
	h.replacing.Lock()
	defer h.replacing.Unlock()
	if err := ctx.Err(); err != nil || h.node == nil {
		return errors.Join(ErrClosed, err)
	}
	if l := h.leads.now.Load(); !l.Self {
		return fmt.Errorf("node %d does not lead, node %d may", h.self.NodeID, l.Leader)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	r, err := h.readRoster(ctx)
	if err == nil {
		err = change(ctx, r)
	}
	if err != nil {
		return err
	}
	h.publishMembers(slices.Clone(r.voting))
	r.change++ // at least: what was read before is older
	h.keep(r)
	return nil
}

// changeVoters changes the membership and waits until the other voters have applied the change.
func (h *Host) changeVoters(ctx context.Context, change func(context.Context, *roster) error) error {
	if err := h.changeMembers(ctx, changeTimeout, change); err != nil {
		return err
	}
	h.awaitApplied(ctx, *h.members.Load())
	return nil
}

// Promote implements Quorum.
func (h *Host) Promote(ctx context.Context, node kafka.NodeID, directory kafka.DirectoryID) error {
	return h.changeVoters(ctx, func(ctx context.Context, r *roster) error {
		if indexOf(r.voting, node, directory) >= 0 {
			return nil
		}
		i := indexOf(r.following, node, directory)
		if i < 0 {
			return fmt.Errorf("node %d does not follow raft's log with directory %s", node, directory)
		}
		x := r.following[i]
		voting := append(slices.Clone(r.voting), x)
		if !h.reaches(voting) {
			return fmt.Errorf("%v gets no vote now: with it no majority could be reached", x)
		}
		if err := h.expectCompany(); err != nil {
			return err
		}
		if err := h.node.SyncRequestAddReplica(ctx, ShardID, uint64(x.ID()), x.address(), r.change); err != nil {
			return fmt.Errorf("give %v a vote: %w", x, err)
		}
		r.voting, r.following = voting, slices.Delete(r.following, i, i+1)
		h.cfg.Logger.Info("raft: a controller has a vote now", "controller", x.String(), "voters", len(voting))
		return nil
	})
}

// Remove implements Quorum.
func (h *Host) Remove(ctx context.Context, node kafka.NodeID, directory kafka.DirectoryID) error {
	return h.changeVoters(ctx, func(ctx context.Context, r *roster) error {
		from := &r.voting
		i := indexOf(*from, node, directory)
		if i < 0 {
			from = &r.following
			i = indexOf(*from, node, directory)
		}
		if i < 0 {
			return nil // it is done
		}
		x := (*from)[i]
		rest := slices.Delete(slices.Clone(*from), i, i+1)
		if x == h.self || from == &r.voting && !h.reaches(rest) {
			return fmt.Errorf("%v is not removed now: without it no majority could be reached", x)
		}
		if err := h.node.SyncRequestDeleteReplica(ctx, ShardID, uint64(x.ID()), r.change); err != nil {
			return fmt.Errorf("remove %v: %w", x, err)
		}
		*from, r.removed[x.ID()] = rest, true
		h.cfg.Logger.Info("raft: a controller was removed", "controller", x.String(), "voters", len(r.voting))
		return nil
	})
}

// indexOf finds the replica of a node with a directory, -1 if there is none.
func indexOf(replicas []Replica, node kafka.NodeID, directory kafka.DirectoryID) int {
	return slices.IndexFunc(replicas, func(r Replica) bool { return r.NodeID == node && r.DirectoryID == directory })
}

// reaches reports whether this leader has connections to a majority of voters, itself included.
func (h *Host) reaches(voting []Replica) bool {
	n := 0
	for _, r := range voting {
		if l := h.factory.created.line(r.ID()); r == h.self || l != nil && l.up() {
			n++
		}
	}
	return 2*n > len(voting)
}
