package unstable

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"
	dragonboatvfs "github.com/lni/vfs"

	"kvorum/quorum/raft/internal/membership"
)

// stalledFlushFS blocks the creation of tables until resume is closed.
type stalledFlushFS struct {
	dragonboatvfs.FS
	resume chan struct{}
}

func (s stalledFlushFS) Create(name string) (dragonboatvfs.File, error) {
	if filepath.Ext(name) == ".sst" {
		<-s.resume
	}
	return s.FS.Create(name)
}

func TestUnflushedLargeBatchDoesNotHideLaterUpdates(t *testing.T) {
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	dir, crashed, files := t.TempDir(), t.TempDir(), stalledFlushFS{dragonboatvfs.Default, make(chan struct{})}
	check(os.WriteFile(filepath.Join(dir, FlagFile), flagSum(nil), 0o600))
	db, err := openSmallLog(dir, files, nil)
	check(err)
	defer db.Close()
	defer close(files.resume)
	for i, size := range []int{10, 3 << 20, 10} {
		index := uint64(i + 1)
		check(db.SaveRaftState([]raftpb.Update{{
			ShardID: membership.ShardID, ReplicaID: 1, State: raftpb.State{Term: 1, Commit: index},
			EntriesToSave: []raftpb.Entry{{Term: 1, Index: index, Cmd: make([]byte, size)}},
		}}, 1))
	}
	if err := Verify(dir, 1); err != nil {
		t.Error(err)
	}
	if runtime.GOOS == "windows" { // The lock file of an open database cannot be copied.
		return
	}
	check(os.CopyFS(crashed, os.DirFS(dir)))
	l, err := OpenStoppedLog(crashed, 1)
	check(err)
	defer l.Close()
	if l.Last != 3 || l.State.Commit != 3 {
		t.Errorf("got last index %d and commit index %d, want 3", l.Last, l.State.Commit)
	}
	if size := l.db.Metrics().MemTable.Size; size > 16<<20 {
		t.Errorf("the memtables use %d bytes", size)
	}
}
