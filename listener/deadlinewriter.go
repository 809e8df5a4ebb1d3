package listener

import (
	"crypto/tls"
	"io"
	"net"
	"syscall"
	"time"
)

// deadlineWriter writes to a socket and fails if the peer accepts no data for timeout. The total time for a response is not limited, because it
// depends on the network.
type deadlineWriter struct {
	sock    net.Conn
	timeout time.Duration
}

// writeStep is the maximum number of bytes written under one deadline.
const writeStep = 256 << 10

// deadlineWriter returns the writer for responses. Only the writer for a plaintext socket implements SyscallConn, which is used to send files.
func (c *conn) deadlineWriter() io.Writer {
	t := deadlineWriter{c.sock, c.l.cfg.WriteTimeout}
	switch sock := c.sock.(type) {
	case syscall.Conn:
		return rawDeadlineWriter{t, sock}
	case *tls.Conn:
		t.sock = coalescingConn{sock, c.under}
	}
	return t
}

func (t deadlineWriter) renew() { _ = t.sock.SetWriteDeadline(time.Now().Add(t.timeout)) } // if the socket is closed, the write reports it

// Write implements io.Writer.
func (t deadlineWriter) Write(p []byte) (written int, err error) {
	if s, ok := t.sock.(interface{ writeNow([]byte) int }); ok {
		written = s.writeNow(p) // almost always writes everything, so no deadline has to be set
	}
	for written < len(p) && err == nil {
		t.renew()
		var n int
		n, err = t.sock.Write(p[written:min(len(p), written+writeStep)])
		written += n
	}
	return written, err
}

type rawDeadlineWriter struct {
	deadlineWriter
	conn syscall.Conn
}

// SyscallConn implements syscall.Conn.
func (t rawDeadlineWriter) SyscallConn() (syscall.RawConn, error) {
	raw, err := t.conn.SyscallConn()
	return deadlineRawConn{raw, t.deadlineWriter}, err
}

// deadlineRawConn renews the write deadline whenever the socket accepts more data.
type deadlineRawConn struct {
	syscall.RawConn
	deadlineWriter deadlineWriter
}

// Write implements syscall.RawConn.
func (r deadlineRawConn) Write(f func(fd uintptr) (done bool)) error {
	r.deadlineWriter.renew()
	return r.RawConn.Write(func(fd uintptr) bool {
		r.deadlineWriter.renew()
		return f(fd)
	})
}
