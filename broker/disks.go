package broker

import (
	"log/slog"
	"strings"

	"kvorum/broker/storage"
	"kvorum/internal/diskspace"
	"kvorum/internal/sorting"
	"kvorum/internal/vfs"
)

// openDisks begins to watch the disks of the log directories, each disk once: that of the
// metadata log is watched already. It comes before anything is written there: a full disk
// gives its reserve up for the start. A directory that cannot be watched is left to
// storage, which says what is wrong with it.
func (b *Broker) openDisks() {
	node := b.cfg.Node
	b.disks = map[string]*diskspace.Disk{}
	watched := []*diskspace.Disk{b.cfg.Disk}
	for _, path := range node.LogDirs {
		disk := b.covering(watched, path)
		if disk == nil {
			limits := diskspace.Limits{MinFree: node.DiskMinFree, Reserve: node.DiskReserve}
			var err error
			if disk, err = diskspace.Open(path, diskspace.Options{Limits: limits, Logger: b.logger}); err != nil {
				b.logger.Warn("the room on the disk of a directory is not watched", "path", path, "error", err)
				continue
			}
			watched = append(watched, disk)
		}
		b.disks[path] = disk
	}
	b.ownDisks = watched[1:]
}

// covering is the one of some disks that a directory is on; nil if it is on another.
func (b *Broker) covering(disks []*diskspace.Disk, path string) *diskspace.Disk {
	for _, disk := range disks {
		covers, err := disk.Covers(path)
		if err != nil {
			b.logger.Warn("the room that a directory held back cannot be given up", "path", path, "error", err)
		}
		if covers {
			return disk
		}
	}
	return nil
}

// Disks say how full the disks of the log directories are, by their paths. Safe for
// concurrent use.
func (b *Broker) Disks() []diskspace.Status {
	all := make([]diskspace.Status, 0, len(b.disks))
	for path, disk := range b.disks {
		s := disk.Status()
		s.Directory = path
		all = append(all, s)
	}
	sorting.By(all, func(a, b diskspace.Status) int { return strings.Compare(a.Directory, b.Directory) })
	return all
}

// RemoveDeleted removes at once what was deleted in the log directories of a broker that is
// not open yet: a node whose disk is full would wait for room before it opens one.
func RemoveDeleted(dirs []string, logger *slog.Logger) {
	for _, dir := range dirs {
		if err := storage.RemoveDeleted(vfs.Default, dir); err != nil {
			logger.Warn("what was deleted cannot be removed yet", "path", dir, "error", err)
		}
	}
}
