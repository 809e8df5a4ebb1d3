//go:build !linux

package listener

import "net"

// newSocket returns tcp unchanged. Only Linux uses raw system calls.
func newSocket(tcp *net.TCPConn) net.Conn { return tcp }
