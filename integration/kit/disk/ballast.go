//go:build linux

package disk

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Size returns the bytes that files can take up in the image.
func (m *Image) Size() int64 {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(m.dir, &stat); err != nil {
		m.t.Errorf("measure %s: %v", m.dir, err)
	}
	return int64(stat.Blocks-stat.Bfree+stat.Bavail) * blockBytes
}

// Ballast returns the value of the last SetBallast.
func (m *Image) Ballast() int64 { return m.ballastBytes }

// SetBallast takes up about the given number of bytes, or what is free, as another program would. The file has no name, so no copy or deletion of the directory
// includes it. It returns after a power loss. The image must not be frozen.
func (m *Image) SetBallast(bytes int64) {
	m.t.Helper()
	if m.ballastBytes = bytes; m.ballast == nil {
		m.requireMounted()
		var err error
		if m.ballast, err = os.OpenFile(m.dir, os.O_RDWR|unix.O_TMPFILE, 0o600); err != nil {
			m.t.Errorf("create the ballast of %s: %v", m.dir, err)
			return
		}
	}
	err := m.ballast.Truncate(bytes)
	if err == nil && bytes > 0 {
		err = syscall.Fallocate(int(m.ballast.Fd()), 0, 0, bytes)
	}
	if err != nil && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EINTR) {
		m.t.Errorf("resize the ballast of %s: %v", m.dir, err)
	}
}

// closeBallast lets the file system be unmounted.
func (m *Image) closeBallast() {
	if m.ballast != nil {
		_ = m.ballast.Close() // Nothing was written.
		m.ballast = nil
	}
}
