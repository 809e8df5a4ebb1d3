package httplimit

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"

	"kvorum/internal/bounded/fair"
)

// Listener returns a listener that shares limit connections among the peers' addresses. The HTTP server must use ConnContext and ConnState.
func Listener(l net.Listener, limit int) net.Listener { return &listener{l, NewTable(limit)} }

type listener struct {
	net.Listener
	table *Table
}

// Accept implements net.Listener. It immediately closes connections that get no slot.
func (l *listener) Accept() (net.Conn, error) {
	for {
		accepted, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &conn{Conn: accepted}
		if c.slot = c.admit(l.table); c.slot != nil {
			return c, nil
		}
		_ = accepted.Close() // Nothing was written, so the error does not matter.
	}
}

type conn struct {
	net.Conn

	mu     sync.Mutex
	slot   *Slot
	closed bool
}

func (c *conn) admit(t *Table) *Slot {
	return t.Admit(OwnerOf("", c.RemoteAddr().String()), func() { _ = c.Conn.Close() }) // The server's next read fails, which cancels the request.
}

func (c *conn) touch(owner fair.Owner, idle bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slot.touch(owner, idle)
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.mu.Lock()
	c.slot.Release()
	c.closed = true
	c.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite lets the HTTP server deliver the response to a request that is too large before it closes the connection.
func (c *conn) CloseWrite() error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.CloseWrite()
	}
	return nil
}

type connKey struct{}

// ConnContext stores the connection in the context of its requests. It is the value for http.Server.ConnContext.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, withoutTLS(c))
}

// ConnState makes idle connections the first to be evicted. It is the value for http.Server.ConnState.
func ConnState(c net.Conn, state http.ConnState) {
	if c, ok := withoutTLS(c).(*conn); ok {
		c.touch(fair.Owner{}, state == http.StateIdle)
	}
}

func withoutTLS(c net.Conn) net.Conn {
	if secured, ok := c.(*tls.Conn); ok {
		return secured.NetConn()
	}
	return c
}

// Move exchanges the slot of a request's connection for a slot in another table. It returns false if that table has none for the peer.
func Move(ctx context.Context, to *Table) bool {
	c, ok := ctx.Value(connKey{}).(*conn)
	if !ok {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.slot.table == to {
		return true
	}
	slot := c.admit(to)
	if slot == nil {
		return false
	}
	c.slot.Release()
	c.slot = slot
	return true
}

// Charge counts a request's connection against an authenticated user instead of the peer's address, which all users behind a proxy share.
func Charge(ctx context.Context, owner fair.Owner) {
	if c, ok := ctx.Value(connKey{}).(*conn); ok {
		c.touch(owner, false)
	}
}
