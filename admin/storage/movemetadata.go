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

	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// databaseLock is the file that Pebble locks, and creates if it is missing.
const databaseLock = "LOCK"

// MoveMetadata moves the metadata log of a stopped node from one of its log directories to a dedicated directory.
type MoveMetadata struct {
	// LogDirs, MetadataLogDir and Controller are as in Format.
	LogDirs        []string
	MetadataLogDir string
	Controller     bool
	DryRun         bool
}

// MetadataMove is the result of MoveMetadata.
type MetadataMove struct {
	// From is empty if the metadata log was already in place.
	From   string `json:"from"`
	To     string `json:"to"`
	DryRun bool   `json:"dry_run"`
}

// Run moves the log. It is safe to repeat after an interruption. At no time do both directories have a log that a node would open, because a controller
// that started on the older one would have forgotten its votes.
func (m *MoveMetadata) Run() (*MetadataMove, error) {
	move := &MetadataMove{From: nodedir.MisplacedMetadataLog(m.MetadataLogDir, m.LogDirs), To: m.MetadataLogDir, DryRun: m.DryRun}
	if move.From == "" {
		return move, m.finish()
	}
	if err := m.checkTarget(move.From); err != nil || m.DryRun {
		return move, err
	}
	// While the broker of a combined node is not running, its controller locks only the databases of the store.
	store := filepath.Join(move.From, nodedir.MetadataDir, nodedir.StoreDir)
	databases, err := fs.Glob(os.DirFS(store), "*/"+databaseLock)
	if err != nil {
		return nil, err
	}
	for _, name := range databases {
		lock, err := vfs.Default.Lock(filepath.Join(store, name))
		if err != nil {
			return nil, fmt.Errorf("the metadata log in %s is in use by another process (%w): stop the node", move.From, err)
		}
		defer lock.Close()
	}
	for _, dir := range []string{move.From, move.To} {
		lock, err := lockDir(dir)
		if err != nil {
			return nil, err
		}
		defer lock.Close()
	}
	if nodedir.HasMetadataLog(move.From) {
		err = m.copyAndRetire(move.From, move.To)
	}
	if err == nil {
		err = separateIDs(move.From, move.To)
	}
	if err == nil {
		err = renameDurably(move.To, nodedir.IncomingMetadataDir, nodedir.MetadataDir)
	}
	if err == nil {
		err = m.finish()
	}
	if err != nil {
		return nil, fmt.Errorf("move the metadata log from %s to %s: %w; run the command again before you start the node", move.From, move.To, err)
	}
	return move, nil
}

func (m *MoveMetadata) checkTarget(from string) error {
	to := m.MetadataLogDir
	_, noCopy := os.Stat(filepath.Join(to, nodedir.IncomingMetadataDir))
	switch {
	case !nodedir.HasMetadataLog(from) && nodedir.MoveTarget(from) != to: // The original is retired, and its copy is elsewhere.
		return nodedir.CheckMetadataLogDir(to, m.LogDirs)
	case slices.Contains(m.LogDirs, to):
		return fmt.Errorf("the metadata log in %s can only move to a directory that is not in log.dirs: set metadata.log.dir to such a directory, or to %[1]s", from)
	}
	own, err := nodedir.ReadMeta(from)
	if err != nil {
		return err
	}
	switch found, err := nodedir.ReadMeta(to); {
	case errors.Is(err, nodedir.ErrNotFormatted):
	case err != nil:
		return err
	case found.ClusterID != own.ClusterID || found.NodeID != own.NodeID || noCopy != nil && !nodedir.Unused(to):
		return fmt.Errorf("%s is in use by node %d of cluster %s: set metadata.log.dir to an empty directory", to, found.NodeID, found.ClusterID)
	}
	return nil
}

