package vfs

import (
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"kvorum/internal/bounded/readall"
)

// placeOf queries the kernel. Unique mount IDs require Linux 6.8. An older kernel reuses IDs, so an unchanged one would prove nothing.
func placeOf(path string) (Place, error) {
	boot, err := readall.File("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return Place{}, fmt.Errorf("%w: %w", ErrNoPlace, err)
	}
	var s unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME|unix.STATX_MNT_ID_UNIQUE, &s); err != nil {
		return Place{}, fmt.Errorf("statx %s: %w", path, err)
	}
	p := Place{Boot: strings.TrimSpace(string(boot)), Device: unix.Mkdev(s.Dev_major, s.Dev_minor), Inode: s.Ino, Born: s.Btime.Sec*1e9 + int64(s.Btime.Nsec)}
	if s.Mask&unix.STATX_MNT_ID_UNIQUE != 0 {
		p.Mount = s.Mnt_id
	}
	return p, nil
}
