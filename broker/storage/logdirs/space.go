package logdirs

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/editlog"
	"kvorum/broker/storage/internal/journal"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// low reports whether the directory's disk is low on space or full.
func (dir *directory) low() bool {
	return dir.disk != nil && dir.disk.Status().State != diskspace.Enough
}

// stalled reports whether an operation on the directory's disk has exceeded the stall timeout.
func (dir *directory) stalled() bool { return dir.disk != nil && dir.disk.Status().Unresponsive }

// DiskFaults returns the online directories that are stalled, low on space or full, in the order of log.dirs. It acquires no lock.
func (d *Dirs) DiskFaults() (stalled, low, full []kafka.DirectoryID) {
	for _, dir := range d.dirs {
		if dir.disk == nil || dir.failure.Load() != nil {
			continue
		}
		s := dir.disk.Status()
		if s.Unresponsive {
			stalled = append(stalled, dir.ID)
		}
		switch s.State {
		case diskspace.Low:
			low = append(low, dir.ID)
		case diskspace.Full:
			full = append(full, dir.ID)
		}
	}
	return stalled, low, full
}

// hasInodes reports whether the directory's disk has enough free inodes for new logs. It refreshes the disk status, because a thousand partitions can
// be created between two periodic checks.
func (dir *directory) hasInodes() bool {
	if dir.disk == nil {
		return true
	}
	s := dir.disk.Refresh()
	return !s.LowOnInodes()
}

// RemoveDeleted removes the deleted partition directories from a log directory that no broker has open. A node that starts on a full disk calls it
// before waiting for space, because nothing else would free any. It skips and logs the retained logs that a restored topic may rely on.
func RemoveDeleted(fs vfs.FS, path string, logger *slog.Logger) error {
	lock, err := fs.Lock(fs.PathJoin(path, nodedir.LockFile))
	if err != nil {
		return fmt.Errorf("lock log directory %s: %w", path, err)
	}
	j, err := journal.Read(fs, path)
	if err != nil {
		return errors.Join(err, lock.Close())
	}
	names, err := fs.List(path)
	for _, name := range names {
		if _, kind := parseDirName(name); kind != deleting {
			continue
		}
		const remedy = "free other space or enlarge the disk; delete the directory only if the topic was not restored or another replica has its records"
		dir := fs.PathJoin(path, name)
		switch note, unreadable := readRetained(fs, j, path, name); {
		case unreadable != nil:
			logger.Warn("cannot free the disk space of a deleted log whose description is unreadable", "path", dir, "error", unreadable, "remedy", remedy)
		case !deletion.MayRemoveRetained(note != nil && note.Promised):
			logger.Warn("cannot free the disk space of a deleted log that is held for a restore", "path", dir, "remedy", remedy)
		default:
			if j.Expect(name, storage.ManifestExpectation{}); j.Condition == editlog.Intact && !j.Foreign { // Any other journal is evidence for the next start.
				_ = j.Sync() // Without it, a crash during the removal turns the rest into a stray.
			}
			err = errors.Join(err, fs.RemoveAll(dir))
		}
	}
	return errors.Join(err, lock.Close())
}

// minFree is the free space, in bytes, that an unmonitored disk needs before its logs are reopened after it was full. With less, they would fail
// again on the next append. A small disk needs 1/freeShare of its capacity instead.
const (
	minFree   = 64 << 20
	freeShare = 8
)

// canReopen reports whether a log that ran out of disk space can be reopened. dirExists is true if the log has a directory. A disk with a
// limit rejects writers while it lacks space, so such a log is reopened there in any case, if only for reads.
func (d *Dirs) canReopen(dir *directory, dirExists bool) bool {
	if !dirExists && !dir.hasInodes() {
		return false
	}
	if dir.low() || dir.disk != nil && dir.disk.Status().MinFree > 0 {
		return true
	}
	usage, err := d.o.FS.GetDiskUsage(dir.Path)
	return err == nil && usage.AvailBytes >= min(minFree, usage.TotalBytes/freeShare)
}

// betterThan reports whether dir is a better location for a new log than another directory. It prefers a directory that is not cordoned, then one
// that has enough space, and then the one with fewer logs. Dirs.mu must be held.
func (dir *directory) betterThan(than *directory) bool {
	if cordoned := dir.cordoned.Load(); cordoned != than.cordoned.Load() {
		return !cordoned
	}
	if low := dir.low(); low != than.low() {
		return !low
	}
	return dir.logs < than.logs
}

// LowOnSpace reports whether the log directory at a path rejects produce requests for lack of disk space.
func (d *Dirs) LowOnSpace(path string) bool {
	return slices.ContainsFunc(d.dirs, func(dir *directory) bool { return dir.Path == path && dir.low() })
}

// Reserve reserves disk space for set-aside records in a log directory.
func (d *Dirs) Reserve(path string, bytes int64) (*diskspace.Reservation, error) {
	var disk *diskspace.Disk // An unmonitored disk grants every reservation.
	if i := slices.IndexFunc(d.dirs, func(dir *directory) bool { return dir.Path == path }); i >= 0 {
		disk = d.dirs[i].disk
	}
	return disk.Reserve(diskspace.Preserve, bytes)
}

// NeedsSpace reports whether an online directory is more than maxPercent full, is low on space, or is nearly so. It acquires no lock.
func (d *Dirs) NeedsSpace(maxPercent int) bool {
	return slices.ContainsFunc(d.dirs, func(dir *directory) bool {
		return dir.failure.Load() == nil && (dir.needsSpace() || dir.fullerThan(maxPercent))
	})
}

// fullerThan reports whether the usage of the directory's disk exceeds a percentage.
func (dir *directory) fullerThan(percent int) bool {
	if dir.disk == nil {
		return false
	}
	s := dir.disk.Status()
	return 100*float64(s.Total-s.Free) > float64(percent)*float64(s.Total)
}
