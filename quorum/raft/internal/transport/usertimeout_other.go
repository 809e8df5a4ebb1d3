//go:build !linux

package transport

import (
	"syscall"
	"time"
)

// tcpUserTimeout returns nil on this platform, so the kernel's default timeout applies to a connection whose peer has disappeared.
func tcpUserTimeout(time.Duration) func(network, address string, c syscall.RawConn) error { return nil }
