//go:build !unix

package vfs

// DescriptorLimit returns 0, because the file descriptor limit is unknown on this platform.
func DescriptorLimit() uint64 { return 0 }
