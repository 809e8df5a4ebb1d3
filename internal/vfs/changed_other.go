//go:build !linux

package vfs

import "io/fs"

// ChangedNs returns 0, because the inode change time of a file is read only on Linux.
func ChangedNs(fs.FileInfo) int64 { return 0 }
