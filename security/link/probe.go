package link

import (
	"errors"
	"net"
	"os"
	"time"
)

// readAttempts is the number of reads that the wait for a reaction is split into. A read whose deadline has passed fails even if data has arrived.
// With several reads, a pause of this process uses up only one of them instead of all of the peer's time.
const readAttempts = 5

// HalfCloser is a connection whose sending side can be closed separately, such as a *net.TCPConn.
type HalfCloser interface {
	net.Conn
	CloseWrite() error
}

// Responds reports whether the process behind a new connection is running. The kernel accepts connections even for a process that hangs, so Responds closes
// the sending side and waits for the process to close its own. This needs no credentials, and a TLS listener does not log it as a failed handshake.
func Responds(conn HalfCloser, within time.Duration) bool {
	_ = conn.CloseWrite() // the read detects a broken connection
	for range readAttempts {
		_ = conn.SetReadDeadline(time.Now().Add(within / readAttempts))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			return true
		}
	}
	return false
}
