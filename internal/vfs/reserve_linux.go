package vfs

import "golang.org/x/sys/unix"

// minFreeFactor is how many times the requested size must be free. If there is too little space, the file system allocates all that is left, leaving
// none for other writers.
const minFreeFactor = 16

// reserve preallocates only on ext4, which otherwise searches for space block by block during a write. Other file systems reserve whole ranges
// themselves or are copy-on-write.
func reserve(fd uintptr, at, n int64) bool {
	var s unix.Statfs_t
	if err := unix.Fstatfs(int(fd), &s); err != nil || s.Type != unix.EXT4_SUPER_MAGIC {
		return false
	}
	if free := int64(s.Bavail) * int64(s.Bsize); free/minFreeFactor < n { //nolint:unconvert // its type differs between systems
		return false
	}
	_ = unix.Fallocate(int(fd), unix.FALLOC_FL_KEEP_SIZE, at, n) // a failed call may still have allocated some space
	return true
}
