package raft

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft/internal/unstable"
)

func TestVerifyTellsCorruptionFromATornWrite(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.giveDisks()
	for range 2 { // The second start moves the first entries to a table.
		c.start()
		n, claim := c.lead()
		c.write(n, claim, 20, 3000)
		if err := n.host.Verify(); err != nil {
			t.Fatalf("a running replica: %v", err)
		}
		n.stop()
	}
	const wal, db = "*/*/logdb-0/*.log", "*/*/logdb-0/"
	flip := func(b []byte) []byte { b[len(b)/2] ^= 1; return b }
	halve := func(b []byte) []byte { return b[:len(b)/2] }
	for _, test := range []struct {
		name, file     string
		damage         func([]byte) []byte
		noMark, intact bool
	}{
		{name: "torn write", file: wal, damage: func(b []byte) []byte { return append(b, b[:12]...) }, intact: true},
		{name: "corrupt mark", file: unstable.SyncMarkFile, damage: flip, intact: true},
		{name: "truncated WAL", file: wal, damage: halve},
		{name: "empty WAL", file: wal, damage: func([]byte) []byte { return nil }},
		{name: "last entry", file: wal, damage: func(b []byte) []byte { clear(b[len(b)-1000:]); return b }},
		{name: "flipped bit without a mark", file: wal, damage: flip, noMark: true},
		{name: "zeroed page without a mark", file: wal, damage: func(b []byte) []byte { clear(b[:4096]); return b }, noMark: true},
		{name: "table", file: db + "*.sst", damage: flip},
		{name: "manifest", file: db + "MANIFEST-*", damage: flip},
		{name: "truncated manifest", file: db + "MANIFEST-*", damage: halve},
		{name: "host ID", file: "NODEHOST.ID", damage: flip},
	} {
		t.Run(test.name, func(t *testing.T) {
			cfg, dir := &c.nodes[0].cfg, t.TempDir()
			if err := os.CopyFS(dir, os.DirFS(cfg.raftDir())); err != nil {
				t.Fatal(err)
			}
			damageLast(t, filepath.Join(dir, test.file), test.damage)
			if test.noMark {
				damageLast(t, filepath.Join(dir, unstable.SyncMarkFile), halve)
			}
			if err := unstable.Verify(dir, cfg.replica().ID()); test.intact && err != nil || !test.intact && !errors.Is(err, nodedir.ErrCorrupt) {
				t.Errorf("got %v", err)
			}
		})
	}
}

