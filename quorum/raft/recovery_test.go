package raft

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
)

// rename rearranges a stopped controller's Raft files as if they had been written on a host with a different name.
func (n *testNode) rename(t *testing.T, to string) {
	t.Helper()
	from, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(n.cfg.raftDir(), from), filepath.Join(n.cfg.raftDir(), to)); err != nil {
		t.Fatal(err)
	}
}

// A controller can change its host name, its address and its directory path, both before and after Raft log compaction.
func TestMovedController(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.cfg.SnapshotEntries, n.cfg.CompactionOverhead = 20, 5
	}
	c.start()
	for round := range 2 {
		leader, claim := c.lead()
		_, claim = c.write(leader, claim, 100, 100)
		end := claim.End
		c.caughtUp(end)
		c.stop()
		address := freeAddress(t)
		for _, n := range c.nodes {
			n.cfg.Peers[0].RaftAddress = address // all nodes share this array
			n.rename(t, fmt.Sprintf("container-%d", round))
		}
		c.nodes[0].cfg.ListenAddress = address
		dir := filepath.Join(t.TempDir(), "moved")
		if err := os.Rename(c.nodes[1].cfg.Dir, dir); err != nil {
			t.Fatal(err)
		}
		c.nodes[1].cfg.Dir = dir
		c.start()
		_, next := c.lead()
		if next.End <= end {
			t.Fatalf("claim %+v, the log ended at %d", next, end)
		}
		c.caughtUp(next.End)
	}
}

// Two host names in one directory mean that files were copied into it.
func TestTwoHostNames(t *testing.T) {
	c := startCluster(t, 1)
	n := c.nodes[0]
	c.lead()
	n.stop()
	host, _ := os.Hostname()
	if err := os.CopyFS(filepath.Join(n.cfg.raftDir(), "other-name"), os.DirFS(filepath.Join(n.cfg.raftDir(), host))); err != nil {
		t.Fatal(err)
	}
	n.refused("other-name", "instead of one")
}

// A controller that was offline for longer than the Raft log is retained receives a copy of the store and the latest checkpoint.
func TestLaggingController(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.cfg.SnapshotEntries, n.cfg.CompactionOverhead = 20, 5
	}
	c.start()
	_, claim := c.lead()
	c.caughtUp(claim.End)
	lagging := c.nodes[claim.Leader%3]
	behind := lagging.store.AppliedIndex()
	lagging.stop()
	store, old := filepath.Join(lagging.cfg.Dir, "store"), filepath.Join(t.TempDir(), "old")
	if err := os.CopyFS(old, os.DirFS(store)); err != nil {
		t.Fatal(err)
	}

	leader, claim := c.lead()
	leader, claim = c.write(leader, claim, 200, 1000)
	end := claim.End
	c.caughtUp(end)
	// The other controllers have a checkpoint and have trimmed the log before it.
	at := end - 50
	name := fmt.Sprintf("%020d-%010d.checkpoint", at, claim.Epoch)
	for _, n := range c.nodes {
		if n == lagging {
			continue
		}
		n.awaitCompaction(func(first, _ uint64) bool { return first > behind+1 })
		writeCheckpoint(t, n, at, claim.Epoch)
		if err := n.store.TrimTo(at); err != nil {
			t.Fatal(err)
		}
	}
	if err := lagging.start(); err != nil {
		t.Fatal(err)
	}
	c.caughtUp(end)
	if got := lagging.store.LogStart(); got != at {
		t.Errorf("the log starts at %d, want %d; the store was not copied", got, at)
	}
	if got, err := os.ReadFile(filepath.Join(lagging.cfg.Dir, name)); err != nil || string(got) != "a snapshot" {
		t.Errorf("got checkpoint %q, %v", got, err)
	}
	// The state from the snapshot is published shortly after its log.
	for deadline := time.Now().Add(testTimeout); lagging.host.State().Epoch < claim.Epoch; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("state %+v, the log has a claim of epoch %d", lagging.host.State(), claim.Epoch)
		}
	}
	// The controller now works as a normal replica, also after a restart.
	_, claim = c.write(leader, claim, 30, 100)
	lagging.stop()
	if err := lagging.start(); err != nil {
		t.Fatal(err)
	}
	c.caughtUp(claim.End)

	// Startup rejects a store that was restored to its state before the snapshot.
	lagging.stop()
	if err := os.RemoveAll(store); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(store, os.DirFS(old)); err != nil {
		t.Fatal(err)
	}
	lagging.refused("restored from an old copy")
}

