package vfs

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// largestPage is the size of the largest unit in the page cache. The kernel keeps a unit that the range covers only in part.
const largestPage = 2 << 20

// DropCache asks the operating system to evict the clean pages of f from a position on, so that the next read returns what is on the disk.
func DropCache(f File, from int64) {
	if f.Fd() != vfs.InvalidFd {
		_ = unix.Fadvise(int(f.Fd()), from-from%largestPage, 0, unix.FADV_DONTNEED) // It is only advice.
	}
}
