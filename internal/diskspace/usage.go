//go:build linux || darwin || freebsd

package diskspace

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Measure returns the usage of the file system that holds path.
func Measure(path string) (Usage, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(path, &s); err != nil {
		return Usage{}, fmt.Errorf("measure disk usage of %s: %w", path, err)
	}
	return Reported(path, usageOf(&s)), nil
}

// usageOf omits the blocks that are reserved for root from both the free and the total space, as df does for its percentage.
//
//nolint:unconvert // The types differ between systems.
func usageOf(s *unix.Statfs_t) Usage {
	free, used := max(int64(s.Bavail), 0), int64(s.Blocks)-int64(s.Bfree)
	return Usage{Free: free * blockSize(s), Total: (used + free) * blockSize(s), FreeFiles: int64(s.Ffree), Files: int64(s.Files)}
}

// same reports whether two directories are on the same file system and under the same quota.
func same(a, b string) bool {
	var x, y unix.Statfs_t
	return sameDevice(a, b) && unix.Statfs(a, &x) == nil && unix.Statfs(b, &y) == nil && x.Blocks == y.Blocks
}

func sameDevice(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Dev == y.Dev
}

// allocated returns how many bytes a file actually occupies on disk.
func allocated(f *os.File) (int64, error) {
	var s unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &s); err != nil {
		return 0, err
	}
	return s.Blocks * 512, nil // st_blocks is in 512-byte units regardless of the file system's block size
}
