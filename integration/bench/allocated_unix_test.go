//go:build processes && unix

package bench

import (
	"io/fs"
	"syscall"
)

// allocatedOf returns the disk space that a file occupies. It is less than the size of a sparse file, such as a preallocated index.
func allocatedOf(info fs.FileInfo) int64 {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return int64(s.Blocks) * 512
	}
	return info.Size()
}
