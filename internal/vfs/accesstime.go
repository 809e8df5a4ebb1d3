package vfs

import "github.com/cockroachdb/pebble/v2/vfs"

// SkipAccessTime asks the operating system not to update the access time when f is read. Even with the mount option relatime, the first read after each
// write updates it, which costs a file system transaction. It has no effect if the system does not allow it.
func SkipAccessTime(f File) {
	if f.Fd() != vfs.InvalidFd {
		skipAccessTime(f.Fd())
	}
}
