package metadata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
)

// RecoveryCopy is one copy of the metadata.
type RecoveryCopy struct {
	Path         string            `json:"path"`
	EndOffset    kafka.Offset      `json:"end_offset"`
	LastEpoch    kafka.LeaderEpoch `json:"last_epoch"`
	LastChangeMs int64             `json:"last_change_ms"` // Unix milliseconds

	highest kafka.LeaderEpoch  // highest epoch known to the copy's node
	history *historyid.History // a pointer, so that RecoveryCopy stays comparable
	cluster string             // "" if the copy does not record it
	// node and directory identify the copy's origin. whole is set for the directory of a stopped kvorum node, which has no metadata beyond this copy.
	// controller is set if that node was a controller.
	node                    kafka.NodeID
	directory               kafka.DirectoryID
	stoppedNode, controller bool
	committed               *image.Image // see RecoveryPlan.committed
	withoutSecrets          bool
	logs                    *logDirectory // nil if the copy is not in a log directory
}

func (c *RecoveryCopy) end() kafka.EpochOffset {
	return kafka.EpochOffset{Offset: c.EndOffset, Epoch: c.LastEpoch}
}

// gather reads the specified copies and, with FromBrokers, the copy of the most up-to-date broker.
func (p *RecoveryPlan) gather(ctx context.Context, a conn.Access, r *Recovery) (taken *State, err error) {
	if !r.FromBrokers {
		return p.read(r.Copies, r.Take)
	}
	return taken, withTempDir(func(dir string) error {
		cluster, path, from, err := fetchCopy(ctx, a, dir)
		if err != nil {
			return err
		}
		p.ClusterID = cmp.Or(p.ClusterID, cluster)
		if taken, err = p.read(append(slices.Clone(r.Copies), path), r.Take); err != nil {
			return err
		}
		p.Copies[len(p.Copies)-1].Path = from.displayName()
		if p.TakenFrom == path {
			p.TakenFrom = from.displayName()
		}
		return nil
	})
}

// read selects the copy that take names, or else the latest one. All copies hold the committed records of one history from
// its beginning, so the latest contains the others. Records that only a deposed leader had are in an older epoch.
func (p *RecoveryPlan) read(paths []string, take string) (taken *State, err error) {
	var latest *State
	var longest kafka.EpochOffset
	for _, path := range paths {
		bare, err := p.noteBare(path)
		if err != nil {
			return nil, err
		}
		state, c, err := readCopy(path)
		if bare && errors.Is(err, errNoMetadataLog) {
			continue
		}
		if err == nil {
			err = p.noteCluster(path, c.cluster)
		}
		if err != nil {
			return nil, err
		}
		p.Copies = append(p.Copies, c)
		p.highestEpoch = max(p.highestEpoch, c.highest)
		if latest == nil || kafka.Later(c.end(), longest) {
			latest, longest = state, c.end()
		}
		if take == path || take == "" && latest == state {
			taken, p.TakenFrom, p.committed, p.WithoutSecrets = state, path, c.committed, c.withoutSecrets
		}
	}
	if latest == nil {
		return nil, errors.New("no copy of the metadata was specified: specify a backup, a .checkpoint file, or a log directory that has its metadata log")
	}
	if taken == nil {
		return nil, fmt.Errorf("the selected copy %s is not among the copies %v", take, paths)
	}
	if p.latest = latest.Image; taken == latest {
		return taken, nil
	}
	return taken, Diff(latest, taken, "/", func(d Difference) error {
		p.Lost = append(p.Lost, d)
		return nil
	})
}

// noteCluster checks that all specified paths belong to one cluster. cluster is empty if path does not record it.
func (p *RecoveryPlan) noteCluster(path, cluster string) error {
	if cluster != "" && p.ClusterID != "" && cluster != p.ClusterID {
		return fmt.Errorf("%s belongs to cluster %s, not %s", path, cluster, p.ClusterID)
	}
	p.ClusterID = cmp.Or(p.ClusterID, cluster)
	return nil
}

// copyOf describes a copy whose node and cluster are not known yet.
func copyOf(path string, state *State) RecoveryCopy {
	at := state.Image.At()
	return RecoveryCopy{
		Path: path, EndOffset: at.Offset + 1, LastEpoch: at.Epoch, LastChangeMs: at.TimestampMs, highest: at.Epoch, node: kafka.NoNode,
		history: new(historyid.Of(state.Image)),
	}
}

// readCopy reads a backup, a checkpoint or a log directory.
func readCopy(path string) (*State, RecoveryCopy, error) {
	if _, err := os.Stat(filepath.Join(path, backupFile)); err == nil {
		backup, state, err := ReadBackup(path)
		if err != nil {
			return nil, RecoveryCopy{}, err
		}
		c := copyOf(path, state)
		c.cluster, c.withoutSecrets = backup.ClusterID, backup.WithoutSecrets
		return state, c, nil
	}
	state, c, err := readLogCopy(path)
	if err == nil && c.controller {
		c.committed, err = committedImage(path, c.EndOffset)
	}
	return state, c, err
}

// committedImage returns what a stopped controller knew to be committed, or nil if that is everything up to end.
func committedImage(path string, end kafka.Offset) (_ *image.Image, err error) {
	m, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	if m.store.EndOffset() >= end {
		return nil, nil
	}
	state, err := m.StateAt(EndOfLog)
	if err != nil {
		return nil, err
	}
	return state.Image, nil
}

// readLogCopy reads a log directory or a checkpoint. It includes the records that a controller did not know to be committed, because they may have
// been acknowledged.
func readLogCopy(path string) (state *State, c RecoveryCopy, err error) {
	m, err := openPath(path, true)
	if err != nil {
		return nil, c, err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	if state, err = m.StateAt(EndOfLog); err != nil {
		return nil, c, err
	}
	if state.Image.At().Offset < 0 {
		return nil, c, fmt.Errorf("%s contains no metadata; a .checkpoint file must keep its original name, which encodes its end offset", path)
	}
	c = copyOf(path, state)
	dir := m.Path
	if m.stopped != nil {
		c.highest, c.stoppedNode = max(c.highest, m.stopped.Epoch), true
		_, noController := nodedir.ReadIdentity(dir)
		c.controller = noController == nil
	}
	if m.alone {
		dir = filepath.Dir(dir)
	}
	if meta, err := nodedir.ReadMeta(filepath.Dir(dir)); err == nil {
		c.cluster, c.node, c.directory = meta.ClusterID, meta.NodeID, meta.DirectoryID
		if c.logs, err = readLogDirectory(filepath.Dir(dir), meta); err != nil {
			return nil, c, err
		}
	}
	return state, c, nil
}
