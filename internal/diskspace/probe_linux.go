package diskspace

import (
	"os"

	"golang.org/x/sys/unix"
)

// createUnnamed creates a file that has no directory entry on the file system of dir.
func createUnnamed(dir string) (*os.File, error) {
	if f, err := os.OpenFile(dir, os.O_WRONLY|unix.O_TMPFILE, 0o600); err == nil {
		return f, nil
	}
	return createAndUnlink(dir)
}

func syncData(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }
