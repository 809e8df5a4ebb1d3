package logdirs

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/editlog"
	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/journal"
	"kvorum/internal/release"
	"kvorum/internal/vfs"
)

// Each log directory has a journal, which tells what its logs must have (docs/internals/formats/manifest.md). Edits are written immediately and fsynced within
// Times.Probe: the page cache survives a kill, and after a power loss the broker registers as unclean regardless of the journal. Only the topic IDs of new logs
// wait for an fsync (see inventory.commitID).

// obsoleteMarks are the release marks that release 0.10.0 writes.
var obsoleteMarks = journal.ReleaseMarks(release.Unsupported)

func newManifestID() editlog.ID { return editlog.ID(rand.Int64N(math.MaxInt64) + 1) }

// expectManifests gives the logs that scan has found their expectations, and removes all others from the journal. If another program wrote the logs last, each
// of them awaits its import instead.
func (dir *directory) expectManifests(logs []*logEntry) {
	j, found, token := dir.journal, map[string]bool{}, newManifestID()
	for _, e := range logs {
		if j.Foreign {
			j.Expect(e.name, storage.ManifestExpectation{Import: token})
		}
		e.expected, found[e.name] = j.Expectation(e.name), true
	}
	for _, name := range j.Expected() {
		if !found[name] {
			j.Expect(name, storage.ManifestExpectation{})
		}
	}
}

// takeOver makes a directory this release's. Each step can be repeated, and needs the previous ones to be durable:
//
//  1. The journal lists the logs that await their import.
//  2. The marks stop earlier releases, which would change the logs without their manifests.
//  3. The signs of the other program are removed, so that the next start does not import the logs again.
func (d *Dirs) takeOver(dir *directory) error {
	if j := dir.journal; j.Foreign || j.Condition != editlog.Intact {
		if err := j.Rewrite(); err != nil {
			return err
		}
	}
	if err := d.markRelease(dir); err != nil {
		return err
	}
	if dir.journal.Foreign {
		if err := errors.Join(d.writeCheckpoint(dir, checkpoint.RecoveryPoint, true), d.writeCheckpoint(dir, checkpoint.HighWatermark, true)); err != nil {
			return err
		}
	}
	names, err := d.o.FS.List(dir.Path)
	for _, name := range names {
		if importer.ObsoleteInLogDir(name) || slices.Contains(obsoleteMarks, name) {
			err = errors.Join(err, d.sidecars(dir, "").Remove(name))
		}
	}
	return err
}

// markRelease durably creates the release marks that a directory lacks.
func (d *Dirs) markRelease(dir *directory) error {
	files := d.sidecars(dir, "")
	missing := slices.DeleteFunc(slices.Clone(journal.OwnMarks), func(name string) bool {
		_, err := d.o.FS.Stat(files.At(name))
		return err == nil
	})
	for _, name := range missing {
		if err := files.Create(name); err != nil {
			return err
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return files.Sync()
}

// ensureTakenOver calls takeOver until it has succeeded. A full disk does not keep the broker from serving the logs, which need as much space for their import.
func (d *Dirs) ensureTakenOver(dir *directory) error {
	if dir.takenOver.Load() {
		return nil
	}
	err := d.takeOver(dir)
	if dir.takenOver.Store(err == nil); vfs.Exhausted(err) {
		return nil
	}
	return err
}

// saveJournal writes the edits of a journal. After a failure, it leaves them to syncJournals, so that deleting a topic on a full disk does not fail once per
// partition.
func (d *Dirs) saveJournal(dir *directory) {
	if !dir.journalFailed.Load() {
		d.journalWritten(dir, dir.journal.Save())
	}
}

// journalWritten logs the first of a series of failed writes. Only a failed fsync takes the directory offline.
func (d *Dirs) journalWritten(dir *directory, err error) {
	if failed := dir.journalFailed.Swap(err != nil); err != nil && !failed {
		d.o.Logger.Warn("cannot write the journal", "path", dir.Path, "error", err)
	}
	d.checkFsync(dir, err)
}

// syncJournals makes the edits of the journals durable.
func (d *Dirs) syncJournals() {
	for _, dir := range d.dirs {
		if dir.offline() == nil {
			d.journalWritten(dir, errors.Join(d.ensureTakenOver(dir), dir.journal.Sync()))
		}
	}
}

// noteManifest records what may be expected of the manifest of a log. The controllers do not rely on a future log, so only the end of its import counts.
func (d *Dirs) noteManifest(e *logEntry, name string, x storage.ManifestExpectation) {
	if e.future {
		x = storage.ManifestExpectation{}
	}
	e.parent.journal.Expect(name, x)
	d.saveJournal(e.parent)
}
