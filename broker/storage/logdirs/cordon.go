package logdirs

import (
	"slices"

	"kvorum/internal/kafka"
)

// Cordon cordons the log directories with the given paths and uncordons all others (KIP-1066). Create uses a cordoned directory only if the
// controllers assigned it or no other directory is online, because the replica would otherwise stay offline.
func (d *Dirs) Cordon(paths []string) {
	for _, dir := range d.dirs {
		if cordoned := slices.Contains(paths, dir.Path); dir.cordoned.Swap(cordoned) != cordoned {
			d.o.Logger.Info("log directory cordon changed", "path", dir.Path, "cordoned", cordoned)
		}
	}
}

// Cordoned returns the IDs of the cordoned directories, or nil if there are none. It omits directories whose ID could not be read.
func (d *Dirs) Cordoned() (ids []kafka.DirectoryID) {
	for _, dir := range d.dirs {
		if dir.cordoned.Load() && !dir.ID.IsZero() {
			ids = append(ids, dir.ID)
		}
	}
	return ids
}
