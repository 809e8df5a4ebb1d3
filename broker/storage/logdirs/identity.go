package logdirs

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// Directory is one log directory of a broker.
type Directory struct {
	Path string
	ID   kafka.DirectoryID
	// Err is the reason why the directory is unusable. The ID is unknown in that case.
	Err error

	meta nodedir.MetaProperties // zero unless Identify has read the file
}

// Identify reads meta.properties in each log directory and verifies that the directory belongs to this node and cluster (MetaPropertiesEnsemble). A
// directory that was written in ZooKeeper mode (version 0) keeps its version. A directory without an ID is assigned one from random. An unreadable
// directory has Err set, so that the others can still serve. Identify returns an error if a directory is not formatted, belongs to another node, or
// has the same ID as another directory.
func Identify(paths []string, node kafka.NodeID, cluster string, random io.Reader) ([]Directory, error) {
	var all []Directory
	seen := map[kafka.DirectoryID]string{}
	for _, path := range paths {
		m, err := nodedir.ReadMeta(path)
		if errors.Is(err, nodedir.ErrNotFormatted) {
			return nil, err
		}
		if err != nil {
			all = append(all, Directory{Path: path, Err: err})
			continue
		}
		if m.NodeID != node || m.ClusterID != cluster && m.ClusterID != "" {
			return nil, fmt.Errorf("log directory %s belongs to node %d of cluster %s, but this is node %d of cluster %s", path, m.NodeID,
				m.ClusterID, node, cluster)
		}
		if m.DirectoryID.IsZero() {
			if m.DirectoryID, err = kafka.RandomUUID(random); err != nil {
				return nil, fmt.Errorf("generate an ID for log directory %s: %w", path, err)
			}
			if m.ClusterID == "" {
				m.ClusterID = cluster
			}
			if err := nodedir.WriteMeta(path, m); err != nil {
				all = append(all, Directory{Path: path, Err: err})
				continue
			}
		}
		if other, twice := seen[m.DirectoryID]; twice {
			return nil, fmt.Errorf("log directories %s and %s have the same directory.id %s: one is a copy of the other", other, path, m.DirectoryID)
		}
		seen[m.DirectoryID] = path
		all = append(all, Directory{Path: path, ID: m.DirectoryID, meta: *m})
	}
	return all, nil
}

// restoreMeta writes meta.properties again if it has changed since Identify read it. The next start would otherwise fail.
func (d Directory) restoreMeta(logger *slog.Logger) error {
	if d.meta.DirectoryID.IsZero() {
		return nil
	}
	m, err := nodedir.ReadMeta(d.Path)
	if err == nil && *m == d.meta {
		return nil
	}
	if err != nil && !errors.Is(nodedir.AsCorrupt(err), nodedir.ErrCorrupt) {
		return fmt.Errorf("check the identity of log directory %s: %w", d.Path, err)
	}
	if _, err := os.Stat(filepath.Join(d.Path, nodedir.LockFile)); err != nil { // A wiped or unmounted directory must not regain its identity.
		return fmt.Errorf("log directory %s has lost its %s and its lock file: %w", d.Path, nodedir.MetaFile, err)
	}
	logger.Warn("rewriting corrupt meta.properties", "path", d.Path, "error", err)
	return nodedir.RestoreMeta(d.Path, &d.meta)
}
