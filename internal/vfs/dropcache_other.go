//go:build !linux

package vfs

// DropCache does nothing on this platform.
func DropCache(File, int64) {}
