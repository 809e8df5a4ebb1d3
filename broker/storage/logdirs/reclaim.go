package logdirs

import (
	"slices"

	"kvorum/broker/internal/loop"
	"kvorum/internal/diskspace"
)

// A broker reclaims disk space in this order (docs/reference/storage.md#reclaiming-disk-space). Each stage starts at less free space than the one before, so
// no stage waits for another, which may be stuck behind a bucket or a controller.
//
//  1. While diskspace.Status.Shortfall is positive, it takes what nothing needs: files that await file.delete.delay.ms (deleter), the write-ahead log
//     (maintainWAL), local copies of remote segments, expired records (Retention), and superseded records (Cleaner).
//  2. It purges deleted topics (retainedShortfall).
//  3. On a disk that rejects produce requests, it removes old set-aside records that are not known to be committed.
//
// Package replica also drops an outdated replica whose rebuild still does not fit.

// minStep is the free space that a roll or a compaction needs for its small files.
const minStep = 64 << 10

// needsSpace reports whether the first stage of reclamation applies to the directory's disk.
func (dir *directory) needsSpace() bool {
	return dir.low() || dir.disk != nil && dir.disk.Status().Shortfall() > 0
}

// fitsStep reports whether a compaction is worth starting.
func (dir *directory) fitsStep() bool { return dir.disk == nil || dir.disk.Status().Step() >= minStep }

// disks yields each monitored disk once, with the first of its directories that is online.
func (env *environment) disks(yield func(*diskspace.Disk, *directory) bool) {
	var seen []*diskspace.Disk
	for _, dir := range env.dirs {
		if dir.disk == nil || dir.failure.Load() != nil || slices.Contains(seen, dir.disk) {
			continue
		}
		if seen = append(seen, dir.disk); !yield(dir.disk, dir) {
			return
		}
	}
}

// reclaim starts the parts of the first stage that do not poll needsSpace themselves.
func (d *Dirs) reclaim() {
	for disk, dir := range d.disks {
		if dir.needsSpace() {
			d.Retention.evictCopiedFrom(disk)
			loop.Wake(d.Cleaner.early)
		}
	}
}

// reclaimableBytes returns the size of the removed replicas and deleted topics in the selected directories that would be deleted for space.
func (d *Dirs) reclaimableBytes(selects func(*directory) bool) int64 {
	bytes := d.Retained.evictableBytes(selects)
	for _, dir := range d.dirs {
		if selects(dir) {
			bytes += dir.deletingBytes.Load()
		}
	}
	return bytes
}
