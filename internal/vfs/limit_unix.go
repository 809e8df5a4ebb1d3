//go:build unix

package vfs

import "syscall"

// DescriptorLimit returns the maximum number of open file descriptors for this process (RLIMIT_NOFILE), or 0 if it is unknown. The Go runtime raises
// the soft limit to the hard limit at startup.
func DescriptorLimit() uint64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return uint64(limit.Cur)
}
