package broker

import "kvorum/internal/vfs"

const (
	// openFilesFloor lets a broker work, although slowly, under a very low file descriptor limit. openFilesCeiling covers one segment and two indexes
	// with unsynced writes for each of 32,768 busy partitions. It limits the memory of open files, but a written file needs an fsync before it is closed.
	openFilesFloor, openFilesCeiling = 128, 131_072
	// unknownLimit is assumed if the system does not report its file descriptor limit. It is the most common default.
	unknownLimit = 1024
)

// openFiles returns how many log files may be open at the same time: half of the process's file descriptor limit. Log files are opened on demand and
// closed to make way for others. The other half is reserved for uses that cannot wait: connections, the metadata log and its store.
func openFiles(limit uint64) int {
	if limit == 0 {
		limit = unknownLimit
	}
	return int(min(max(limit/2, openFilesFloor), openFilesCeiling))
}

func maxOpenFiles() int { return openFiles(vfs.DescriptorLimit()) }
