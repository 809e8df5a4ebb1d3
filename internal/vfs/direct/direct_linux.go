package direct

import (
	"errors"
	"fmt"
	"os"

	pebble "github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"kvorum/internal/vfs"
)

// reopen opens f again for direct I/O, or returns nil. It uses the descriptor, because the name may now belong to another file.
func reopen(f vfs.File) *os.File {
	if f.Fd() == pebble.InvalidFd {
		return nil
	}
	path := fmt.Sprint("/proc/self/fd/", f.Fd())
	if reopened, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECT, 0); err == nil {
		return reopened
	}
	reopened, err := os.Open(path)
	if err != nil {
		return nil
	}
	_ = unix.Fadvise(int(reopened.Fd()), 0, 0, unix.FADV_NOREUSE) // Advises the kernel to evict these pages first.
	return reopened
}

// readOnce does not continue after a short read, because the next position would not be aligned.
func readOnce(f *os.File, p []byte, at int64) (int, error) {
	for {
		if n, err := unix.Pread(int(f.Fd()), p, at); !errors.Is(err, unix.EINTR) {
			return max(n, 0), err
		}
	}
}

// Unlinked reports whether the file has been deleted or replaced, so that the device retains its contents only while it is open.
func (r *Reader) Unlinked() bool {
	var stat unix.Stat_t
	return r.Fd() != pebble.InvalidFd && unix.Fstat(int(r.Fd()), &stat) == nil && stat.Nlink == 0
}
