package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// RecoveryCopy is one copy of the metadata.
type RecoveryCopy struct {
	Path         string            `json:"path"`
	EndOffset    kafka.Offset      `json:"end_offset"`
	LastEpoch    kafka.LeaderEpoch `json:"last_epoch"`
	LastChangeMs int64             `json:"last_change_ms"` // milliseconds since 1970

	highest kafka.LeaderEpoch // that its node knew of
	cluster string            // "" if it does not say
	// node and directory are whose it is. whole: it is the directory of a node of kvorum's that is
	// stopped, which knows nothing else; controller: one that has voted.
	node              kafka.NodeID
	directory         kafka.DirectoryID
	whole, controller bool
}

func (c *RecoveryCopy) end() kafka.EpochOffset {
	return kafka.EpochOffset{Offset: c.EndOffset, Epoch: c.LastEpoch}
}

// gather reads the copies that are named, and that of the broker that knows most.
func (p *RecoveryPlan) gather(ctx context.Context, a Access, r *Recovery) (taken *State, err error) {
	if !r.FromBrokers {
		return p.read(r.Copies, r.Take)
	}
	return taken, inTemporary(func(dir string) error {
		cluster, path, from, err := a.fetchCopy(ctx, dir)
		if err != nil {
			return err
		}
		p.ClusterID = cmp.Or(p.ClusterID, cluster)
		if taken, err = p.read(append(slices.Clone(r.Copies), path), r.Take); err != nil {
			return err
		}
		p.Copies[len(p.Copies)-1].Path = from.called()
		if p.TakenFrom == path {
			p.TakenFrom = from.called()
		}
		return nil
	})
}

// read takes the newest copy, or the one that is to be taken. Each has committed records of one history,
// from its beginning, so that the longest has what all of them have; what an old leader alone had is of an
// older epoch.
func (p *RecoveryPlan) read(paths []string, take string) (taken *State, err error) {
	if len(paths) == 0 {
		return nil, errors.New("no copy of the metadata is named")
	}
	var newest *State
	var longest kafka.EpochOffset
	for _, path := range paths {
		state, c, err := readCopy(path)
		if err != nil {
			return nil, err
		}
		if c.cluster != "" && p.ClusterID != "" && c.cluster != p.ClusterID {
			return nil, fmt.Errorf("%s is of cluster %s, and not of %s", path, c.cluster, p.ClusterID)
		}
		p.ClusterID = cmp.Or(p.ClusterID, c.cluster)
		p.Copies = append(p.Copies, c)
		p.heard = max(p.heard, c.highest)
		if newest == nil || kafka.Later(c.end(), longest) {
			newest, longest = state, c.end()
			if take == "" {
				taken, p.TakenFrom = state, path
			}
		}
		if take == path {
			taken, p.TakenFrom = state, path
		}
	}
	if taken == nil {
		return nil, fmt.Errorf("%s is to be taken, and is not among the copies %v", take, paths)
	}
	if taken == newest {
		return taken, nil
	}
	return taken, Diff(newest, taken, "/", func(d Difference) error {
		p.Lost = append(p.Lost, d)
		return nil
	})
}

func readCopy(path string) (state *State, c RecoveryCopy, err error) {
	m, err := openPath(path, true)
	if err != nil {
		return nil, c, err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	if state, err = m.StateAt(EndOfLog); err != nil {
		return nil, c, err
	}
	at := state.Image.At()
	if at.Offset < 0 {
		return nil, c, fmt.Errorf("%s has no metadata; a .checkpoint file needs the name that it had, which says where it ends", path)
	}
	c = RecoveryCopy{Path: path, EndOffset: at.Offset + 1, LastEpoch: at.Epoch, LastChangeMs: at.TimestampMs, highest: at.Epoch, node: kafka.NoNode}
	dir := m.Path
	if m.stopped != nil {
		c.highest, c.whole = max(c.highest, m.stopped.Epoch), true
		_, noController := nodedir.ReadIdentity(dir)
		c.controller = noController == nil
	}
	if m.alone {
		dir = filepath.Dir(dir)
	}
	if meta, err := nodedir.ReadMeta(filepath.Dir(dir)); err == nil {
		c.cluster, c.node, c.directory = meta.ClusterID, meta.NodeID, meta.DirectoryID
	}
	return state, c, nil
}
