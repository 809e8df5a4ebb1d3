package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"kvorum/config"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft"
)

// A node replaces a corrupt metadata log with a new copy from the quorum (docs/internals/design/0028-metadata-log-repair.md).

const (
	// repairInterval is the minimum time between repairs. Corruption that recurs sooner indicates a failing disk.
	repairInterval = 24 * time.Hour
	// majorityTimeout is how long a repair waits for a majority, which may be starting at the same time.
	majorityTimeout = 30 * time.Second
	// maxCause limits the error text in a repairRecord, and maxRepairFile the size of its file.
	maxCause, maxRepairFile = 1000, 64 << 10
)

// repairRecord describes a repair. While it is stored at pendingRepairPath, the node does not open its metadata log. Renaming it to lastRepairPath
// completes the repair.
type repairRecord struct {
	Time  time.Time `json:"time"`
	Cause string    `json:"cause"`
	// Voter is true if the controller was a voter when the repair started.
	Voter bool `json:"voter,omitempty"`
	// Peers holds Raft addresses of voters, which the configuration may lack.
	Peers map[kafka.NodeID]string `json:"peers,omitempty"`
	// Empty is true if the controller has no metadata log to replace, and DirectoryID is then the ID with which it joins. The file is deleted
	// instead of renamed.
	Empty       bool              `json:"empty,omitempty"`
	DirectoryID kafka.DirectoryID `json:"directory_id,omitzero"`
}

func newRepair(damage error) *repairRecord {
	cause, _, _ := strings.Cut(damage.Error(), "\n")
	return &repairRecord{Time: time.Now().UTC(), Cause: fmt.Sprintf("%.*s", maxCause, cause)}
}

func metadataDir(cfg *config.Node) string {
	return filepath.Join(cfg.MetadataLogDir, nodedir.MetadataDir)
}
func corruptDir(cfg *config.Node) string { return filepath.Join(metadataDir(cfg), "corrupt") }
func pendingRepairPath(cfg *config.Node) string {
	return filepath.Join(metadataDir(cfg), "kvorum-repair.json")
}
func lastRepairPath(cfg *config.Node) string { return filepath.Join(corruptDir(cfg), "repair.json") }

// readRepair returns nil if the file does not exist. A corrupt file still proves that there was a repair.
func readRepair(path string) (*repairRecord, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	text, err := vfs.ReadStart(vfs.Default, path, maxRepairFile)
	if err != nil {
		return nil, err
	}
	r := new(repairRecord)
	if err := nodedir.DecodeJSON(path, text, r); err != nil {
		r = &repairRecord{Time: info.ModTime().UTC(), Cause: err.Error()}
	}
	return r, nil
}

// readIdentity reads a controller's identity. A missing file is corruption if the directory has been a member of a quorum.
func readIdentity(cfg *config.Node) (*nodedir.Identity, error) {
	dir := metadataDir(cfg)
	identity, err := nodedir.ReadIdentity(dir)
	if errors.Is(err, nodedir.ErrNotFormatted) {
		member, _ := raft.HasMembership(dir)
		if pending, _ := readRepair(pendingRepairPath(cfg)); member || pending != nil {
			return nil, nodedir.Corruptf("%s is missing", filepath.Join(dir, nodedir.IdentityFile))
		}
	}
	return identity, err
}

// scheduleRepair makes the next start of the roles repair the metadata log.
func (n *running) scheduleRepair(damage error) error {
	if err := raft.CheckReplaceable(metadataDir(n.cfg)); err != nil {
		return err
	}
	if err := vfs.Default.MkdirAll(metadataDir(n.cfg), vfs.RestrictedDir); err != nil {
		return err
	}
	r := newRepair(damage)
	if f := n.integrity.files.Load(); f != nil && f.controller != nil {
		r.Peers = f.controller.log.PeerAddresses()
	}
	if err := nodedir.WriteJSON(pendingRepairPath(n.cfg), r); err != nil {
		return err
	}
	n.options.Logger.Warn("restarting the node to repair its metadata log", "error", r.Cause)
	return nil
}

// cannotRepair returns the message with which a node stops.
func (n *running) cannotRepair(r *repairRecord, why error) error {
	return fmt.Errorf("the metadata log is corrupt (%s), and node %d cannot repair it: %w (docs/operate/repair.md, \"Corrupt metadata log\")",
		r.Cause, n.cfg.ID, why)
}

// repairMetadata replaces the closed metadata log with an empty one that the quorum will fill. After a crash, it is repeated from the start.
func (n *running) repairMetadata(ctx context.Context, r *repairRecord) error {
	n.integrity.damage.Store(&metadataDamage{cause: r.Cause})
	if err := n.replaceMetadata(ctx, r); err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", errStoppedDuringStartup, n.cannotRepair(r, err))
	} else if err != nil {
		return n.cannotRepair(r, err)
	}
	n.dependencies.refresh(repairCheck, n.repairProblems)
	n.options.Logger.Warn("set the corrupt metadata log aside, copying the metadata from the quorum", "directory", corruptDir(n.cfg))
	return nil
}

func lockMetadataDir(cfg *config.Node) (io.Closer, error) {
	lock, err := vfs.Default.Lock(filepath.Join(cfg.MetadataLogDir, nodedir.LockFile))
	if err != nil {
		return nil, fmt.Errorf("lock %s, which may be in use by another process: %w", cfg.MetadataLogDir, err)
	}
	return lock, nil
}