// writeCheckpoint writes a dummy checkpoint file for the given end offset and epoch.
func writeCheckpoint(t *testing.T, n *testNode, at kafka.Offset, epoch kafka.LeaderEpoch) {
	name := fmt.Sprintf("%020d-%010d.checkpoint", at, epoch)
	if err := os.WriteFile(filepath.Join(n.cfg.Dir, name), []byte("a snapshot"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// diskUse returns the total size of the files under a directory, in bytes.
func diskUse(t testing.TB, dir string) (total int64) {
	err := filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil // files may be deleted concurrently
		}
		if info, err := e.Info(); err == nil {
			total += info.Size()
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return total
}

// awaitCompaction waits until the first and last index of the Raft log satisfy rule. Compaction happens shortly after a snapshot.
func (n *testNode) awaitCompaction(rule func(first, last uint64) bool) {
	n.t.Helper()
	log, err := n.host.node.GetLogReader(membership.ShardID)
	if err != nil {
		n.t.Fatal(err)
	}
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(time.Millisecond) {
		first, last := log.GetRange()
		if rule(first, last) {
			return
		}
		if time.Now().After(deadline) {
			n.t.Fatalf("the Raft log of node %d has entries %d to %d", n.cfg.NodeID, first, last)
		}
	}
}

// The Raft log is compacted, so its files do not grow with the amount written.
func TestRaftLogIsCompacted(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	n.cfg.SnapshotEntries, n.cfg.CompactionOverhead = 50, 10
	c.start()
	_, claim := c.lead()
	const written, size = 2000, 32 << 10 // 63 MiB
	c.write(n, claim, written, size)
	const bound = 30 << 20 // four memtables, their WALs and the flushed tables
	deadline := time.Now().Add(testTimeout)
	for use := diskUse(t, n.cfg.raftDir()); use > bound; use = diskUse(t, n.cfg.raftDir()) {
		if time.Now().After(deadline) {
			t.Fatalf("the Raft files use %d MiB after %d MiB were written", use>>20, written*size>>20)
		}
		time.Sleep(50 * time.Millisecond)
	}
	n.awaitCompaction(func(first, last uint64) bool { return last-first <= 500 })
	// Startup rejects a store that is older than the compacted part of the log.
	n.stop()
	if err := os.RemoveAll(filepath.Join(n.cfg.Dir, "store")); err != nil {
		t.Fatal(err)
	}
	n.refused("was compacted")
}

// A lost store is rebuilt from a Raft log that has never been compacted.
func TestStoreIsRebuiltFromRaftLog(t *testing.T) {
	c := startCluster(t, 1)
	n, claim := c.lead()
	c.write(n, claim, 20, 100)
	log := n.log()
	n.stop()
	if err := os.RemoveAll(filepath.Join(n.cfg.Dir, "store")); err != nil {
		t.Fatal(err)
	}
	c.start()
	c.lead()
	if got := n.log(); !bytes.HasPrefix(got, log) {
		t.Error("the log changed")
	}
}

// An imported log must be the same on all controllers, and new epochs are greater than its epochs. A controller with a different import is rejected.
func TestImportedLog(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	for i, n := range c.nodes {
		var err error
		if n.cfg.EpochBase = 1007; i == 2 {
			n.cfg.EpochBase = 0
		}
		if n.store, err = openStore(n); err != nil {
			t.Fatal(err)
		}
		if err := n.store.Reset(kafka.EpochOffset{Offset: 40, Epoch: 7}, 0, nil); err != nil {
			t.Fatal(err)
		}
	}
	last := c.nodes[2]
	started := make(chan error, 3)
	for _, n := range c.nodes[:2] {
		go func() { started <- n.start() }()
	}
	waitForMissing(t, c.nodes[0], "no response yet", "refused")
	host, err := New(last.cfg, last.store)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := testContext(t)
	go func() { started <- host.Start(ctx) }()
	waitForMissing(t, c.nodes[0], "import the same directories")
	cancel()
	if err := <-started; err == nil {
		t.Fatal("a controller with a different epoch base started")
	}
	last.cfg.EpochBase = 1007
	go func() { started <- last.start() }()
	for range 3 {
		if err := <-started; err != nil {
			t.Fatal(err)
		}
	}
	_, claim := c.lead()
	if claim.Epoch <= 1007 || claim.End <= 40 {
		t.Errorf("claim %+v", claim)
	}
	c.caughtUp(claim.End)
}
