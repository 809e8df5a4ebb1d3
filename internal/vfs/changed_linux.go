package vfs

import (
	"io/fs"
	"syscall"
)

// ChangedNs returns the inode change time (ctime) of a file in nanoseconds since 1970, or 0 if it is unknown. Unlike the
// modification time, a program that copies or restores the file cannot preserve it.
func ChangedNs(info fs.FileInfo) int64 {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return s.Ctim.Nano()
	}
	return 0
}
