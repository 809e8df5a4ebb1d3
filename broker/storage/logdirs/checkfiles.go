package logdirs

import (
	"errors"
	"fmt"
	"hash/maphash"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/sidecar"
)

// CheckFiles verifies the files that belong to the online log directories themselves, and writes the damaged ones again from memory.
// storage.Log.CheckDerived does the same for the files of a partition.
func (d *Dirs) CheckFiles() error {
	var errs []error
	for dir := range d.online {
		damaged, err := dir.journal.Check()
		if damaged {
			d.o.Logger.Warn("rewriting corrupt journal", "file", d.o.FS.PathJoin(dir.Path, sidecar.Journal.Name))
			d.rebuilds.Add(1)
		}
		err = errors.Join(err, d.checkCheckpoints(dir), d.markRelease(dir))
		if err != nil {
			d.diskError(dir, err)
			errs = append(errs, fmt.Errorf("check the files of log directory %s: %w", dir.Path, err))
		}
		errs = append(errs, dir.restoreMeta(d.o.Logger))
	}
	return errors.Join(errs...)
}

// checkCheckpoints rewrites the checkpoint files of a directory that are corrupt or differ from what was last written.
func (d *Dirs) checkCheckpoints(dir *directory) error {
	dir.writing.Lock()
	defer dir.writing.Unlock()
	for _, name := range checkpoint.OffsetFiles {
		path := d.o.FS.PathJoin(dir.Path, name)
		offsets, err := checkpoint.LoadOffsets(d.o.FS, path, dir.journal.File)
		if was, ok := dir.written[name]; err == nil && ok && was != maphash.Bytes(checkpointSeed, offsets.Append(nil)) {
			err = fmt.Errorf("%s: %w: it does not have the entries that were written", path, checkpoint.ErrCorrupt)
		}
		if errors.Is(err, checkpoint.ErrCorrupt) {
			d.o.Logger.Warn("rewriting corrupt checkpoint file", "error", err)
			d.rebuilds.Add(1)
			err = d.writeOffsets(dir, name, d.offsets(dir, name), true)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Rebuilds returns the number of times that corrupt or missing derived files were rebuilt.
func (d *Dirs) Rebuilds() int64 { return d.rebuilds.Load() }
