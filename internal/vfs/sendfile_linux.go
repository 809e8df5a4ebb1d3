package vfs

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// maxSend limits the size of one system call. On a fast socket, a larger call would delay noticing the connection's deadline.
const maxSend = 4 << 20

func sendFile(raw syscall.RawConn, fd uintptr, at, n int64) (written int64, done bool, err error) {
	var failure error
	err = raw.Write(func(socket uintptr) bool {
		for written < n {
			offset := at + written
			sent, err := unix.Sendfile(int(socket), int(fd), &offset, int(min(n-written, maxSend)))
			switch {
			case sent > 0:
				written += int64(sent)
			case errors.Is(err, unix.EINTR):
			case errors.Is(err, unix.EAGAIN):
				return false // wait until the socket is writable
			case err != nil:
				failure = err
				return true
			default:
				failure = shortFile
				return true
			}
		}
		return true
	})
	if err == nil {
		err = failure
	}
	if written == 0 && (errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS)) {
		return 0, false, nil // not supported by this file system or socket
	}
	return written, true, err
}
