package storage

import (
	"errors"
	"math"
	"slices"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// snapshotFiles owns the producer snapshots of a log and their history files. The manifest has their checksums. Log.appending must be held, except for read
// and sync.
type snapshotFiles struct {
	dir *partitionDir
	// offsets is in ascending order, and is copy-on-write unless it only grows.
	offsets []kafka.Offset
}

// read returns the verified content of a producer snapshot file, and its entries.
func (f *snapshotFiles) read(at kafka.Offset) ([]byte, []producer.Entry, error) {
	data, err := logfile.ReadChecked(f.dir.FS, f.dir.At(logfile.Name(at, logfile.Snapshot)), math.MaxInt64)
	if err != nil {
		return nil, nil, err
	}
	entries, err := f.dir.manifest.ParseSnapshot(at, data)
	return data, entries, err
}

// snapshotLost reports whether an error of read means that the file is missing or corrupt.
func snapshotLost(err error) bool {
	return errors.Is(err, errNotExist) || errors.Is(err, producer.ErrCorrupt)
}

// add writes a snapshot after the existing ones, and its history file unless history is nil. The next Flush fsyncs them, and Open discards a torn snapshot.
func (f *snapshotFiles) add(at kafka.Offset, snapshot, history []byte) error {
	if history != nil {
		f.dir.manifest.SetHistory(at, history)
		if err := logfile.Write(f.dir.FS, f.dir.At(sidecar.ProducerHistory.At(at)), history); err != nil {
			return err
		}
	}
	if err := logfile.Write(f.dir.FS, f.dir.At(logfile.Name(at, logfile.Snapshot)), snapshot); err != nil {
		return err
	}
	f.dir.manifest.SetSnapshot(at, snapshot)
	f.offsets, f.dir.newFiles = append(f.offsets, at), true
	return nil
}

// store durably writes a snapshot that was rebuilt or fetched.
func (f *snapshotFiles) store(at kafka.Offset, data []byte) error {
	m, name := f.dir.manifest, logfile.Name(at, logfile.Snapshot)
	m.StoreSnapshot(at, data)
	if err := f.dir.commit(); err != nil { // The checksum of an earlier snapshot must not outlive a power loss.
		return err
	}
	if err := vfs.Replace(f.dir.FS, f.dir.At(name), data); err != nil {
		return err
	}
	if i, listed := slices.BinarySearch(f.offsets, at); !listed {
		f.offsets = slices.Insert(slices.Clip(f.offsets), i, at)
	}
	return nil
}

// sync makes a snapshot durable, and its history file if it has one.
func (f *snapshotFiles) sync(at kafka.Offset) error {
	history := f.dir.At(sidecar.ProducerHistory.At(at))
	_, err := f.dir.FS.Stat(history)
	if err == nil {
		err = syncFile(f.dir.FS, history)
	}
	if err != nil && !errors.Is(err, errNotExist) {
		return err
	}
	return syncFile(f.dir.FS, f.dir.At(logfile.Name(at, logfile.Snapshot)))
}

// check removes a snapshot or its history file if it is corrupt, and records the checksum of an inherited snapshot.
func (f *snapshotFiles) check(at kafka.Offset) error {
	data, _, err := f.read(at)
	if snapshotLost(err) {
		return f.discard(at, err)
	}
	if err != nil {
		return err
	}
	f.dir.manifest.SetSnapshot(at, data)
	path := f.dir.At(sidecar.ProducerHistory.At(at))
	if data, err = logfile.ReadChecked(f.dir.FS, path, math.MaxInt64); err == nil {
		if _, err = f.dir.manifest.ParseHistory(at, data); err != nil {
			f.dir.logger.Warn("deleting corrupt producer snapshot", "file", path, "error", err)
			return f.dir.FS.Remove(path)
		}
	}
	if errors.Is(err, errNotExist) {
		return nil
	}
	return err
}

// discard removes a snapshot that is missing or corrupt. The manifest retains its open transactions.
func (f *snapshotFiles) discard(at kafka.Offset, cause error) error {
	f.dir.logger.Warn("deleting corrupt producer snapshot", "file", f.dir.At(logfile.Name(at, logfile.Snapshot)), "error", cause)
	f.offsets = slices.DeleteFunc(slices.Clone(f.offsets), func(other kafka.Offset) bool { return other == at })
	return f.removeFiles(at)
}

// dropFrom removes the snapshots at or after an offset.
func (f *snapshotFiles) dropFrom(from kafka.Offset) error {
	before := len(f.offsets)
	if err := f.drop(from, math.MaxInt64); err != nil || len(f.offsets) == before {
		return err
	}
	return f.dir.commitRemovals() // Other snapshots may take their names.
}

// dropDurablyFrom is like dropFrom, but a power loss cannot bring the snapshots back. New records reuse their offsets, so recovery would load
// the state of records that no longer exist.
func (f *snapshotFiles) dropDurablyFrom(from kafka.Offset) error {
	before := len(f.offsets)
	if err := f.dropFrom(from); err != nil || len(f.offsets) == before {
		return err
	}
	return f.dir.Sync()
}

// drop removes the snapshots in the offset range [from, to).
func (f *snapshotFiles) drop(from, to kafka.Offset) error {
	i, _ := slices.BinarySearch(f.offsets, from)
	j, _ := slices.BinarySearch(f.offsets, to)
	dropped := f.offsets[i:j]
	f.offsets = slices.Concat(f.offsets[:i], f.offsets[j:])
	for _, at := range dropped {
		f.dir.manifest.DeleteSnapshot(at)
		if err := f.removeFiles(at); err != nil {
			return err
		}
	}
	return nil
}

func (f *snapshotFiles) removeFiles(at kafka.Offset) error {
	if err := f.dir.Remove(logfile.Name(at, logfile.Snapshot)); err != nil {
		return err
	}
	return f.dir.Remove(sidecar.ProducerHistory.At(at))
}

func syncFile(fsys vfs.FS, path string) error {
	f, err := vfs.OpenReadWrite(fsys, path)
	if err != nil {
		return err
	}
	return vfs.SyncAndClose(f, path)
}
