package raft

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftio"

	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/quorum/raft/internal/membership"
)

// Members returns the voters in the membership that this replica has applied.
func (h *Host) Members() []Member {
	var out []Member
	for _, r := range *h.members.Load() {
		out = append(out, h.member(r))
	}
	return out
}

// member returns a replica with its Raft address.
func (h *Host) member(r Replica) Member {
	m := Member{Replica: r}
	m.RaftAddress, _ = h.addresses.Of(r.NodeID)
	return m
}

func (h *Host) publishMembers(members []Replica) {
	membership.Sort(members)
	h.members.Store(&members)
	wake(h.leads.tickState.wakeup)
}

// nodeOf returns the node ID of a replica, or kafka.NoNode if it is not a member.
func (h *Host) nodeOf(id ReplicaID) kafka.NodeID {
	if members := h.members.Load(); members != nil {
		for _, r := range *members {
			if r.ID() == id {
				return r.NodeID
			}
		}
	}
	return kafka.NoNode
}

// watch handles membership changes. It keeps the membership file, and the membership reported to other controllers, in sync with the log.
func (h *Host) watch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.removal:
			h.recordRemoval()
			continue
		case why := <-h.contradicted:
			h.noteDivergence(ctx, why)
			continue
		case peer := <-h.peerDiverged:
			h.notePeerDivergence(peer)
			continue
		case <-h.membersChanged:
		}
		members, change, follows, err := h.appliedMembers()
		if err != nil {
			h.cfg.Logger.Error("raft: failed to read the membership", "error", err)
			continue
		}
		if len(members) > 0 && (h.file.IsAtOrBefore(members, change) || follows && h.file.Change == 0) {
			h.publishMembers(members)
			h.persistMembers(members, change)
		}
	}
}

// persistMembers updates the membership file from the log, so that the next startup knows the members before Raft does. A replica that has been
// removed keeps its last membership and ignores later changes.
func (h *Host) persistMembers(members []Replica, change uint64) {
	if h.file.Change == change || !h.file.Observer && !slices.Contains(members, h.self) {
		return
	}
	next := *h.file
	next.Members, next.Change = membership.NewFile(h.cfg.ClusterID, h.self, members, h.file.Origin()).Members, change
	if err := next.Write(h.cfg.Dir); err != nil {
		h.cfg.Logger.Error("raft: failed to write the membership file", "error", err)
		return
	}
	changed := !slices.Equal(h.file.Members, next.Members)
	h.file.Members, h.file.Change = next.Members, change
	if changed {
		h.cfg.Logger.Info("raft: quorum membership changed", "members", fmt.Sprint(members))
	}
}

// recordRemoval persists that this replica has been removed from the quorum, and closes the Removed channel.
func (h *Host) recordRemoval() {
	if h.file.Removed {
		return
	}
	next := *h.file
	next.Removed, next.Others = true, h.addresses.Others(h.self.NodeID, *h.members.Load())
	if err := next.Write(h.cfg.Dir); err != nil {
		h.cfg.Logger.Error("raft: failed to write the membership file", "error", err) // the replica is notified again after a restart
	}
	h.file.Removed = true
	h.cfg.Logger.Warn("raft: this controller was removed from the quorum")
	close(h.removalRecorded)
}

// Removed returns a channel that is closed when this replica has been removed from the quorum. Raft has stopped by then, and the directory can be
// reused only after ResetRemoved.
func (h *Host) Removed() <-chan struct{} { return h.removalRecorded }

// appliedMembers returns dragonboat's voters and the Raft index of the last membership change, including observer changes. members is nil until a
// membership has been applied. follows is true if this replica is an observer.
func (h *Host) appliedMembers() (members []Replica, change uint64, follows bool, err error) {
	info := h.node.GetNodeHostInfo(dragonboat.NodeHostInfoOption{SkipLogInfo: true})
	for _, shard := range info.ShardInfoList { // there is only one shard
		change, follows = shard.ConfigChangeIndex, shard.IsNonVoting
		for _, address := range shard.Replicas {
			r, err := membership.ParseAddress(address)
			if err != nil {
				return nil, 0, false, err
			}
			members = append(members, r)
		}
	}
	return members, change, follows, nil
}

// TransferLeadership requests a Raft leadership transfer to another node.
func (h *Host) TransferLeadership(node kafka.NodeID) error {
	for _, r := range *h.members.Load() {
		if r.NodeID == node {
			h.leads.tickState.fullRateFor(2 * time.Duration(h.cfg.Timing.Election) * h.cfg.Timing.RTT) // Raft needs ticks to abort a failed transfer
			if err := h.node.RequestLeaderTransfer(membership.ShardID, uint64(r.ID())); err != nil {
				return fmt.Errorf("raft: transfer leadership to node %d: %w", node, err)
			}
			return nil
		}
	}
	return fmt.Errorf("raft: node %d is not a controller", node)
}

// events receives dragonboat's system events. Only membership events are used.
type events struct {
	membersChanged, removal chan<- struct{}
}

// MembershipChanged wakes the host.
func (e *events) MembershipChanged(raftio.NodeInfo) { wake(e.membersChanged) }

// NodeReady wakes the host, because the membership is now readable.
func (e *events) NodeReady(raftio.NodeInfo) { wake(e.membersChanged) }

// The remaining methods of raftio.ISystemEventListener.

// NodeHostShuttingDown does nothing.
func (*events) NodeHostShuttingDown() {}

// NodeUnloaded does nothing.
func (*events) NodeUnloaded(raftio.NodeInfo) {}

// NodeDeleted wakes the host, because this replica has applied its own removal.
func (e *events) NodeDeleted(raftio.NodeInfo) { wake(e.removal) }

// ConnectionEstablished does nothing.
func (*events) ConnectionEstablished(raftio.ConnectionInfo) {}

// ConnectionFailed does nothing.
func (*events) ConnectionFailed(raftio.ConnectionInfo) {}

// SendSnapshotStarted does nothing.
func (*events) SendSnapshotStarted(raftio.SnapshotInfo) {}

// SendSnapshotCompleted does nothing.
func (*events) SendSnapshotCompleted(raftio.SnapshotInfo) {}

// SendSnapshotAborted does nothing.
func (*events) SendSnapshotAborted(raftio.SnapshotInfo) {}

// SnapshotReceived does nothing.
func (*events) SnapshotReceived(raftio.SnapshotInfo) {}

// SnapshotRecovered does nothing.
func (*events) SnapshotRecovered(raftio.SnapshotInfo) {}

// SnapshotCreated does nothing.
func (*events) SnapshotCreated(raftio.SnapshotInfo) {}

// SnapshotCompacted does nothing.
func (*events) SnapshotCompacted(raftio.SnapshotInfo) {}

// LogCompacted counts the compaction.
func (*events) LogCompacted(raftio.EntryInfo) { periodic.RaftCompaction.Done() }

// LogDBCompacted does nothing.
func (*events) LogDBCompacted(raftio.EntryInfo) {}
