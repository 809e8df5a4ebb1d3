package storage

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"kvorum/admin/advice"
	"kvorum/admin/internal/localdir"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
)

// Format holds the settings for formatting one node's directories.
type Format struct {
	ClusterID string
	NodeID    kafka.NodeID
	// LogDirs is log.dirs. MetadataLogDir is the directory that holds the metadata log (metadata.log.dir, by default the first of log.dirs).
	LogDirs        []string
	MetadataLogDir string
	// Controller is true if the node is a controller. Voters then lists the quorum, including this node. If Joins is set, the node instead joins a
	// running quorum, which it finds through its configuration.
	Controller bool
	Voters     []nodedir.Voter
	Joins      bool
	// Bootstrap holds the initial records of an empty metadata log (see controller.NewBootstrap).
	Bootstrap []record.Message
	// IgnoreFormatted skips directories that are already formatted for this cluster and node.
	IgnoreFormatted bool
}

// FormatResult is the outcome for one directory.
type FormatResult struct {
	Directory   string            `json:"directory"`
	DirectoryID kafka.DirectoryID `json:"directory_id"`
	Formatted   bool              `json:"formatted"` // false if it was already formatted
}

// Plan validates the settings and returns what Run would do. It writes nothing.
func (f *Format) Plan() ([]FormatResult, error) {
	if err := f.validate(); err != nil {
		return nil, err
	}
	replaces := len(f.Voters) > 0 && len(f.Bootstrap) == 0 // Such a controller gets its metadata from the quorum or from an import.
	if err := nodedir.CheckMetadataLogDir(f.MetadataLogDir, f.LogDirs); err != nil && !replaces {
		return nil, err
	}
	var results []FormatResult
	for _, dir := range f.dirs() {
		meta, err := nodedir.ReadMeta(dir)
		switch {
		case errors.Is(err, nodedir.ErrNotFormatted):
			results = append(results, FormatResult{Directory: dir, Formatted: true})
		case err != nil:
			return nil, err
		case meta.ClusterID != f.ClusterID || meta.NodeID != f.NodeID:
			return nil, fmt.Errorf("%s is formatted for node %d of cluster %s, not for node %d of %s: use an empty directory",
				dir, meta.NodeID, meta.ClusterID, f.NodeID, f.ClusterID)
		case !f.IgnoreFormatted:
			return nil, advice.Errorf(advice.KeepFormatted, "%s is already formatted", dir)
		default:
			results = append(results, FormatResult{Directory: dir, DirectoryID: meta.DirectoryID})
		}
	}
	return results, nil
}

// Run formats the directories, starting with the metadata log directory. It writes meta.properties last in each, so an interruption leaves the
// directory unformatted.
func (f *Format) Run() ([]FormatResult, error) {
	results, err := f.Plan()
	if err != nil {
		return nil, err
	}
	if results[0].Formatted {
		lock, err := lockDir(f.MetadataLogDir)
		if err != nil {
			return nil, err
		}
		defer func() { _ = lock.Close() }() // the lock file remains
		if results, err = f.Plan(); err != nil {
			return nil, err // another process formatted it before the lock was acquired
		}
	}
	for i := range results {
		r := &results[i]
		if !r.Formatted {
			continue
		}
		if _, err := nodedir.ReadMeta(r.Directory); err == nil {
			return nil, fmt.Errorf("%s is an alias of a directory that was just formatted: list each directory only once", r.Directory)
		}
		if r.DirectoryID, err = f.directoryID(r.Directory); err != nil {
			return nil, err
		}
		if err := f.formatDir(r); err != nil {
			return nil, err
		}
	}
	return results, nil
}

// lockDir creates a directory, and keeps a node or another command from using it.
func lockDir(dir string) (io.Closer, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("create log directory: %w", err)
	}
	lock, err := vfs.Default.Lock(filepath.Join(dir, nodedir.LockFile))
	if rejected := (*fs.PathError)(nil); errors.As(err, &rejected) {
		return nil, fmt.Errorf("log directory %s is not writable: %w", dir, err)
	}
	if err != nil {
		return nil, fmt.Errorf("log directory %s is in use by another process (%w)", dir, err)
	}
	return lock, nil
}

