package raft

import (
	"crypto/sha256"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble"
	"github.com/lni/dragonboat/v4/raftpb"
	dragonboatvfs "github.com/lni/vfs"

	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/unstable"
	"kvorum/quorum/raft/rules"
)

// killed copies the directory of a running controller to simulate the state after a kill.
func (n *testNode) killed(t *testing.T) string {
	t.Helper()
	for {
		dir := filepath.Join(t.TempDir(), "killed")
		err := os.CopyFS(dir, os.DirFS(n.cfg.Dir))
		if err == nil {
			return dir
		}
		if !errors.Is(err, fs.ErrNotExist) { // the controller may delete a file during the copy
			t.Fatal(err)
		}
	}
}

// digest hashes the names and contents of all files under dir.
func digest(t *testing.T, dir string) (sum [sha256.Size]byte) {
	t.Helper()
	h := sha256.New()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		h.Write([]byte(path))
		h.Write(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	h.Sum(sum[:0])
	return sum
}

// TestStoppedReplaysRaftLog checks that reading the directory of a killed controller returns all acknowledged changes and modifies nothing.
func TestStoppedReplaysRaftLog(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		c := startCluster(t, size)
		leader, claim := c.lead()
		_, claim = c.write(leader, claim, 50, 100)
		c.caughtUp(claim.End)
		want := leader.log()
		for _, n := range c.nodes {
			var s *Stopped
			var dir string
			var before [sha256.Size]byte
			for deadline := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
				dir = n.killed(t)
				before = digest(t, dir)
				var err error
				if s, err = OpenStopped(dir, false); err != nil {
					t.Fatal(err)
				}
				// The commit index is persisted shortly after the acknowledgment.
				if s.Doubt == nil && s.Store.EndOffset() == claim.End || time.Now().After(deadline) {
					break
				}
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
			}
			got := (&testNode{t: t, store: s.Store}).log()
			if s.Doubt != nil || string(got) != string(want) || s.Epoch < claim.Epoch {
				t.Errorf("%d controllers: node %d: %d bytes up to offset %d in epoch %d (%v), want %d bytes up to %d in %d",
					size, n.cfg.NodeID, len(got), s.Store.EndOffset(), s.Epoch, s.Doubt, len(want), claim.End, claim.Epoch)
			}
			if _, err := metadatalog.Open(filepath.Join(dir, nodedir.StoreDir), metadatalog.Options{}); !errors.Is(err, metadatalog.ErrLocked) {
				t.Errorf("the store is not locked while the directory is being read: %v", err)
			}
			if err := s.Close(); err != nil {
				t.Error(err)
			}
			if digest(t, dir) != before {
				t.Errorf("%d controllers: node %d: reading modified the directory", size, n.cfg.NodeID)
			}
		}
		c.stop()
	}
}

// TestStoppedReportsPendingChanges checks that a change in the log of a leader without a majority is reported as pending, and is applied only on
// request.
func TestStoppedReportsPendingChanges(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	for deadline := time.Now().Add(testTimeout); !c.leavesDoubt(t); c.start() {
		if time.Now().After(deadline) {
			t.Fatal("a possibly uncommitted change was never reported")
		}
		c.stop()
	}
}

// leavesDoubt makes the leader write while the other controllers stop, until it loses leadership. It reports whether the last change is pending, and
// if so checks the result of reading it. On a busy machine, another leader may be elected first and commit or drop the change.
func (c *testCluster) leavesDoubt(t *testing.T) bool {
	t.Helper()
	leader, claim := c.lead()
	c.caughtUp(claim.End)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for _, n := range c.nodes {
			if n != leader {
				n.stop()
			}
		}
	}()
	for a := leader.append(claim.Epoch, claim.End, 100); a.err == nil && a.Accepted; a = leader.append(claim.Epoch, claim.End, 100) {
		claim.End = a.End
	}
	<-stopped
	for deadline := time.Now().Add(5 * time.Second); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		dir := leader.killed(t)
		if end, doubt := readStopped(t, dir, false); end != claim.End || !errors.Is(doubt, ErrPending) {
			continue // the commit index is persisted shortly afterward
		}
		if end, doubt := readStopped(t, dir, true); end != claim.End+1 || doubt != nil {
			t.Errorf("with pending changes, the log ends at %d (%v), want %d", end, doubt, claim.End+1)
		}
		return true
	}
	return false
}

// readStopped returns the log end offset of a killed controller, and its Doubt.
func readStopped(t *testing.T, dir string, pending bool) (end kafka.Offset, doubt error) {
	t.Helper()
	s, err := OpenStopped(dir, pending)
	if err != nil {
		t.Fatal(err)
	}
	end, doubt = s.Store.EndOffset(), s.Doubt
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return end, doubt
}

// TestStoppedWithoutItsRaftLog checks that Doubt is set if the Raft log is missing, because any change could be lost.
func TestStoppedWithoutItsRaftLog(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	leader, claim := c.lead()
	c.write(leader, claim, 5, 100)
	leader.stop()
	if err := os.RemoveAll(leader.cfg.raftDir()); err != nil {
		t.Fatal(err)
	}
	s, err := OpenStopped(leader.cfg.Dir, false)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if s.Doubt == nil || s.Store.EndOffset() < kafka.Offset(5) {
		t.Errorf("the log ends at %d, doubt: %v", s.Store.EndOffset(), s.Doubt)
	}
}

