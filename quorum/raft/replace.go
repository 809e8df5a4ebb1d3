package raft

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lni/dragonboat/v4"

	"kvorum/internal/clock"
	"kvorum/metadatalog"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/transport"
)

// Replacing a controller that has lost its disk.
//
// A reformatted directory is a new replica, which requests the replacement (Rejoin) while the other controllers are running. The leader
// removes the old replica from the membership and adds the new one. Both changes go through Raft, so a majority of the remaining controllers must
// agree. The new replica starts empty and receives all state from the leader.
//
// The removal must come first. Adding first would create one extra member, with two members offline, and a quorum of three would lose its majority.

const (
	// replaceTimeout limits the leader's work so that it fits within the connection deadline of an exchange.
	replaceTimeout = transport.HandshakeTimeout - time.Second
	// replaceEvery is the delay between rounds of requests.
	replaceEvery = 200 * time.Millisecond
)

// Replace makes the formatted, empty directory in cfg the replica for its node, replacing the replica whose disk was lost. The other controllers must
// be running and have a majority. Replace retries until ctx is done. If it returns nil, the controller can be started. It is safe to repeat after any
// failure.
func Replace(ctx context.Context, cfg Config, store *metadatalog.Store) error {
	if err := cfg.validate(); err != nil {
		return err
	}
	h, err := New(cfg, store)
	if err != nil {
		return err
	}
	if h.file, err = membership.Read(cfg.Dir, cfg.ClusterID, h.self); err != nil {
		return err
	}
	if h.file != nil {
		return fmt.Errorf("raft: %s is already a member of the quorum; start the controller", cfg.Dir)
	}
	if err := h.checkFiles(); err != nil {
		return fmt.Errorf("%w with an empty directory; move %s out of the way first", err, cfg.Dir)
	}
	if end := store.EndOffset(); end > 0 {
		return fmt.Errorf("raft: the store in %s contains a log up to offset %d, but a replacement controller must start with an empty directory",
			cfg.Dir, end)
	}
	if err := (&Rejoin{Empty: true, WasVoter: true}).Run(ctx, cfg); err != nil {
		return fmt.Errorf("raft: node %d was not replaced: %w", cfg.NodeID, err)
	}
	return nil
}

// completeReplacement persists the membership in which this replica has replaced the lost one, and waits until the other voters have applied it.
func (h *Host) completeReplacement(ctx context.Context, e membership.Exchange) error {
	h.file = membership.NewFile(h.cfg.ClusterID, h.self, e.Members, e.Origin)
	h.file.Join = true
	if err := h.writeMembership(); err != nil {
		return fmt.Errorf("raft: write the membership: %w", err)
	}
	h.publishMembers(e.Members)
	h.awaitApplied(ctx, e.Members)
	return nil
}

// requestReplacement sends a replace request to the leader, whose last response is given. It fails unless this replica is then a member.
func (h *Host) requestReplacement(ctx context.Context, leader membership.Exchange) (membership.Exchange, error) {
	if err := h.checkPredecessorStopped(ctx, leader); err != nil {
		return leader, err
	}
	e, err := h.transport.Exchange(ctx, leader.Self.NodeID, membership.Exchange{Self: h.self, Replace: true})
	if err == nil && (!e.Settled || !slices.Contains(e.Members, h.self)) {
		err = fmt.Errorf("node %d: %q", leader.Self.NodeID, e.Why)
	}
	return e, err
}

var errStillRunning = errors.New("another process with this node ID is running and cannot be replaced; stop one of the two")

// checkPredecessorStopped fails if any voter is in contact with the voter that this replica would replace. The leader's own check dials the node's
// address, which is not enough: after a forced deletion of a pod, the name leads to the new pod while the old one keeps its connections.
func (h *Host) checkPredecessorStopped(ctx context.Context, leader membership.Exchange) error {
	i := slices.IndexFunc(leader.Members, func(r Replica) bool { return r.NodeID == h.self.NodeID && r != h.self })
	if i < 0 {
		return nil
	}
	old := leader.Members[i]
	followers := slices.DeleteFunc(slices.Clone(leader.Members), func(r Replica) bool { return r == old || r == leader.Self })
	for _, peer := range append([]Replica{leader.Self}, followers...) {
		once, cancel := context.WithTimeout(ctx, exchangeTimeout)
		running, err := h.transport.InContact(once, peer, old)
		cancel()
		if running {
			return fmt.Errorf("node %d is in contact with %v: %w", peer.NodeID, old, errStillRunning)
		}
		if err != nil && peer == leader.Self { // A follower may be down.
			return err
		}
	}
	return nil
}

