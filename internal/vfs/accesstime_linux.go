package vfs

import "golang.org/x/sys/unix"

func skipAccessTime(fd uintptr) {
	if flags, err := unix.FcntlInt(fd, unix.F_GETFL, 0); err == nil {
		_, _ = unix.FcntlInt(fd, unix.F_SETFL, flags|unix.O_NOATIME) // fails if another user owns the file
	}
}