// separateIDs gives a log directory a new ID if a controller's metadata log has taken its ID along. The broker then reports its replicas in the new one.
func separateIDs(from, to string) error {
	old, oldErr := nodedir.ReadMeta(from)
	moved, movedErr := nodedir.ReadMeta(to)
	err := errors.Join(oldErr, movedErr)
	if err != nil || old.DirectoryID != moved.DirectoryID {
		return err
	}
	if old.DirectoryID, err = kafka.RandomUUID(rand.Reader); err != nil {
		return err
	}
	return nodedir.WriteMeta(from, old)
}

// copyAndRetire makes a durable copy under a temporary name, and then renames the original, which commits the move.
func (m *MoveMetadata) copyAndRetire(from, to string) error {
	meta, err := nodedir.ReadMeta(from)
	if err == nil && !m.Controller { // A controller's directory ID is part of its identity in the quorum.
		meta.DirectoryID, err = kafka.RandomUUID(rand.Reader)
	}
	if err != nil {
		return err
	}
	incoming := filepath.Join(to, nodedir.IncomingMetadataDir)
	// MetadataDir can only have an identity from formatting, which has never voted. Without its meta.properties, the directory stays a valid target.
	for _, name := range []string{nodedir.MetaFile, nodedir.MetadataDir, nodedir.IncomingMetadataDir} {
		if err := os.RemoveAll(filepath.Join(to, name)); err != nil {
			return err
		}
	}
	if err := copyDurably(filepath.Join(from, nodedir.MetadataDir), incoming); err != nil {
		return err
	}
	if err := nodedir.WriteMeta(to, meta); err != nil {
		return err
	}
	names, err := companions(from)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := copyDurably(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	if err := errors.Join(vfs.SyncDir(vfs.Default, to), vfs.SyncDir(vfs.Default, filepath.Dir(to))); err != nil {
		return err
	}
	if err := nodedir.WriteFile(filepath.Join(from, nodedir.MetadataDir, nodedir.MoveTargetFile), []byte(to)); err != nil {
		return err
	}
	return renameDurably(from, nodedir.MetadataDir, nodedir.RetiredMetadataDir)
}

// finish deletes the original of a log that is in place.
func (m *MoveMetadata) finish() error {
	if !nodedir.HasMetadataLog(m.MetadataLogDir) {
		return fmt.Errorf("neither %s nor log.dirs has a metadata log: list the directory that has it in log.dirs", m.MetadataLogDir)
	}
	for _, dir := range m.LogDirs {
		if _, err := os.Stat(filepath.Join(dir, nodedir.RetiredMetadataDir)); err != nil || m.DryRun {
			continue
		}
		names, err := companions(dir)
		if err != nil {
			return err
		}
		for _, name := range append(names, nodedir.RetiredMetadataDir) {
			if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
				return err
			}
		}
		if err := vfs.SyncDir(vfs.Default, dir); err != nil {
			return err
		}
	}
	return nil
}

// companions returns the files in a directory that a broker keeps alongside its metadata log.
func companions(dir string) ([]string, error) {
	names, err := vfs.Default.List(dir)
	return slices.DeleteFunc(names, func(name string) bool {
		kind := sidecar.Find(name)
		return (kind == nil || !kind.InMetadataDir) && !logdirs.AwaitsImport(name)
	}), err
}

func renameDurably(dir, from, to string) error {
	if err := os.Rename(filepath.Join(dir, from), filepath.Join(dir, to)); err != nil {
		return err
	}
	return vfs.SyncDir(vfs.Default, dir)
}

// copyDurably copies a file or a tree. Unlike os.CopyFS, it fsyncs the copy and preserves the permissions, which protect the credentials in the log.
func copyDurably(from, to string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return copyFile(from, to, info.Mode().Perm())
	}
	if err := os.Mkdir(to, info.Mode().Perm()); err != nil {
		return err
	}
	names, err := vfs.Default.List(from)
	if err != nil {
		return err
	}
	for _, name := range names {
		if name == databaseLock { // Closing the file would release the lock on it.
			continue
		}
		if err := copyDurably(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return vfs.SyncDir(vfs.Default, to)
}

func copyFile(from, to string, mode fs.FileMode) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Sync(), out.Close())
}
