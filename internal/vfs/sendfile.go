package vfs

import (
	"io"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// SendFile sends n bytes of f, starting at position at, to a connection with sendfile(2). It does not use the file position, so any number of
// connections may read the same open file. If the system or the file does not support sendfile, nothing is written and done is false; the caller must
// then copy the data. If the file ends before n bytes, the error is io.ErrUnexpectedEOF.
func SendFile(conn syscall.Conn, f File, at, n int64) (written int64, done bool, err error) {
	if f.Fd() == vfs.InvalidFd {
		return 0, false, nil
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, false, nil
	}
	return sendFile(raw, f.Fd(), at, n)
}

// shortFile is returned if a file ends before all requested bytes are sent.
var shortFile = io.ErrUnexpectedEOF
