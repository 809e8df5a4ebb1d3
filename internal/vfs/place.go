package vfs

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Place identifies a file together with the running kernel and the mount that it is on. If it is unchanged, data that was written to that file system
// but not fsynced is still in the page cache.
type Place struct {
	// Boot is the kernel's boot ID.
	Boot string
	// Device, Inode and Born identify the file. A replacement, such as a restored copy, has a different inode or a different creation time. Born is in
	// Unix nanoseconds, or 0 if the file system does not record it.
	Device, Inode uint64
	Born          int64
	// Mount is the mount ID, which is unique within one boot, or 0 if the kernel has no unique IDs. It changes when the file system is mounted again, and
	// in a new mount namespace.
	Mount uint64
}

// ErrNoPlace means that the system does not report a file's boot ID and mount.
var ErrNoPlace = errors.New("the system does not report the boot ID and mount of a file")

// Locator is implemented by test file systems that report the identity of their own files.
type Locator interface {
	PlaceOf(path string) (Place, error)
}

// PlaceOf returns the identity of a file in fs. The error is ErrNoPlace or an operating system error.
func PlaceOf(fs FS, path string) (Place, error) {
	if l, ok := fs.(Locator); ok {
		return l.PlaceOf(path)
	}
	if fs == vfs.Default {
		return placeOf(path)
	}
	return Place{}, ErrNoPlace
}
