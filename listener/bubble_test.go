package listener

import (
	"context"
	"net"
	"testing"
	"time"

	"kvorum/protocol"
)

// pipes is a net.Listener with in-memory connections, for tests in a synctest bubble. The bubble's clock advances only when all goroutines are
// blocked, so a slow machine does not affect the result. A write blocks until the peer reads.
type pipes struct {
	listener *Listener
	accepted chan net.Conn
	closed   chan struct{}
}

// startInBubble is like start for a test in a synctest bubble.
func startInBubble(t *testing.T, change func(*Config), bind func(*protocol.Handlers[Handler])) *pipes {
	t.Helper()
	p := &pipes{accepted: make(chan net.Conn), closed: make(chan struct{})}
	p.listener = start(t, func(c *Config) {
		c.Listen = func(context.Context, string, string) (net.Listener, error) { return p, nil }
		change(c)
	}, bind)
	return p
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case conn := <-p.accepted:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error   { close(p.closed); return nil }
func (p *pipes) Addr() net.Addr { return &net.TCPAddr{} }

func (p *pipes) dial(t *testing.T) *client {
	near, far := net.Pipe()
	t.Cleanup(func() { _ = near.Close() })
	p.accepted <- far
	return &client{t: t, Conn: near}
}

// retryWithLongerTimes runs a timing-dependent test that needs a real network. It calls try with a doubling time unit until try succeeds. A busy
// machine occasionally fails the short units, but a bug in the listener fails all of them.
func retryWithLongerTimes(t *testing.T, shortest time.Duration, try func(unit time.Duration) error) {
	t.Helper()
	for unit := shortest; ; unit *= 2 {
		err := try(unit)
		if err == nil {
			return
		}
		if t.Logf("time unit %v: %v", unit, err); unit > 2*time.Second {
			t.Fatal("still failing with the longest time unit")
		}
	}
}
