// Package slowlink simulates a slow network inside a test process. It provides a loopback proxy that limits the throughput of each connection in each
// direction.
package slowlink

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// chunkSize is the number of bytes forwarded at a time, and the requested socket buffer size. Larger buffers would make the link appear faster than
// it is.
const chunkSize = 16 << 10

// Link is a proxy with a rate limit. It is closed when its test ends.
type Link struct {
	to        string
	perSecond atomic.Int64
	moved     atomic.Int64
	listener  net.Listener
	wait      sync.WaitGroup

	mu     sync.Mutex
	conns  []net.Conn
	closed bool
}

// New starts a proxy on a free port that forwards connections to the given address. Nothing needs to be listening at that address yet.
func New(t testing.TB, to string, bytesPerSecond int) *Link {
	t.Helper()
	l := &Link{to: to}
	l.SetRate(bytesPerSecond)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.listener = listener
	l.wait.Add(1)
	go l.accept()
	t.Cleanup(l.close)
	return l
}

// Addr returns the address on which the proxy listens.
func (l *Link) Addr() string { return l.listener.Addr().String() }

// SetTo changes the target address for new connections.
func (l *Link) SetTo(address string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.to = address
}

// SetRate changes the rate limit. A rate of 0 blocks all traffic.
func (l *Link) SetRate(bytesPerSecond int) { l.perSecond.Store(int64(bytesPerSecond)) }

// Forwarded returns the total number of bytes forwarded in both directions.
func (l *Link) Forwarded() int64 { return l.moved.Load() }

func (l *Link) accept() {
	defer l.wait.Done()
	for {
		near, err := l.listener.Accept()
		if err != nil {
			return
		}
		l.mu.Lock()
		to := l.to
		l.mu.Unlock()
		far, err := net.Dial("tcp", to)
		if err != nil {
			near.Close()
			continue
		}
		l.join(near, far)
	}
}

func (l *Link) join(near, far net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		near.Close()
		far.Close()
		return
	}
	l.conns = append(l.conns, near, far)
	l.wait.Add(2)
	go l.forward(near, far)
	go l.forward(far, near)
}

func (l *Link) forward(from, to net.Conn) {
	defer l.wait.Done()
	defer to.Close()
	defer from.Close()
	_ = from.(*net.TCPConn).SetReadBuffer(chunkSize) // a hint to the kernel
	_ = to.(*net.TCPConn).SetWriteBuffer(chunkSize)
	buf := make([]byte, chunkSize)
	for {
		rate := l.perSecond.Load()
		if rate == 0 {
			if l.isClosed() {
				return
			}
			time.Sleep(10 * time.Millisecond)
			continue
		}
		n, err := from.Read(buf)
		if n > 0 {
			time.Sleep(time.Duration(int64(n) * int64(time.Second) / rate))
			if _, err := to.Write(buf[:n]); err != nil {
				return
			}
			l.moved.Add(int64(n))
		}
		if err != nil {
			return
		}
	}
}

func (l *Link) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

func (l *Link) close() {
	l.listener.Close()
	l.mu.Lock()
	l.closed = true
	for _, c := range l.conns {
		c.Close()
	}
	l.mu.Unlock()
	l.wait.Wait()
}