// replace performs a replacement on the leader. Each step is conditional on the membership that was read, and replace returns immediately if nothing
// is left to do, so any leader can safely repeat it.
func (h *Host) replace(ctx context.Context, by Replica) error {
	h.replacing.Lock()
	defer h.replacing.Unlock()
	if err := ctx.Err(); err != nil {
		return err // dragonboat is closed or closing
	}
	if l := h.leads.now.Load(); !l.Self {
		return fmt.Errorf("node %d is not the leader; the leader may be node %d", h.self.NodeID, l.Leader)
	}
	// After an interrupted replacement, the node is only in the voter set or the configuration.
	if _, known := h.addresses.Others(h.self.NodeID, nil)[by.NodeID]; !known && !slices.Contains(h.others(), by.NodeID) {
		if _, ok := h.cfg.peer(by.NodeID); !ok || by.NodeID == h.self.NodeID {
			return fmt.Errorf("node %d is not a peer controller in this quorum", by.NodeID)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, replaceTimeout)
	defer cancel()
	if err := h.compactImported(ctx); err != nil {
		return err
	}
	members, change, err := h.committedMembers(ctx)
	if err != nil {
		return err
	}
	for _, r := range members {
		switch {
		case r == by:
			h.publishMembers(members)
			return nil
		case r.NodeID != by.NodeID && r.DirectoryID == by.DirectoryID:
			return fmt.Errorf("directory %s belongs to %v", by.DirectoryID, r)
		case r.NodeID == by.NodeID:
			if err := h.removeLost(ctx, r, change); err != nil {
				return err
			}
			if members, change, err = h.committedMembers(ctx); err != nil {
				return err
			}
		}
	}
	if err := h.syncBeforeAddingVoter(); err != nil {
		return err
	}
	if err := h.node.SyncRequestAddReplica(ctx, membership.ShardID, uint64(by.ID()), by.Address(), change); err != nil {
		return fmt.Errorf("add %v: %w", by, err)
	}
	h.publishMembers(append(slices.Clone(members), by))
	h.cfg.Logger.Info("raft: replaced a controller", "by", by.String())
	return nil
}

// removeLost removes a replica from the membership. It fails if the replica is running, which indicates an operator error.
func (h *Host) removeLost(ctx context.Context, r Replica, change uint64) error {
	if h.transport.Responds(ctx, r) {
		return fmt.Errorf("%v is running and cannot be replaced", r)
	}
	if err := h.node.SyncRequestDeleteReplica(ctx, membership.ShardID, uint64(r.ID()), change); err != nil {
		return fmt.Errorf("remove %v: %w", r, err)
	}
	return nil
}

// committedMembers reads the voters from the quorum, along with the change ID that the next membership change must reference.
func (h *Host) committedMembers(ctx context.Context) ([]Replica, uint64, error) {
	r, err := h.readMemberList(ctx)
	if err != nil {
		return nil, 0, err
	}
	return r.voting, r.change, nil
}

// compactImported compacts the first entry of this replica's Raft log if the quorum started from an imported log. The Raft log does not contain the
// imported records, and a leader sends a new replica a snapshot of the store only if the start of its log has been compacted (see machine.needsCopy).
// Every replica does this once, soon after its first startup, because any of them may be the leader when a replacement joins. compactImported retries
// until it succeeds or ctx is done.
func (h *Host) compactImported(ctx context.Context) error {
	if h.file.OriginOffset == 0 {
		return nil
	}
	log, err := h.node.GetLogReader(membership.ShardID)
	if err != nil {
		return err
	}
	for {
		// Compaction happens shortly after the snapshot is created.
		if first, _ := log.GetRange(); first > 1 {
			return nil
		}
		once, cancel := context.WithTimeout(ctx, replaceTimeout)
		_, err := h.node.SyncRequestSnapshot(once, membership.ShardID, dragonboat.SnapshotOption{OverrideCompactionOverhead: true, CompactionIndex: 1})
		cancel()
		if !clock.Sleep(ctx, replaceEvery) {
			return fmt.Errorf("compact the raft log: %w", errors.Join(context.Cause(ctx), err))
		}
	}
}
