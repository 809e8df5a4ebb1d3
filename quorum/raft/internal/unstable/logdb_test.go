package unstable

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
	dragonboatvfs "github.com/lni/vfs"

	"kvorum/quorum/raft/internal/membership"
)

func openSmallLog(dir string, files dragonboatvfs.FS, failed func(error)) (raftio.ILogDB, error) {
	cfg := config.NodeHostConfig{NodeHostDir: dir, Expert: config.GetDefaultExpertConfig()}
	cfg.Expert.FS, cfg.Expert.LogDB = files, config.GetTinyMemLogDBConfig()
	cfg.Expert.LogDB.Shards, cfg.Expert.Engine.ExecShards = 1, 1
	return LogDB(Hooks{Wait: func() {}, Synced: func() {}, Failed: failed}).Create(cfg, nil, []string{filepath.Join(dir, "host", "00000000000000000001")}, nil)
}

// lostTableFS behaves as if each table were deleted just before its first read.
type lostTableFS struct{ dragonboatvfs.FS }

func (l lostTableFS) Open(name string, options ...dragonboatvfs.OpenOption) (dragonboatvfs.File, error) {
	if filepath.Ext(name) == ".sst" {
		name += ".missing"
	}
	return l.FS.Open(name, options...)
}

func TestMissingTableIsReportedInsteadOfAPanic(t *testing.T) {
	dir := t.TempDir()
	db, err := openSmallLog(dir, dragonboatvfs.Default, nil)
	if err != nil {
		t.Fatal(err)
	}
	update := raftpb.Update{ShardID: membership.ShardID, ReplicaID: 1, State: raftpb.State{Term: 1}}
	if err := errors.Join(db.SaveRaftState([]raftpb.Update{update}, 1), db.Close()); err != nil {
		t.Fatal(err)
	}
	reported, opened := make(chan error, 2), make(chan struct{})
	go func() { // It stays blocked, like the goroutine of a controller that is about to exit.
		db, err := openSmallLog(dir, lostTableFS{dragonboatvfs.Default}, func(err error) { reported <- err })
		if close(opened); err == nil {
			_, err = db.ReadRaftState(membership.ShardID, 1, 0)
		}
		t.Errorf("the read has returned with %v instead of blocking", err)
		reported <- nil
	}()
	<-opened // Opening creates files, which must not coincide with the removal of the directory.
	if err := <-reported; !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got the failure %v, want a missing file", err)
	}
}
