package logdirs

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"slices"
	"sync/atomic"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/journal"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// Apache Kafka and earlier releases take topic IDs only from partition.metadata, and Apache Kafka exits if that file is empty in any directory, even in a
// deleted one. A shutdown and kvorum storage replay therefore settle each directory: its file then has the topic ID, or is absent if the ID is unknown.

// settling holds the options and the result of settling one log directory.
type settling struct {
	noLostWrites, dryRun bool
	changed              atomic.Int64 // files that are restored or removed
}

// PersistTopicIDs settles the partition directories of a stopped broker, and removes the records from the inventory, because other programs do not update
// them. The caller must have locked the log directory. It returns the number of partition.metadata files that it restored or removed. A dry run only
// counts them.
func PersistTopicIDs(fs vfs.FS, logDir string, dryRun bool) (int64, error) {
	_, clean, err := checkpoint.ReadCleanShutdown(fs, logDir)
	if err != nil {
		return 0, err
	}
	inv, err := readInventory(fs, logDir)
	if err != nil {
		return 0, err
	}
	if clean { // See openInventory.
		inv.dropAllIDs()
	}
	s := &settling{dryRun: dryRun}
	if err = inv.settleAll(logDir, nil, s); err == nil && inv.journal.HasInventory && !inv.journal.Foreign && !dryRun {
		err = inv.journal.Sync()
	}
	return s.changed.Load(), err
}

// settleClosedTopicIDs settles the partition directories at a shutdown, except for the logs that were closed cleanly with a topic ID.
func (d *Dirs) settleClosedTopicIDs(dir *directory, logs []*logEntry) error {
	settled := map[string]bool{}
	for _, e := range logs {
		l := e.log.Load()
		settled[e.name] = l == nil && e.clean || l != nil && l.Err() == nil && l.DirCreated() && !l.TopicID().IsZero()
	}
	err := dir.inventory.settleAll(dir.Path, settled, &settling{noLostWrites: dir.noLostWrites})
	d.checkFsync(dir, err)
	return err
}

// settleAll settles the partition directories that are not in skip. If that succeeds, it removes all records, and the caller must sync the journal.
func (inv *inventory) settleAll(logDir string, skip map[string]bool, s *settling) error {
	names, err := inv.fs.List(logDir)
	if err != nil {
		return fmt.Errorf("list log directory %s: %w", logDir, err)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return skip[name] })
	err = parallel(names, func(name string) error {
		if err := inv.settle(logDir, name, s); err != nil {
			return fmt.Errorf("restore the topic ID of %s in %s: %w", name, logDir, err)
		}
		return nil
	})
	if err != nil || s.dryRun {
		return err
	}
	// A killed process may have renamed a directory without an fsync, and a power loss would then bring back a name whose record is gone.
	if err := vfs.SyncDir(inv.fs, logDir); err != nil {
		return err
	}
	inv.dropAllIDs()
	return nil
}

// settle settles one entry of a log directory. It leaves a corrupt file that it cannot restore to the operator.
func (inv *inventory) settle(logDir, name string, s *settling) error {
	fs, path := inv.fs, inv.fs.PathJoin(logDir, name)
	p, kind := parseDirName(name)
	if kind == notPartition {
		return nil
	}
	if info, err := fs.Stat(path); err != nil || !info.IsDir() {
		return err
	}
	var recorded kafka.TopicID
	if r := inv.id(p); r != nil && kind == current {
		recorded = r.topic
	}
	id, ok, err := readTopicID(fs, path, recorded)
	if !ok && kind == deleting {
		if note, _ := readRetained(fs, inv.journal, logDir, name); note != nil { // Without a readable file, the ID is unknown.
			id, ok, err = note.TopicID, true, nil
		}
	}
	switch {
	case errors.Is(err, checkpoint.ErrCorrupt):
		return nil
	case err != nil:
		return err
	case !ok:
		if _, err := fs.Stat(fs.PathJoin(path, checkpoint.PartitionMetadata)); errors.Is(err, iofs.ErrNotExist) {
			return nil
		} else if err != nil {
			return err
		}
		if s.changed.Add(1); s.dryRun {
			return nil
		}
		return sidecar.Dir{FS: fs, Path: path}.RemoveDurably(checkpoint.PartitionMetadata)
	}
	before := metadataChangedNs(fs, path)
	if err = checkpoint.CheckTopicID(fs, path, id); errors.Is(err, checkpoint.ErrCorrupt) {
		if s.changed.Add(1); s.dryRun {
			return nil
		}
		err = inv.rewriteTopicID(path, id, s.noLostWrites)
	} else if recorded.IsZero() || s.dryRun {
		return err
	}
	if err == nil {
		err = errors.Join(checkpoint.SyncTopicID(fs, path), vfs.SyncDir(fs, path))
	}
	// A different change time is evidence that another program has replaced the log.
	if e, _ := inv.get(p); err == nil && kind == current && (e.ChangedNs == 0 || e.ChangedNs == before) {
		inv.update(p, journal.Log{Topic: id, ChangedNs: metadataChangedNs(fs, path)})
	}
	return err
}
