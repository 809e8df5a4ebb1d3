package raft

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// ResetRemoved resets the metadata log directory of a controller that was removed from the quorum, so that it can join again as a new replica. It
// deletes the logs and calls format to assign a new instance ID. The removal marker is deleted last, so a crash causes the whole reset to be
// repeated. If the controller was not removed, ResetRemoved does nothing and returns false.
func ResetRemoved(dir string, format func(others map[kafka.NodeID]string) error) (bool, error) {
	file, path, err := loadMembership(dir)
	if err != nil || file == nil || !file.Removed {
		return false, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false, fmt.Errorf("raft: list %s: %w", dir, err)
	}
	for _, e := range entries {
		name := e.Name()
		if name != raftFiles && name != nodedir.StoreDir && !checkpointName.MatchString(strings.TrimSuffix(name, ".part")) {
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
