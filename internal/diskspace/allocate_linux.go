package diskspace

import (
	"os"

	"golang.org/x/sys/unix"
)

// allocate allocates the first size bytes of a file without writing them. Some file systems do not support this, and some report success without
// allocating anything.
func allocate(f *os.File, size int64) error { return unix.Fallocate(int(f.Fd()), 0, 0, size) }
