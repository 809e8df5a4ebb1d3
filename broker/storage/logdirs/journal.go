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
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/release"
	"kvorum/internal/vfs"
)

// Each log directory has a journal, which tells what its logs must have (docs/internals/formats/manifest.md). Edits are written immediately and fsynced within
// Times.Probe: the page cache survives a kill, and after a power loss the broker registers as unclean regardless of the journal. Only the topic IDs of new logs
// wait for an fsync (see inventory.commitID).

// obsoleteMarks are the release marks that release 0.10.0 writes.
var obsoleteMarks = journal.ReleaseMarks(release.Unsupported)

func newManifestID() editlog.ID { return editlog.ID(rand.Int64N(math.MaxInt64) + 1) }

// markForeign records that another program wrote the logs of a directory last. It must succeed before any of them is opened or renamed. An outdated manifest
// gets the mark itself. A current or future log without one is listed in the journal, because a manifest for each would delay the startup.
func (d *Dirs) markForeign(dir *directory, names []string) error {
	return parallel(names, func(name string) error {
		_, kind := parseDirName(name)
		if kind == notPartition {
			return nil
		}
		path := d.o.FS.PathJoin(dir.Path, name)
		files, _ := d.o.FS.List(path) // A directory that cannot be listed cannot be opened either.
		if slices.Contains(files, sidecar.Manifest.Name) && dir.journal.Outdates(files) {
			if err := importer.MarkVisited(d.o.FS, path); err != nil {
				return err
			}
		}
		if kind != current && kind != future {
			return d.markUnimported(path)
		}
		dir.journal.AwaitImport(name)
		return nil
	})
}

// markUnimported gives a foreign log that has no manifest a marked one, so that it is imported under any name. Without that, the log would count as one that
// has lost its manifest, which is safe but needless.
func (d *Dirs) markUnimported(path string) error {
	files, _ := d.o.FS.List(path) // A directory that cannot be listed cannot be opened either.
	if slices.Contains(files, sidecar.Manifest.Name) || len(logfile.Offsets(files, logfile.Log)) == 0 {
		return nil
	}
	if err := importer.MarkVisited(d.o.FS, path); !vfs.Exhausted(err) {
		return err
	}
	return nil
}

// dropStaleExpectations removes the expectations of the partition directories that no longer exist.
func (dir *directory) dropStaleExpectations(names []string) {
	names = slices.Sorted(slices.Values(names))
	for _, name := range dir.journal.Expected() {
		if _, exists := slices.BinarySearch(names, name); !exists {
			dir.journal.Expect(name, storage.ManifestExpectation{})
		}
	}
}

// expectation returns what the manifest of a log must have. Only a log that neither the journal nor a rename by this release explains may lack one.
func (e *logEntry) expectation(topic kafka.TopicID) storage.ManifestExpectation {
	if _, listed := e.parent.listed(e.partition, topic); listed && !e.future {
		return e.parent.journal.Expectation(e.name)
	}
	return storage.ManifestExpectation{Required: (e.future || e.restored) && !e.parent.journal.AwaitsImport(e.name)}
}

// forgetManifest removes the expectation of a log whose directory is about to be renamed or has lost its files.
func (d *Dirs) forgetManifest(dir *directory, name string) {
	dir.journal.Expect(name, storage.ManifestExpectation{})
	d.saveJournal(dir)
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
			err = errors.Join(err, d.sidecars(dir).Remove(name))
		}
	}
	return err
}

// markRelease durably creates the release marks that a directory lacks.
func (d *Dirs) markRelease(dir *directory) error {
	files := d.sidecars(dir)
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
	for dir := range d.online {
		d.journalWritten(dir, errors.Join(d.ensureTakenOver(dir), dir.journal.Sync()))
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