func (n *running) replaceMetadata(ctx context.Context, r *repairRecord) error {
	lock, err := lockMetadataDir(n.cfg)
	if err != nil {
		return err
	}
	defer lock.Close()
	last, err := readRepair(lastRepairPath(n.cfg))
	if err != nil {
		return err
	}
	if last != nil && r.Time.Sub(last.Time).Abs() < aging.Scale(repairInterval) {
		return fmt.Errorf("it was already repaired at %s, so the disk is probably failing; replace the disk, or delete %s to allow another repair",
			last.Time.Format(time.RFC3339), corruptDir(n.cfg))
	}
	if err := n.disk.WaitForSpace(ctx); err != nil {
		return err
	}
	n.options.Logger.Warn("repairing the corrupt metadata log", "error", r.Cause)
	if n.cfg.Controller {
		within, cancel := context.WithTimeout(ctx, majorityTimeout)
		defer cancel()
		if err = n.rejoinQuorum(within, r); err != nil && within.Err() != nil {
			err = fmt.Errorf("%w; start the other controllers and then this node, or use `kvorum quorum recover` if a majority is lost", err)
		}
	} else {
		err = setAside(n.cfg, r)
	}
	if err != nil {
		return err
	}
	if err := vfs.Default.Rename(pendingRepairPath(n.cfg), lastRepairPath(n.cfg)); err != nil {
		return err
	}
	return errors.Join(vfs.SyncDir(vfs.Default, corruptDir(n.cfg)), vfs.SyncDir(vfs.Default, metadataDir(n.cfg)))
}

// rejoinQuorum makes the controller a new replica. Its files stay in place until a majority has committed that change.
func (n *running) rejoinQuorum(ctx context.Context, r *repairRecord) error {
	if err := raft.CheckReplaceable(metadataDir(n.cfg)); err != nil {
		return err
	}
	identity, err := readIdentity(n.cfg)
	if errors.Is(err, nodedir.ErrCorrupt) {
		identity = &nodedir.Identity{Joins: true, Removed: true} // Removed keeps an observer from becoming a voter automatically.
	} else if err != nil {
		return err
	}
	applied := n.readMark(identity.Instance)
	identity.Instance = newInstance(identity.Instance)
	joining := JoiningIdentity(identity)
	maps.Copy(joining.Others, r.Peers)
	if len(joining.Others) == 0 && len(n.cfg.Raft.Voters) < 2 {
		return errors.New("kvorum.raft.voters lists no other controller; add the others, or use `kvorum quorum recover` if there are none")
	}
	meta := *n.meta
	meta.DirectoryID = cmp.Or(r.DirectoryID, meta.DirectoryID)
	cfg, err := RaftConfig(n.cfg, &meta, joining, n.options.Logger)
	if err != nil {
		return err
	}
	rejoin := raft.Rejoin{
		Empty: r.Empty, Yields: r.Empty && identity.Removed, Applied: applied, WasVoter: r.Voter,
		RecordVoter: func(others map[kafka.NodeID]string) error {
			r.Voter, r.Peers = true, others
			return nodedir.WriteJSON(pendingRepairPath(n.cfg), r)
		},
		Reset: func(voter bool) error {
			var err error
			if r.Empty {
				err = n.adoptDirectoryID(meta.DirectoryID, identity)
			} else {
				err = setAside(n.cfg, r)
			}
			if err != nil {
				return err
			}
			if !voter || identity.Joins {
				identity = joining
			}
			return nodedir.WriteIdentity(cfg.Dir, identity)
		},
	}
	return rejoin.Run(ctx, cfg)
}

// JoiningIdentity returns the identity with which a controller reaches its peers without a membership file.
func JoiningIdentity(of *nodedir.Identity) *nodedir.Identity {
	joining := &nodedir.Identity{Instance: of.Instance, Joins: true, Removed: of.Removed || !of.Joins, Others: map[kafka.NodeID]string{}}
	maps.Copy(joining.Others, of.Others)
	for _, v := range of.Voters {
		if v.Raft != "" {
			joining.Others[v.ID] = v.Raft
		}
	}
	return joining
}

// setAside durably records the repair, and moves the node's copy of the metadata log to corruptDir. It deletes the files of an earlier repair.
func setAside(cfg *config.Node, r *repairRecord) error {
	fsys, from, to := vfs.Default, metadataDir(cfg), filepath.Join(corruptDir(cfg), r.Time.Format("20060102T150405Z"))
	if err := nodedir.WriteJSON(pendingRepairPath(cfg), r); err != nil {
		return err
	}
	if _, err := fsys.Stat(to); errors.Is(err, fs.ErrNotExist) {
		if err := errors.Join(fsys.RemoveAll(corruptDir(cfg)), fsys.MkdirAll(to, vfs.RestrictedDir)); err != nil {
			return err
		}
	}
	names, err := fsys.List(from)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !raft.IsReplicaFile(name) {
			continue
		}
		if _, err = fsys.Stat(filepath.Join(to, name)); err == nil { // An interrupted attempt has already moved the original.
			err = fsys.RemoveAll(filepath.Join(from, name))
		} else {
			err = fsys.Rename(filepath.Join(from, name), filepath.Join(to, name))
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(vfs.SyncDir(fsys, to), vfs.SyncDir(fsys, corruptDir(cfg)), vfs.SyncDir(fsys, from))
}
