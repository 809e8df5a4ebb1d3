//go:build darwin || freebsd

package diskspace

import "golang.org/x/sys/unix"

// blockSize returns the unit of the block counts.
func blockSize(s *unix.Statfs_t) int64 { return int64(s.Bsize) }
