package listener

import (
	"crypto/tls"
	"sync"
)

// maxTLSRecord is the largest payload of a TLS record. crypto/tls writes each record separately, which costs a system call and a packet.
const maxTLSRecord = 16 << 10

// recordBuffers pools the buffers for coalesced records. A write has at most writeStep bytes, and usually writeChunk.
var recordBuffers = sync.Pool{New: func() any { return new([]byte) }}

// coalescingConn is a TLS connection that sends all records of one Write with one write to the socket. Only one goroutine may call Write at a time.
type coalescingConn struct {
	*tls.Conn
	under *tlsSocket
}

// Write implements net.Conn.
func (c coalescingConn) Write(p []byte) (int, error) {
	if len(p) <= maxTLSRecord {
		return c.Conn.Write(p)
	}
	c.under.hold()
	n, err := c.Conn.Write(p)
	if err := c.under.flush(); err != nil {
		return 0, err
	}
	return n, err
}

// hold makes Write collect its data until flush is called.
func (u *tlsSocket) hold() {
	u.writing.Lock()
	defer u.writing.Unlock()
	u.held = recordBuffers.Get().(*[]byte)
}

// flush sends the collected data.
func (u *tlsSocket) flush() error {
	u.writing.Lock()
	defer u.writing.Unlock()
	if len(*u.held) > 0 {
		_, u.failed = u.Conn.Write(*u.held)
	}
	*u.held = (*u.held)[:0]
	recordBuffers.Put(u.held)
	u.held = nil
	return u.failed
}

// Write implements net.Conn.
func (u *tlsSocket) Write(p []byte) (int, error) {
	u.writing.Lock()
	defer u.writing.Unlock()
	switch {
	case u.failed != nil:
		return 0, u.failed
	case u.held != nil:
		*u.held = append(*u.held, p...)
		return len(p), nil
	}
	return u.Conn.Write(p)
}
