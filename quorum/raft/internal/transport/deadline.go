package transport

import (
	"net"
	"time"
)

// A frame for a replica that is far behind can be as large as 64 MiB and take minutes on a slow link. There is therefore no deadline for an entire
// frame. A connection is closed only when it stops making progress.

// writeStep is the number of bytes that must be written within each timeout. The kernel reports a socket as writable when a third of its buffer, of
// up to 4 MiB, is free, so a 10 s timeout is sufficient for 1 Mbit/s.
const writeStep = 64 << 10

// writeFrame seals and writes a frame whose payload starts at frameHeader. The timeout applies separately to each writeStep bytes.
func writeFrame(conn net.Conn, frame []byte, timeout time.Duration) error {
	for rest := sealFrame(frame); len(rest) > 0; {
		if err := conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
			return err
		}
		n, err := conn.Write(rest[:min(len(rest), writeStep)])
		if err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

// idleTimeoutReader reads from a connection and fails if no data arrives within timeout.
type idleTimeoutReader struct {
	conn    net.Conn
	timeout time.Duration
}

// Read implements io.Reader.
func (s idleTimeoutReader) Read(b []byte) (int, error) {
	if err := s.conn.SetReadDeadline(time.Now().Add(s.timeout)); err != nil {
		return 0, err
	}
	return s.conn.Read(b)
}
