package logdirs

import (
	"errors"
	"fmt"
	iofs "io/fs"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

// Restore restores the retained log of a partition whose deleted topic exists again, possibly under another name, or the stray that was chosen for the
// topic's adoption. It reports whether there was such a log. The log is opened on first use. After an error, the caller may retry and must not create
// another log for the partition in the meantime.
func (d *Dirs) Restore(p kafka.TopicPartition, topic kafka.TopicID) (bool, error) {
	if restored, err := d.Retained.restore(p, topic); restored || err != nil {
		return restored, err
	}
	return d.Strays.adopt(p, topic)
}

// restoreDir renames the directory of a retained log or a stray to a current partition name. It removes the metadata files only after the new name is
// durable, because a power loss could otherwise bring back the old name without them.
func (d *Dirs) restoreDir(parent *directory, from, name string) error {
	if err := d.checkDirName(name); err != nil {
		return err
	}
	fs := d.o.FS
	// An open log takes the leader epoch checkpoint to be durable, but the deletion may have written it without an fsync.
	if err := d.syncFile(fs.PathJoin(parent.Path, from, checkpoint.EpochsFile)); err != nil && !errors.Is(err, iofs.ErrNotExist) {
		err = fmt.Errorf("fsync the leader epochs of %s in log directory %s: %w", from, parent.Path, err)
		d.diskError(parent, err)
		return err
	}
	if err := fs.Rename(fs.PathJoin(parent.Path, from), fs.PathJoin(parent.Path, name)); err != nil {
		err = fmt.Errorf("rename %s to %s in log directory %s: %w", from, name, parent.Path, err)
		d.diskError(parent, err)
		return err
	}
	if err := parent.sync(); err != nil {
		d.diskError(parent, fmt.Errorf("fsync log directory %s after a rename: %w", parent.Path, err))
		return nil
	}
	for _, file := range []string{sidecar.RetainedLog.Name, sidecar.StrayLog.Name} {
		if err := d.sidecars(parent, name).Remove(file); err != nil {
			d.o.Logger.Warn("restored a log but could not remove its metadata file", "path", fs.PathJoin(parent.Path, name, file), "error", err)
		}
	}
	return nil
}
