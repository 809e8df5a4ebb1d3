package raft

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"kvorum/internal/clock"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft/internal/unstable"
)

// Writes and fsyncs to an open file still succeed after the file has been deleted. Without this check, Raft would keep voting and acknowledging
// entries that would be gone after a restart.

// storageCheckEvery is how often a replica checks that its files still exist. An entry that is acknowledged between a
// deletion and the next check is no worse off than one that was acknowledged just before the deletion.
const storageCheckEvery = 500 * time.Millisecond

// pinnedFile is a file or directory that keeps its identity for the life of a replica. Holding it open prevents the
// file system from giving its inode number to a replacement.
type pinnedFile struct {
	file *os.File
	info fs.FileInfo
}

// pinStorage opens the directories of the replica and one file that is never rewritten while it runs.
func (h *Host) pinStorage() (pinned []pinnedFile) {
	for _, path := range []string{h.cfg.Dir, filepath.Join(h.cfg.Dir, nodedir.StoreDir), h.cfg.raftDir(), filepath.Join(h.cfg.raftDir(), unstable.FlagFile)} {
		file, err := os.Open(path)
		if err != nil {
			h.cfg.Logger.Debug("raft: not watching for deletion", "path", path, "error", err)
			continue
		}
		info, err := file.Stat()
		if err != nil {
			_ = file.Close() // nothing was written
			continue
		}
		pinned = append(pinned, pinnedFile{file, info})
	}
	return pinned
}

// gone reports whether the path no longer refers to the pinned file. Other stat errors are inconclusive and are ignored.
func (p pinnedFile) gone() bool {
	now, err := os.Stat(p.file.Name())
	return errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(now, p.info)
}

// watchStorage withdraws this replica from the quorum if a pinned file is deleted or replaced. It closes the files.
func (h *Host) watchStorage(ctx context.Context, pinned []pinnedFile) {
	defer func() {
		for _, p := range pinned {
			_ = p.file.Close() // nothing was written
		}
	}()
	for clock.Sleep(ctx, storageCheckEvery) {
		if i := slices.IndexFunc(pinned, pinnedFile.gone); i >= 0 {
			h.leads.withdraw()
			h.cfg.Logger.Error("raft: the metadata log was deleted or replaced, no longer voting or acknowledging", "path", pinned[i].file.Name())
			close(h.storageLost)
			return
		}
	}
}

// StorageLost returns a channel that is closed if the replica's files are deleted or replaced. The replica then stops participating in the quorum.
func (h *Host) StorageLost() <-chan struct{} { return h.storageLost }
