package broker

import (
	"log/slog"
	"slices"
	"strings"

	"kvorum/broker/storage/logdirs"
	"kvorum/internal/diskspace"
	"kvorum/internal/problem"
	"kvorum/internal/vfs"
	"kvorum/protocol"
)

// openDisks starts to monitor the disks of the log directories, once per disk. The disk of the metadata log is already monitored. openDisks must run
// before anything is written, because a full disk releases its reserve so that the broker can start. A directory that cannot be monitored is skipped,
// and package storage reports its error.
func (b *Broker) openDisks() {
	node := b.cfg.Node
	b.disks = map[string]*diskspace.Disk{}
	watched := []*diskspace.Disk{b.cfg.Disk}
	for _, path := range node.LogDirs {
		disk := b.diskOf(watched, path)
		if disk == nil {
			limits := diskspace.Limits{MinFree: node.DiskMinFree, Reserve: node.DiskReserve}
			var err error
			if disk, err = diskspace.Open(path, diskspace.Options{Limits: limits, StallTimeout: node.DiskStallTimeout, Logger: b.logger}); err != nil {
				b.logger.Warn("cannot monitor disk space of log directory", "path", path, "error", err)
				continue
			}
			watched = append(watched, disk)
		}
		b.disks[path] = disk
	}
	b.ownDisks = watched[1:]
}

// diskOf returns the element of disks that contains path, or nil if path is on another disk.
func (b *Broker) diskOf(disks []*diskspace.Disk, path string) *diskspace.Disk {
	for _, disk := range disks {
		covers, err := disk.Covers(path)
		if err != nil {
			b.logger.Warn("failed to release the disk reserve of log directory", "path", path, "error", err)
		}
		if covers {
			return disk
		}
	}
	return nil
}

// Disks returns the disk usage of each log directory, sorted by path. It is safe for concurrent use.
func (b *Broker) Disks() []diskspace.Status {
	all := make([]diskspace.Status, 0, len(b.disks))
	for path, disk := range b.disks {
		s := disk.Status()
		s.Directory = path
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b diskspace.Status) int { return strings.Compare(a.Directory, b.Directory) })
	return all
}

// diskFaults returns the faults of the online log directories and of the metadata log's disk. It acquires no lock, so a stalled disk cannot block it.
func (b *Broker) diskFaults() (d protocol.DiskFaults) {
	d.StalledDirs, d.Low, d.Full = b.dirs.DiskFaults()
	metadata := b.cfg.Disk.Status()
	d.Stalled = len(d.StalledDirs) > 0 || metadata.Unresponsive || metadata.Stalled
	return d
}

// diskProblems reports the disks that are stalled, full or filling up to health checks.
func (b *Broker) diskProblems() []problem.Problem {
	all := append(b.cfg.Disk.Problems(b.cfg.Node.ID), b.dirs.SpaceProblems(b.cfg.Node.ID)...)
	for _, disk := range b.ownDisks {
		all = append(all, disk.Problems(b.cfg.Node.ID)...)
	}
	return all
}

// RemoveDeleted immediately removes deleted data from the log directories of a broker that has not been opened yet. Otherwise a node with a full disk
// would wait for disk space before it opens the broker. Directories on other disks keep the retained logs of deleted topics.
func RemoveDeleted(dirs []string, full *diskspace.Disk, logger *slog.Logger) {
	for _, dir := range dirs {
		if covers, _ := full.Covers(dir); !covers { // openDisks reports the error
			continue
		}
		if err := logdirs.RemoveDeleted(vfs.Default, dir, logger); err != nil {
			logger.Warn("cannot remove deleted data yet", "path", dir, "error", err)
		}
	}
}