// TestStoppedNeedsNoDiskSpace checks that reading a killed controller creates no temporary files. It therefore works on a full disk, and leaves
// nothing behind if the reader is killed (for example by `| head`).
func TestStoppedNeedsNoDiskSpace(t *testing.T) {
	c := startCluster(t, 1)
	leader, claim := c.lead()
	_, claim = c.write(leader, claim, 50, 100)
	dir := leader.killed(t)
	t.Setenv("TMPDIR", filepath.Join(dir, "nowhere"))
	s, err := OpenStopped(dir, false)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if s.disk == nil || s.Doubt != nil || s.Store.EndOffset() != claim.End {
		t.Errorf("the log ends at %d, want %d; was behind: %t, doubt: %v", s.Store.EndOffset(), claim.End, s.disk != nil, s.Doubt)
	}
}

// TestStoppedIgnoresOverwrittenEntries simulates a controller that had uncommitted entries in its Raft log, received a snapshot that covers their
// indexes, and was killed before restoring it. The stale entries are still on disk.
func TestStoppedIgnoresOverwrittenEntries(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	leader, claim := c.lead()
	_, claim = c.write(leader, claim, 5, 100)
	leader.stop()
	dir := leader.killed(t)
	log, err := unstable.OpenStoppedLog(filepath.Join(dir, raftFiles), leader.cfg.replica().ID())
	if err != nil {
		t.Fatal(err)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	old, id := log.Last+1, uint64(leader.cfg.replica().ID())
	change := rules.Command{Kind: rules.Append, Epoch: claim.Epoch, Base: claim.End, Batches: data(claim.End, claim.Epoch, 100)}
	entry := raftpb.Entry{Type: raftpb.EncodedEntry, Index: old, Term: log.State.Term, Cmd: change.Encode([]byte{0})}
	log.State.Commit = old
	cfg := leader.starting.Load().nodeConfig()
	cfg.Expert.FS = dragonboatvfs.Default
	db, err := unstable.LogDB(unstable.Hooks{Wait: func() {}, Synced: func() {}}).Create(cfg, nil, []string{filepath.Dir(logDBOf(t, dir))}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, update := range []raftpb.Update{
		{EntriesToSave: []raftpb.Entry{entry}},
		{State: log.State, Snapshot: raftpb.Snapshot{Index: old, OnDiskIndex: old, Term: log.State.Term + 1}},
	} {
		update.ShardID, update.ReplicaID = membership.ShardID, id
		if err := db.SaveRaftState([]raftpb.Update{update}, 1); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	for _, pending := range []bool{false, true} {
		s, err := OpenStopped(dir, pending)
		if err != nil {
			t.Fatal(err)
		}
		if !errors.Is(s.Doubt, errNoCopy) || s.Store.EndOffset() != claim.End {
			t.Errorf("pending %t: the log ends at %d, want %d; doubt: %v", pending, s.Store.EndOffset(), claim.End, s.Doubt)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestStoppedBeforeFirstSnapshot checks that the directory of a replacement controller that has not started yet is not mistaken for an empty log.
func TestStoppedBeforeFirstSnapshot(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	store, err := metadatalog.Open(filepath.Join(dir, nodedir.StoreDir), metadatalog.Options{})
	if err := errors.Join(err, store.Close()); err != nil {
		t.Fatal(err)
	}
	self := Replica{NodeID: 1, DirectoryID: kafka.DirectoryID{15: 200}}
	file := membership.NewFile("cluster", self, []Replica{self}, membership.Origin{})
	file.Join = true
	if err := file.Write(dir); err != nil {
		t.Fatal(err)
	}
	s, err := OpenStopped(dir, false)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if !errors.Is(s.Doubt, errNoCopy) {
		t.Errorf("doubt: %v", s.Doubt)
	}
}

// logDBOf returns the path of the Raft log database in a metadata log directory.
func logDBOf(t *testing.T, dir string) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, raftFiles, "*", "*", "logdb-0"))
	if err != nil || len(paths) != 1 {
		t.Fatalf("got Raft logs %v, %v", paths, err)
	}
	return paths[0]
}

// A database without the expected keys must not be mistaken for a Raft log that has nothing to add to the store.
func TestStoppedDoubtsUnknownKeyLayout(t *testing.T) {
	t.Parallel()
	n, claim := startCluster(t, 1).lead()
	n.stop()
	db, err := pebble.Open(logDBOf(t, n.cfg.Dir), &pebble.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.DeleteRange([]byte{0}, []byte{0xff}, nil), db.Set([]byte("state"), []byte("another layout"), nil), db.Close()); err != nil {
		t.Fatal(err)
	}
	if end, doubt := readStopped(t, n.cfg.Dir, false); end != claim.End || !errors.Is(doubt, pebble.ErrNotFound) {
		t.Errorf("the log ends at %d, want %d; doubt: %v", end, claim.End, doubt)
	}
}
