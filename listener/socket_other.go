//go:build !linux || race

package listener

import "net"

// newSocket returns tcp unchanged. Race builds need this because the race detector learns that a receive happens after the matching send only from
// the standard library's own system calls.
func newSocket(tcp *net.TCPConn) net.Conn { return tcp }
