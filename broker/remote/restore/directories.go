package restore

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"kvorum/config"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// progress is the content of nodedir.RestoreFile while the restore is incomplete. The node then does not start, and the directories hold only what
// formatting and the restore have written.
type progress struct {
	Plan        string                       `json:"plan"`
	Directories map[string]kafka.DirectoryID `json:"directories"`
	// Identity is a controller's identity as it was formatted. The restore replaces that file.
	Identity *nodedir.Identity `json:"identity,omitempty"`
}

// directories are the formatted directories of a new node.
type directories struct {
	node      *config.Node
	clusterID string
	progress
	// done is true if the node has been restored. Plan is empty unless a restore has begun or is complete.
	done bool
}

// ErrNotFormatted means that the node must be formatted before it is restored.
var ErrNotFormatted = errors.New("the directory is not formatted")

// inspect verifies that a node's directories are formatted and hold no data, except for the data of a restore.
func inspect(node *config.Node) (*directories, error) {
	d := &directories{node: node}
	ids := map[string]kafka.DirectoryID{}
	for _, dir := range append([]string{node.MetadataLogDir}, node.LogDirs...) {
		meta, err := nodedir.ReadMeta(dir)
		if errors.Is(err, nodedir.ErrNotFormatted) {
			return nil, fmt.Errorf("%s: %w", dir, ErrNotFormatted)
		}
		if err != nil {
			return nil, err
		}
		d.clusterID = cmp.Or(d.clusterID, meta.ClusterID)
		if meta.NodeID != node.ID || meta.ClusterID != d.clusterID {
			return nil, fmt.Errorf("%s is formatted for node %d of cluster %s, not for node %d of %s", dir, meta.NodeID, meta.ClusterID, node.ID, d.clusterID)
		}
		ids[dir] = meta.DirectoryID
	}
	text, complete, err := nodedir.ReadRestore(node.MetadataLogDir)
	switch {
	case err != nil:
		return nil, err
	case complete:
		d.Plan, d.done = string(text), true
		return d, nil
	case text != nil && (jsondoc.Decode(text, &d.progress) != nil || d.Plan != "" && !maps.Equal(ids, d.Directories)):
		return nil, fmt.Errorf("%s is corrupt, or the log directories have changed since the restore began: empty the directories and format them again",
			d.path(nodedir.RestoreFile))
	case d.Plan != "":
		return d, nil
	}
	d.Directories = ids
	return d, d.checkUnused()
}

func (d *directories) path(name string) string { return filepath.Join(d.node.MetadataLogDir, name) }

// checkUnused verifies that no node has run on the directories, and reads a controller's identity.
func (d *directories) checkUnused() (err error) {
	for _, dir := range slices.Sorted(maps.Keys(d.Directories)) {
		if !nodedir.Unused(dir) {
			return fmt.Errorf("%s holds data: a restore requires newly formatted directories on which no node has run", dir)
		}
	}
	if d.node.Controller {
		d.Identity, err = nodedir.ReadIdentity(d.path(nodedir.MetadataDir))
	}
	return err
}

// lock keeps a node and other restores out of the metadata log directory.
func lock(node *config.Node) (io.Closer, error) {
	held, err := vfs.Default.Lock(filepath.Join(node.MetadataLogDir, nodedir.LockFile))
	if err != nil {
		return nil, fmt.Errorf("lock %s, which may be in use by another process: %w", node.MetadataLogDir, err)
	}
	return held, nil
}

// mark durably keeps the node from starting. Only a mark with a plan allows a later run to empty the directories.
func (d *directories) mark(p progress) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return nodedir.WriteRestore(d.node.MetadataLogDir, text)
}

// begin commits the node to a plan, and removes what an interrupted restore has written.
func (d *directories) begin(digest string) error {
	d.Plan = digest
	if err := d.mark(d.progress); err != nil {
		return err
	}
	for dir := range d.Directories {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if slices.Contains([]string{nodedir.MetaFile, nodedir.LockFile, nodedir.RestoreFile, "lost+found"}, e.Name()) {
				continue
			}
			if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// finish allows the node to start.
func (d *directories) finish() error {
	return nodedir.WriteRestore(d.node.MetadataLogDir, []byte(d.Plan))
}
