package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft/internal/membership"
)

// Settled reports whether the controller with this metadata log directory joined a quorum in an earlier run.
func Settled(dir string) (bool, error) {
	m, _, err := membership.Load(dir)
	return m != nil, err
}

// HasMembership reports whether a metadata log directory is already a member of a quorum, in which case it can be started without a replacement.
func HasMembership(dir string) (bool, error) {
	_, err := os.Stat(filepath.Join(dir, membership.FileName))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("raft: check for the membership file: %w", err)
	}
	return true, nil
}

// MemberNodes returns the last voters recorded in a metadata log directory, or nil if the directory has not joined a quorum yet.
func MemberNodes(dir string) ([]kafka.NodeID, error) {
	file, _, err := membership.Load(dir)
	if file == nil || err != nil {
		return nil, err
	}
	nodes := make([]kafka.NodeID, 0, len(file.Members))
	for _, m := range file.Members {
		nodes = append(nodes, m.NodeID)
	}
	return nodes, nil
}

// ResetRemoved resets the metadata log directory of a controller that was removed from the quorum, so that it can join again as a new replica. It
// deletes the logs and calls format to assign a new instance ID. The removal marker is deleted last, so a crash causes the whole reset to be
// repeated. If the controller was not removed, ResetRemoved does nothing and returns false.
func ResetRemoved(dir string, format func(others map[kafka.NodeID]string) error) (bool, error) {
	file, path, err := membership.Load(dir)
	if err != nil || file == nil || !file.Removed {
		return false, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false, fmt.Errorf("raft: list %s: %w", dir, err)
	}
	for _, e := range entries {
		name := e.Name()
		if !isLogFile(name) {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return false, fmt.Errorf("raft: clear the directory of a removed controller: %w", err)
		}
	}
	if err := format(file.Others); err != nil {
		return false, err
	}
	if err := os.Remove(path); err != nil {
		return false, fmt.Errorf("raft: delete the removal marker of this controller: %w", err)
	}
	return true, syncDir(dir)
}

// isLogFile reports whether an entry of a metadata log directory is the Raft log, the store or a checkpoint.
func isLogFile(name string) bool {
	return name == raftFiles || name == nodedir.StoreDir || name == incomingFile || checkpointName.MatchString(strings.TrimSuffix(name, ".part"))
}

// syncDir fsyncs a directory.
func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return fmt.Errorf("raft: sync %s: %w", dir, err)
	}
	defer f.Close()
	if err := f.Sync(); err != nil {
		return fmt.Errorf("raft: sync %s: %w", dir, err)
	}
	return nil
}
