package logdirs

import (
	"errors"
	"fmt"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/editlog"
	"kvorum/broker/storage/internal/journal"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

// scan reads the listing and the checkpoints of one log directory.
func (d *Dirs) scan(dir *directory) error {
	if err := d.lockDir(dir); err != nil {
		return err
	}
	j, err := journal.Read(dir.shared, dir.Path)
	if err != nil {
		return err
	}
	if dir.journal = j; j.Condition == editlog.Damaged {
		d.o.Logger.Warn("rewriting corrupt journal", "file", d.o.FS.PathJoin(dir.Path, sidecar.Journal.Name))
		d.rebuilds.Add(1)
	}
	if err := d.endIncarnation(dir); err != nil {
		return err
	}
	// The clean shutdown marker must be removed before anything in the directory changes (KAFKA-10471).
	if dir.epoch, dir.clean, err = checkpoint.ReadCleanShutdown(d.o.FS, dir.Path); err != nil {
		return err
	}
	if err := checkpoint.RemoveCleanShutdown(d.o.FS, dir.Path); err != nil {
		return err
	}
	if err := d.openWAL(dir); err != nil {
		return err
	}
	names, err := d.o.FS.List(dir.Path)
	if err != nil {
		return fmt.Errorf("list log directory %s: %w", dir.Path, err)
	}
	recovery, err1 := d.readOffsets(dir, checkpoint.RecoveryPoint)
	start, err2 := d.readOffsets(dir, checkpoint.LogStart)
	high, err3 := d.readOffsets(dir, checkpoint.HighWatermark)
	cleaned, err4 := d.readOffsets(dir, checkpoint.Cleaner)
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return err
	}
	if j.Foreign {
		if err := d.markForeign(dir, names); err != nil {
			return fmt.Errorf("prepare the import of the logs in %s: %w", dir.Path, err)
		}
	}
	d.openInventory(dir, names, recovery, high)
	dir.dropStaleExpectations(names)
	dir.recallCorruptWAL(names)
	d.Cleaner.load(dir, cleaned)
	d.Retained.loadPurged(dir)
	for _, name := range names {
		p, kind := parseDirName(name)
		e := &logEntry{partition: p, parent: dir, name: name, clean: dir.clean, killed: !dir.clean, recovery: recovery[p], start: start[p], high: kafka.NoOffset}
		_, e.hasStart = start[p]
		e.foreign = j.AwaitsImport(name)
		if hw, ok := high[p]; ok {
			e.high = hw
		}
		if err := d.place(e, kind); err != nil {
			return err
		}
	}
	d.Moves.checkCopies(dir)
	if err := d.ensureTakenOver(dir); err != nil {
		return err
	}
	d.saveJournal(dir)
	d.dropStaleCheckpoints(dir, recovery, start, high)
	return nil
}

// place registers a directory that scan found, according to its kind.
func (d *Dirs) place(e *logEntry, kind dirKind) error {
	switch kind {
	case current:
		return d.addCurrent(e)
	case future:
		return d.Moves.load(e)
	case deleting:
		e.parent.deleted = append(e.parent.deleted, e.name)
		return d.Retained.load(e)
	case stray:
		d.Strays.load(e)
	}
	return nil
}

// readOffsets reads a checkpoint file of a directory. A corrupt file is treated as missing. The logs are then recovered from the beginning, start at
// their first segment unless they are tiered, and get a high watermark once they have a leader.
func (d *Dirs) readOffsets(dir *directory, name string) (checkpoint.Offsets, error) {
	offsets, err := checkpoint.LoadOffsets(d.o.FS, d.o.FS.PathJoin(dir.Path, name), dir.journal.File)
	if errors.Is(err, checkpoint.ErrCorrupt) {
		d.o.Logger.Warn("ignoring corrupt checkpoint file", "error", err)
		return checkpoint.Offsets{}, nil
	}
	return offsets, err
}
