package transport

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// tcpUserTimeout returns a dialer control function that makes the kernel close a connection if sent data stays unacknowledged for limit.
//
// A machine that loses power or network connectivity does not close its connections. Raft messages are small, so the kernel buffers them for a long
// time, retransmits with a backoff of up to two minutes, and gives up after about 15 minutes. Until then, a controller that has returned, possibly at
// a new address, would not be redialed and would receive nothing from the leader.
func tcpUserTimeout(limit time.Duration) func(network, address string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			// If the kernel rejects the option, the connection just takes longer to time out.
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
		})
	}
}
