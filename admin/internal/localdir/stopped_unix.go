//go:build unix

package localdir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// CheckStopped returns an error if an Apache Kafka node is running on a log directory. A running node holds a lock on the .lock file (LogManager).
func CheckStopped(dir string) error {
	path := filepath.Join(dir, ".lock")
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close() // opened read-only
	lock := syscall.Flock_t{Type: syscall.F_RDLCK, Whence: io.SeekStart}
	if err := syscall.FcntlFlock(f.Fd(), syscall.F_GETLK, &lock); err != nil {
		return fmt.Errorf("check whether a node is running on %s: %w", dir, err)
	}
	if lock.Type != syscall.F_UNLCK {
		return fmt.Errorf("process %d is running on %s: stop every controller before the import", lock.Pid, dir)
	}
	return nil
}
