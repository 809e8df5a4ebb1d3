package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft"
)

// A controller that was formatted on an empty volume of an existing cluster joins the quorum as a repaired controller does
// (docs/internals/design/0028-metadata-log-repair.md). It has no files to set aside, and no reason to suspect its disk.

// successionOf returns what a joining controller does if its node is already a voter. A removed controller finds that after the node has run once without
// its volume, and has rejoined on the empty mount point.
func successionOf(identity *nodedir.Identity, autoJoin bool) raft.Succession {
	switch {
	case autoJoin:
		return raft.ReplaceVoter
	case identity.Superseded:
		return raft.Yield
	case identity.Removed:
		return raft.ReplaceStoppedVoter
	}
	return raft.WaitForOperator
}

// recordSuperseded abandons a pending replacement, and keeps a later start from taking over while the successor restarts. It returns the error that stops
// the node.
func recordSuperseded(cfg *config.Node, cause error) error {
	identity, err := readIdentity(cfg)
	if err == nil {
		identity.Superseded = true
		err = errors.Join(os.RemoveAll(pendingRepairPath(cfg)), nodedir.WriteIdentity(metadataDir(cfg), identity))
	}
	return errors.Join(fmt.Errorf("controller %d cannot start on %s: %w; retire this directory, or stop the other process and run "+
		"`kvorum storage replace-controller` (docs/operate/repair.md, \"Empty volume\")", cfg.ID, cfg.MetadataLogDir, cause), err)
}

// newRejoin returns the repair of a controller whose directory is empty.
func newRejoin(exists *raft.QuorumExistsError) *repairRecord {
	r := newRepair(exists)
	r.Empty, r.Peers = true, exists.Peers
	return r
}

// rejoinEmpty waits until a majority has made the empty controller a member.
func (n *running) rejoinEmpty(ctx context.Context, r *repairRecord) error {
	err := n.completeRejoin(ctx, r)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("node %d has an empty metadata log, and has not rejoined the quorum: %w (docs/operate/repair.md, \"Controller disk failure\")", n.cfg.ID, err)
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", errStoppedDuringStartup, err)
	}
	return err
}

func (n *running) completeRejoin(ctx context.Context, r *repairRecord) error {
	lock, err := lockMetadataDir(n.cfg)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := n.disk.WaitForSpace(ctx); err != nil {
		return err
	}
	member, err := raft.HasMembership(metadataDir(n.cfg)) // An interrupted attempt or `storage replace-controller` may have succeeded.
	if err != nil {
		return err
	}
	if !member {
		if r.DirectoryID.IsZero() {
			if r.DirectoryID, err = n.directoryIDAfterRejoin(); err != nil {
				return err
			}
		}
		// From here on, the node cannot take part in forming a quorum, even if the other controllers lose their volumes too.
		if err := nodedir.WriteJSON(pendingRepairPath(n.cfg), r); err != nil {
			return err
		}
		n.options.Logger.Warn("rejoining the quorum with an empty metadata log", "reason", r.Cause)
		if err := n.rejoinQuorum(ctx, r); errors.Is(err, raft.ErrSuperseded) {
			return recordSuperseded(n.cfg, err)
		} else if err != nil {
			return err
		}
		n.options.Logger.Info("rejoined the quorum, copying the metadata", "voter", r.Voter, "directory_id", r.DirectoryID.String())
	}
	if err := vfs.Default.Remove(pendingRepairPath(n.cfg)); err != nil {
		return err
	}
	return vfs.SyncDir(vfs.Default, metadataDir(n.cfg))
}

// directoryIDAfterRejoin returns a new ID for a directory without partitions. Formatting has given the directory the ID of the lost one, and the
// controllers conclude from equal IDs that two brokers or two replicas use the same disk.
func (n *running) directoryIDAfterRejoin() (kafka.DirectoryID, error) {
	entries, err := os.ReadDir(n.cfg.MetadataLogDir)
	if err != nil {
		return kafka.DirectoryID{}, err
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return e.IsDir() && e.Name() != nodedir.MetadataDir && e.Name() != "lost+found"
	}) {
		return n.meta.DirectoryID, nil
	}
	return kafka.RandomUUID(rand.Reader)
}

// adoptDirectoryID durably gives the metadata log directory a new ID, and updates identity to match.
func (n *running) adoptDirectoryID(id kafka.DirectoryID, identity *nodedir.Identity) error {
	for i := range identity.Voters {
		if identity.Voters[i].ID == n.cfg.ID {
			identity.Voters[i].DirectoryID = id
		}
	}
	if n.meta.DirectoryID == id {
		return nil
	}
	n.meta.DirectoryID = id // No role is running.
	return nodedir.WriteMeta(n.cfg.MetadataLogDir, n.meta)
}
