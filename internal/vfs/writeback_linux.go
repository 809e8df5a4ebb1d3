package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

func writeBack(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	defer d.Close()
	return os.NewSyscallError("syncfs", unix.Syncfs(int(d.Fd())))
}

// startWriteBack must not use the flags that wait. They consume a write error, which the next fsync has to report.
func startWriteBack(fd uintptr, at, n int64) {
	_ = unix.SyncFileRange(int(fd), at, n, unix.SYNC_FILE_RANGE_WRITE)
}
