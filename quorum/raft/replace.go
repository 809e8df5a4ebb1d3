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
)

// Replacing a controller whose disk is lost.
//
// Its directory is formatted again, which makes it another replica, and Replace
// is run on it while the other controllers run. The leader removes the old
// replica from the membership and adds the new one, both by raft itself, so that
// a majority of the controllers that are left must agree. The new replica starts
// with nothing and gets everything from the leader.
//
// Removing comes first: adding first would make one member more, of which two
// are away, and a quorum of three would have no majority.

const (
	// replaceTimeout bounds the leader's part, within the time that a connection
	// has for an exchange.
	replaceTimeout = helloTimeout - time.Second
	// replaceEvery is the pause between two rounds of asking.
	replaceEvery = 200 * time.Millisecond
)

// Replace makes cfg's formatted and empty directory the replica of its node, in
// the place of the one whose disk was lost. The other controllers must be
// running and have a majority. It asks them until ctx ends; when it returns nil
// the controller can be started. It may be repeated after any failure.
func Replace(ctx context.Context, cfg Config, store *metadatalog.Store) error {
	if err := cfg.validate(); err != nil {
		return err
	}
	h, err := New(cfg, store)
	if err != nil {
		return err
	}
	if h.file, err = readMembership(cfg.Dir, cfg.ClusterID, h.self); err != nil {
		return err
	}
	if h.file != nil {
		return fmt.Errorf("raft: %s has its place in the quorum already: start it", cfg.Dir)
	}
	if err := h.checkFiles(); err != nil {
		return fmt.Errorf("%w, with an empty directory: move %s away first", err, cfg.Dir)
	}
	if end := store.EndOffset(); end > 0 {
		return fmt.Errorf("raft: the store in %s holds a log up to offset %d: a controller that replaces another begins with an empty directory",
			cfg.Dir, end)
	}
	last := errors.New("nobody answered")
	for {
		e, err := h.askForPlace(ctx)
		if err == nil {
			return h.takePlace(ctx, e)
		}
		if ctx.Err() != nil {
			return fmt.Errorf("raft: node %d was not replaced: %w", cfg.NodeID, last)
		}
		last = err
		clock.Rest(ctx, replaceEvery)
	}
}

// takePlace stores the membership in which this replica has replaced the lost one, and waits until the other voters
// have applied it.
func (h *Host) takePlace(ctx context.Context, e exchange) error {
	h.file = newMembership(h.cfg.ClusterID, h.self, e.members, e.origin)
	h.file.Join = true
	if err := h.writeMembership(); err != nil {
		return fmt.Errorf("raft: write the membership: %w", err)
	}
	h.publishMembers(e.members)
	h.awaitApplied(ctx, e.members)
	return nil
}

// askForPlace asks each of the others once, until one answers that this replica
// is a member.
func (h *Host) askForPlace(ctx context.Context) (exchange, error) {
	var why error
	for _, p := range h.cfg.Peers {
		if p.NodeID == h.self.NodeID {
			continue
		}
		e, err := h.net.ask(ctx, p.NodeID, exchange{self: h.self, replace: true})
		switch {
		case err == nil && e.settled && slices.Contains(e.members, h.self):
			return e, nil
		case err == nil:
			err = fmt.Errorf("node %d: %q", p.NodeID, e.why)
		}
		why = errors.Join(why, err)
	}
	if why == nil {
		why = errors.New("no other controller is configured")
	}
	return exchange{}, why
}

// replace is the leader's part. Its steps are conditional on the membership that
// it read, and it ends at once when there is nothing left to do, so that it may
// be repeated by any leader.
func (h *Host) replace(ctx context.Context, by Replica) error {
	h.replacing.Lock()
	defer h.replacing.Unlock()
	if err := ctx.Err(); err != nil {
		return err // dragonboat is closed or about to be
	}
	if l := h.leads.now.Load(); !l.Self {
		return fmt.Errorf("node %d does not lead, node %d may", h.self.NodeID, l.Leader)
	}
	if !slices.Contains(h.others(), by.NodeID) {
		if _, ok := h.cfg.peer(by.NodeID); !ok || by.NodeID == h.self.NodeID {
			return fmt.Errorf("node %d is not another controller of this quorum", by.NodeID)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, replaceTimeout)
	defer cancel()
	if err := h.cutImported(ctx); err != nil {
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
	if err := h.expectCompany(); err != nil {
		return err
	}
	if err := h.node.SyncRequestAddReplica(ctx, ShardID, uint64(by.ID()), by.address(), change); err != nil {
		return fmt.Errorf("add %v: %w", by, err)
	}
	h.publishMembers(append(slices.Clone(members), by))
	h.cfg.Logger.Info("raft: a controller is replaced", "by", by.String())
	return nil
}

// removeLost takes a replica out of the membership, unless it runs: then it is the
// operator who is wrong.
func (h *Host) removeLost(ctx context.Context, r Replica, change uint64) error {
	conn, err := h.net.dial(ctx, r.NodeID, r.ID(), purposeMessages)
	if err == nil {
		conn.Close()
		return fmt.Errorf("%v is running and cannot be replaced", r)
	}
	if err := h.node.SyncRequestDeleteReplica(ctx, ShardID, uint64(r.ID()), change); err != nil {
		return fmt.Errorf("remove %v: %w", r, err)
	}
	return nil
}

// committedMembers reads the membership from the quorum, with the number that a
// change of it must name.
func (h *Host) committedMembers(ctx context.Context) ([]Replica, uint64, error) {
	r, err := h.readRoster(ctx)
	if err != nil {
		return nil, 0, err
	}
	return r.voting, r.change, nil
}

// cutImported takes the first entry off this replica's raft log in a quorum that began
// with an imported log: raft's log does not hold what was imported, and a leader sends a
// new replica a copy of the store only where the log's beginning is gone; see
// machine.needsCopy. Every replica does it once, soon after its first start, because any
// may lead when a replaced one comes. It tries until it is done or ctx ends.
func (h *Host) cutImported(ctx context.Context) error {
	if h.file.OriginOffset == 0 {
		return nil
	}
	log, err := h.node.GetLogReader(ShardID)
	if err != nil {
		return err
	}
	for {
		// The log is cut a moment after the snapshot is there.
		if first, _ := log.GetRange(); first > 1 {
			return nil
		}
		once, cancel := context.WithTimeout(ctx, replaceTimeout)
		_, err := h.node.SyncRequestSnapshot(once, ShardID, dragonboat.SnapshotOption{OverrideCompactionOverhead: true, CompactionIndex: 1})
		cancel()
		if !clock.Rest(ctx, replaceEvery) {
			return fmt.Errorf("cut the raft log: %w", errors.Join(context.Cause(ctx), err))
		}
	}
}
