package diskspace

import "golang.org/x/sys/unix"

// blockSize returns the unit of the block counts. On Linux, Bsize is only the preferred size of a transfer, which is 256 times larger on some mounts.
func blockSize(s *unix.Statfs_t) int64 { return int64(s.Frsize) } //nolint:unconvert // Its type differs between architectures.
