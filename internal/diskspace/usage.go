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
	size := int64(s.Bsize)       //nolint:unconvert // its type differs between systems
	return Reported(path, Usage{ //nolint:unconvert // as above
		Free: int64(s.Bavail) * size, Total: int64(s.Blocks) * size, FreeFiles: int64(s.Ffree), Files: int64(s.Files),
	}), nil
}

// same reports whether two directories are on the same file system and under the same quota.
func same(a, b string) bool {
	if !sameDevice(a, b) {
		return false
	}
	one, err := Measure(a)
	other, otherErr := Measure(b)
	return err == nil && otherErr == nil && one.Total == other.Total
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