// damageLast rewrites the last file that matches a pattern.
func damageLast(t *testing.T, pattern string, damage func([]byte) []byte) {
	t.Helper()
	paths, _ := filepath.Glob(pattern)
	if len(paths) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}
	b, err := os.ReadFile(paths[len(paths)-1])
	if err == nil {
		err = os.WriteFile(paths[len(paths)-1], damage(b), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestOnlyOneReplicaLeavesAtATime(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.lead()
	leaving := make(chan *testNode, len(c.nodes))
	try := func(n *testNode) {
		if n.host.PrepareToLeave(t.Context()) == nil {
			leaving <- n
		}
	}
	var all sync.WaitGroup
	for _, n := range c.nodes {
		all.Go(func() { try(n) })
	}
	all.Wait()
	until(t, "a replica may leave", func() bool {
		if len(leaving) == 0 {
			try(c.nodes[0])
		}
		return len(leaving) > 0
	})
	first := <-leaving
	second := c.nodes[int(first.cfg.NodeID)%len(c.nodes)]
	try(second)
	first.stop()
	try(second)
	if len(leaving) > 0 {
		t.Error("two replicas may leave")
	}
}

// rejoin replaces a stopped node's replica, and returns whether the new one is a voter.
func (n *testNode) rejoin(timeout time.Duration, applied kafka.EpochOffset) (voter bool, err error) {
	n.cfg.Instance, n.cfg.Dir = n.cfg.Instance+100, n.t.TempDir()
	ctx, cancel := context.WithTimeout(n.t.Context(), timeout)
	defer cancel()
	r := Rejoin{Applied: applied, RecordVoter: func(map[kafka.NodeID]string) error { return nil }, Reset: func(bool) error { return nil }}
	if err := r.Run(ctx, n.cfg); err != nil {
		return false, err
	}
	return r.WasVoter, n.start()
}

func TestRejoinKeepsTheRoleAndNeedsACompleteMajority(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	_, claim := c.lead()
	observer, first := c.joining(4), c.nodes[0]
	if err := observer.start(); err != nil {
		t.Fatal(err)
	}
	applied := kafka.EpochOffset{Offset: claim.End, Epoch: claim.Epoch}
	for _, n := range []*testNode{observer, first} {
		n.stop()
		if voter, err := n.rejoin(testTimeout, applied); err != nil || voter != (n == first) {
			t.Fatalf("node %d: got voter=%t, %v", n.cfg.NodeID, voter, err)
		}
		c.caughtUp(claim.End)
	}
	first.stop()
	if _, err := first.rejoin(time.Second, kafka.EpochOffset{Offset: claim.End + 1, Epoch: claim.Epoch}); err == nil {
		t.Fatal("the node joined a quorum that lacks its metadata")
	}
	c.nodes[1].stop()
	if _, err := first.rejoin(time.Second, applied); err == nil || !strings.Contains(err.Error(), "no majority") {
		t.Errorf("without a majority: got %v", err)
	}
}

func TestRejoinReceivesAnIntactSnapshot(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	var corrupt, sender atomic.Int32 // The first node that tries to send its checkpoint has a corrupt one.
	for _, n := range c.nodes {
		id := int32(n.cfg.NodeID)
		n.cfg.SnapshotEntries, n.cfg.CompactionOverhead = 20, 5
		n.cfg.VerifyCheckpoint = func(string) error {
			if corrupt.CompareAndSwap(0, id); corrupt.Load() == id {
				return syscall.EIO
			}
			sender.Store(id)
			return nil
		}
	}
	c.start()
	leader, claim := c.lead()
	_, claim = c.write(leader, claim, 60, 100)
	c.caughtUp(claim.End)
	for _, n := range c.nodes {
		n.awaitCompaction(func(first, _ uint64) bool { return first > 1 })
		writeCheckpoint(t, n, claim.End, claim.Epoch)
	}
	n := c.nodes[0]
	n.stop()
	if _, err := n.rejoin(testTimeout, kafka.EpochOffset{}); err != nil {
		t.Fatal(err)
	}
	c.caughtUp(claim.End)
	if sender.Load() == 0 {
		t.Error("the snapshot did not come from the intact replica")
	}
	n.stop()
	damageLast(t, filepath.Join(n.cfg.raftDir(), "*/*/snapshot-part-*/*/*/*.gbsnap"), func(b []byte) []byte { b[1030] ^= 1; return b })
	n.refused("checksum mismatch")
}

// deleteSnapshotDir returns the path of the directory.
func deleteSnapshotDir(t *testing.T, n *testNode) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(n.cfg.raftDir(), "*/*/snapshot-part-*"))
	if err != nil || len(found) != 1 {
		t.Fatal(found, err)
	}
	if err := os.RemoveAll(found[0]); err != nil {
		t.Fatal(err)
	}
	return found[0]
}

func TestFollowerWithoutASnapshotDirectoryReceivesASnapshot(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.cfg.SnapshotEntries, n.cfg.CompactionOverhead = 20, 5
	}
	c.start()
	leader, claim := c.lead()
	follower := c.nodes[int(leader.cfg.NodeID)%len(c.nodes)]
	c.caughtUp(claim.End)
	follower.host.elig.lost.Store(true) // It neither sends nor accepts messages.
	deleteSnapshotDir(t, follower)
	_, claim = c.write(leader, claim, 100, 100)
	follower.host.elig.lost.Store(false)
	c.caughtUp(claim.End)
}

func TestDeletedSnapshotDirectoryIsRecreated(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.nodes[0].cfg.SnapshotEntries, c.nodes[0].cfg.CompactionOverhead = 20, 5
	c.start()
	n, claim := c.lead()
	parts := deleteSnapshotDir(t, n)
	_, claim = c.write(n, claim, 100, 100)
	until(t, "a snapshot", func() bool {
		snapshots, _ := filepath.Glob(filepath.Join(parts, "*/*/*.gbsnap"))
		return len(snapshots) > 0
	})
	c.stop()
	c.start()
	c.caughtUp(claim.End)
}