// dirs returns all directories of the node, starting with the metadata log directory.
func (f *Format) dirs() []string {
	dirs := []string{f.MetadataLogDir}
	for _, d := range f.LogDirs {
		if !slices.Contains(dirs, d) {
			dirs = append(dirs, d)
		}
	}
	return dirs
}

func (f *Format) validate() error {
	if n := len(f.ClusterID); n == 0 || n > kafka.MaxClusterID || f.ClusterID != strings.TrimSpace(f.ClusterID) ||
		strings.ContainsFunc(f.ClusterID, unicode.IsControl) {
		return advice.Errorf(advice.MakeClusterID, "invalid cluster ID %q: it must be 1 to %d bytes long, without control characters or surrounding whitespace",
			f.ClusterID, kafka.MaxClusterID)
	}
	if f.MetadataLogDir == "" {
		return errors.New("neither log.dirs nor metadata.log.dir is set")
	}
	if !f.Controller || f.Joins {
		return nil
	}
	if n := len(f.Voters); len(f.Bootstrap) > 0 && n != 1 && n != 3 && n != 5 {
		return fmt.Errorf("a new quorum must have 1, 3 or 5 controllers, not %d", n)
	}
	if !slices.ContainsFunc(f.Voters, func(v nodedir.Voter) bool { return v.ID == f.NodeID }) {
		return fmt.Errorf("node.id %d is not among the initial controllers", f.NodeID)
	}
	return nil
}

// directoryID returns the voter's directory ID for the metadata directory, if one is given, and a random ID otherwise.
func (f *Format) directoryID(dir string) (kafka.DirectoryID, error) {
	if f.Controller && dir == f.MetadataLogDir {
		for _, v := range f.Voters {
			if v.ID == f.NodeID && !v.DirectoryID.IsZero() {
				return v.DirectoryID, nil
			}
		}
	}
	return kafka.RandomUUID(rand.Reader)
}

func (f *Format) formatDir(r *FormatResult) error {
	if err := os.MkdirAll(r.Directory, 0o755); err != nil {
		return fmt.Errorf("create log directory: %w", err)
	}
	if r.Directory == f.MetadataLogDir {
		metadata := filepath.Join(r.Directory, nodedir.MetadataDir)
		if err := nodedir.CheckNoMetadataLog(r.Directory); err != nil {
			return err
		}
		if err := f.writeIdentity(metadata, r.DirectoryID); err != nil {
			return err
		}
	}
	return nodedir.WriteMeta(r.Directory, &nodedir.MetaProperties{
		Version: 1, ClusterID: f.ClusterID, NodeID: f.NodeID, DirectoryID: r.DirectoryID,
	})
}

// writeIdentity writes the identity file that a controller needs in addition to meta.properties.
func (f *Format) writeIdentity(metadata string, own kafka.DirectoryID) error {
	if !f.Controller {
		return nil
	}
	identity, err := f.identity(own)
	if err != nil {
		return err
	}
	return nodedir.WriteIdentity(metadata, identity)
}

func (f *Format) identity(own kafka.DirectoryID) (*nodedir.Identity, error) {
	instance, err := localdir.RandomInstance(rand.Reader)
	if err != nil {
		return nil, err
	}
	id := &nodedir.Identity{Instance: instance, Voters: slices.Clone(f.Voters), Joins: f.Joins}
	for i := range id.Voters {
		if id.Voters[i].ID == f.NodeID {
			id.Voters[i].DirectoryID = own
		}
	}
	for _, m := range f.Bootstrap {
		value, err := m.Append(nil)
		if err != nil {
			return nil, err
		}
		id.Bootstrap = append(id.Bootstrap, value)
	}
	return id, nil
}
