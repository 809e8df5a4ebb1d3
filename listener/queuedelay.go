package listener

import (
	"syscall"
	"time"

	"kvorum/protocol"
)

// prevRequest describes the request that preceded the current one on a connection.
type prevRequest struct {
	key protocol.Key
	// ended is when the response was written, and unmuted is when the throttle time that followed it was over.
	ended, unmuted time.Time
	// throttleEnd is when the latest quota throttle ended. Waiting before that time does not count toward a slow request.
	throttleEnd time.Time
}

// queueDelay returns how long frame f waited while earlier requests were handled.
func (e *prevRequest) queueDelay(f *frame) time.Duration {
	return max(0, e.ended.Sub(later(f.at.Add(-f.unread), e.throttleEnd)))
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// queueDelayThreshold is the delay above which the listener queries the kernel for how long the next request has been waiting. A shorter delay does
// not make a request slow.
const queueDelayThreshold = 50 * time.Millisecond

// sinceData returns the time since the peer last sent data, or 0 if that is unknown. Any data in the socket's receive buffer has been waiting for at
// least that long.
func (c *conn) sinceData() time.Duration {
	sock := c.sock
	if c.under != nil {
		sock = c.under.Conn
	}
	if tcp, ok := sock.(syscall.Conn); ok {
		return sinceLastReceive(tcp)
	}
	return 0
}
