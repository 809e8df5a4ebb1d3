package admin

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"kvorum/broker/storage"
	dirfiles "kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// bareDirectory is a formatted log directory without a metadata log. Its partitions may be intact.
type bareDirectory struct {
	path string
	meta *nodedir.MetaProperties
}

// noteBare reports whether path is a bare directory, and adds it to the plan if so.
func (p *RecoveryPlan) noteBare(path string) (bool, error) {
	if !isDir(path) {
		return false, nil
	}
	meta, err := nodedir.ReadMeta(path)
	if errors.Is(err, nodedir.ErrNotFormatted) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if log := filepath.Join(path, nodedir.MetadataDir); isDir(log) {
		segments, checkpoints, err := listMetadataDir(log)
		if err != nil || len(segments)+len(checkpoints) > 0 || isDir(filepath.Join(log, nodedir.StoreDir)) {
			return false, err
		}
	}
	if err := errors.Join(checkStopped(path), p.noteCluster(path, meta.ClusterID)); err != nil {
		return false, err
	}
	p.bare, p.WithoutMetadata = append(p.bare, bareDirectory{path, meta}), append(p.WithoutMetadata, path)
	return true, nil
}

// findStrays lists the partitions in bare directories that were created or reassigned after the copy was made.
func (p *RecoveryPlan) findStrays() error {
	for _, d := range p.bare {
		entries, err := os.ReadDir(d.path)
		if err != nil {
			return fmt.Errorf("list the partitions of node %d: %w", d.meta.NodeID, err)
		}
		for _, e := range entries {
			tp, ok := storage.PartitionOf(e.Name())
			if !ok || !e.IsDir() {
				continue
			}
			// A directory whose topic id cannot be read is a stray to the broker, too.
			id, _, _ := dirfiles.ReadTopicID(vfs.Default, filepath.Join(d.path, e.Name()))
			if part := p.image.Partition(id, tp.Partition); part == nil || !slices.Contains(part.Replicas, kafka.BrokerID(d.meta.NodeID)) {
				p.Stray = append(p.Stray, tp.String())
			}
		}
	}
	slices.Sort(p.Stray)
	p.Stray = slices.Compact(p.Stray)
	return nil
}
