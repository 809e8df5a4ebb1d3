package storage

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/wal"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// Replayed is the result of Replay.
//
// Unstable: Replayed is exported only for kvorum's own packages.
type Replayed struct {
	Directory string `json:"directory"`
	// Found is false if the directory has no write-ahead log.
	Found  bool `json:"found"`
	DryRun bool `json:"dry_run"`
	// MetadataFiles is the number of partition.metadata files that were restored or removed, or that would be in a dry run.
	MetadataFiles int64 `json:"metadata_files"`
	// The remaining fields are described in wal.Report.
	Corrupt       bool     `json:"corrupt"`
	Entries       int64    `json:"entries"`
	Restored      int64    `json:"restored"`
	RestoredBytes int64    `json:"restored_bytes"`
	Unmatched     int64    `json:"unmatched"`
	Skipped       int64    `json:"skipped"`
	SetAside      []string `json:"set_aside"`

	Missing map[string]wal.OffsetRange `json:"missing"`
}

// Replay applies the write-ahead log of a stopped broker's log directory to its segments and removes it. It also restores the topic IDs that only
// the journal has. That leaves the directory in Apache Kafka's format.
//
// Unstable: Replay is exported only for kvorum's own packages.
func Replay(dir string, o wal.ReplayOptions) (_ *Replayed, err error) {
	lock, err := lockLogDir(dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	r, err := wal.Replay(vfs.Default, dir, o)
	if err != nil {
		return nil, err
	}
	files, err := logdirs.PersistTopicIDs(vfs.Default, dir, o.DryRun)
	if err != nil {
		return nil, err
	}
	return &Replayed{
		Directory: dir, Found: r.Marked, DryRun: o.DryRun, Corrupt: r.Corrupt, Entries: r.Entries, Restored: r.Restored, RestoredBytes: r.RestoredBytes,
		Unmatched: r.Unmatched, Skipped: r.Skipped, SetAside: append([]string{}, r.SetAside...), Missing: r.Missing, MetadataFiles: files,
	}, nil
}

// lockLogDir locks the log directory of a stopped broker.
func lockLogDir(dir string) (io.Closer, error) {
	if info, err := vfs.Default.Stat(dir); err == nil && !info.IsDir() {
		return nil, fmt.Errorf("%s is a file, not a log directory; specify one of the broker's log.dirs", dir)
	}
	switch _, err := nodedir.ReadMeta(dir); {
	case errors.Is(err, nodedir.ErrNotFormatted): // This error advises formatting the directory, which is dangerous after a typo.
		return nil, fmt.Errorf("%s is not a log directory, because it has no %s; specify one of the broker's log.dirs", dir, nodedir.MetaFile)
	case err != nil:
		return nil, err
	}
	lock, err := vfs.Default.Lock(filepath.Join(dir, nodedir.LockFile))
	if err != nil {
		return nil, fmt.Errorf("cannot lock %s; stop the broker, and run the command as the user that owns the directory: %w", dir, err)
	}
	return lock, nil
}

// checkReplayed adds a finding if a stopped broker's log directory has a write-ahead log, because its segments may then lack acknowledged records.
func (v *Verification) checkReplayed(logDir string) {
	path := filepath.Join(logDir, wal.DirName)
	if _, err := vfs.Default.Stat(path); err == nil && !v.Running {
		v.Findings = append(v.Findings, FileFinding{File: path, Offset: -1,
			Problem: "the write-ahead log has not been replayed, so segments may be incomplete: start the broker or replay it"})
	}
}
