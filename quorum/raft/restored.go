package raft

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"kvorum/internal/bounded/readall"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/quorum/raft/internal/membership"
)

// A replica that was restored from a copy may have forgotten entries that it acknowledged. Its vote could then elect a
// leader that lacks a committed entry. This file detects a copy, and votegate.go restricts its votes until it has caught
// up with a leader (docs/internals/design/0001-raft-identity.md).

// InodeFile is a file in the metadata log's directory that contains its own inode number and creation time. A copy of it
// does not match its contents.
const InodeFile = "kvorum-inode"

const (
	// restoredCheckEvery is how often a restored replica checks whether it can vote normally.
	restoredCheckEvery = 50 * time.Millisecond
	// renewInodeEvery limits the age of a copy that can go undetected when it is written over the files of a crashed replica.
	renewInodeEvery = 10 * time.Second
)

// inodeOf returns what the inode file at path should contain.
func inodeOf(path string) ([]byte, error) {
	p, err := vfs.PlaceOf(vfs.Default, path)
	return fmt.Appendf(nil, "inode=%d\ncreated=%d\n", p.Inode, p.Born), err
}

func (h *Host) inodeFile() string { return filepath.Join(h.cfg.Dir, InodeFile) }

// isCopy reports whether the inode file was copied. A directory without the file is trusted, because earlier releases
// did not write it, and because deleting it is how an operator accepts a copy.
func (h *Host) isCopy() bool {
	recorded, err := readall.File(h.inodeFile())
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	actual, statErr := inodeOf(h.inodeFile())
	if errors.Is(statErr, vfs.ErrNoPlace) {
		return false
	}
	return err != nil || statErr != nil || !bytes.Equal(recorded, actual)
}

// recordInode replaces the inode file. Every replacement has a new inode, so an older copy is detected even if it is
// written over the existing files. A failure only weakens that detection, and must not stop a controller whose disk is full.
func (h *Host) recordInode() {
	err := vfs.ReplaceWith(vfs.Default, h.inodeFile(), inodeOf)
	if err != nil && !errors.Is(err, vfs.ErrNoPlace) {
		h.cfg.Logger.Warn("raft: cannot write the inode file", "path", h.inodeFile(), "error", err)
	}
}

// renewInode invalidates all existing copies, unless the directory is itself a copy.
func (h *Host) renewInode() {
	if !h.elig.lost.Load() && !h.elig.low.Load() && !h.isCopy() {
		h.recordInode()
	}
}

// keepInode renews the inode file periodically, and once more when ctx ends.
func (h *Host) keepInode(ctx context.Context) {
	if h.elig.gate.Load() != nil {
		h.awaitCatchUp(ctx)
	}
	for running := true; running; {
		running = clock.Sleep(ctx, renewInodeEvery)
		h.renewInode()
	}
}

// checkRestored restricts voting if the directory is a copy. It runs before the replica sends or receives any Raft message.
func (h *Host) checkRestored() {
	if !h.file.Started || h.alone() || !h.isCopy() {
		h.recordInode()
		return
	}
	h.cfg.Logger.Warn("raft: the metadata log is a copy, restricting votes until it has caught up with a leader", "directory", h.cfg.Dir)
	h.elig.gate.Store(newVoteGate(h.id, func() []Replica { return *h.members.Load() }))
}

// awaitCatchUp lifts the voting restriction once this replica has every committed entry again, or an operator accepts the copy.
func (h *Host) awaitCatchUp(ctx context.Context) {
	reported := time.Now()
	for !h.caughtUp(ctx) && h.isCopy() {
		if !clock.Sleep(ctx, restoredCheckEvery) {
			return
		}
		if voters := h.AwaitedVoters(); len(voters) > 0 && time.Since(reported) >= reportEvery {
			reported = time.Now()
			h.cfg.Logger.Warn("raft: the metadata log is a copy, not voting until the other controllers run", "missing", fmt.Sprint(voters),
				"remedy", RestoredRemedy(h.cfg.Dir), "runbook", "docs/operate/repair.md#a-controller-was-moved-or-restored-from-a-copy")
		}
	}
	h.recordInode()
	h.elig.gate.Store(nil)
	h.cfg.Logger.Info("raft: votes are no longer restricted")
}

// caughtUp reports whether a leader has confirmed that this replica has applied every committed entry.
func (h *Host) caughtUp(ctx context.Context) bool {
	if h.leads.now.Load().Leader == kafka.NoNode {
		return false
	}
	request, err := h.node.ReadIndex(membership.ShardID, raftOperationTimeout)
	if err != nil {
		return false // dragonboat is busy, not ready or closed
	}
	select {
	case r := <-request.ResultC():
		request.Release()
		return r.Completed()
	case <-ctx.Done():
		return false
	}
}

// AwaitedVoters returns the voters that must be running before a replica that was restored from a copy can vote. The result is empty for any other
// replica, and while there is a leader.
func (h *Host) AwaitedVoters() []kafka.NodeID {
	gate := h.elig.gate.Load()
	if gate == nil || h.leads.now.Load().Leader != kafka.NoNode {
		return nil
	}
	return gate.missing()
}

// RestoredRemedy returns the operator instructions for a nonempty AwaitedVoters. dir is the metadata log directory.
func RestoredRemedy(dir string) string {
	return "start the missing controllers; if that is impossible and the copy was made after this controller last ran, delete " +
		filepath.Join(dir, InodeFile)
}
