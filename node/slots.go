package node

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
)

const (
	// httpConnections limits the HTTP connections that have not requested a console page, such as health probes and Prometheus scrapes.
	httpConnections = 64
	// consoleConnections limits the HTTP connections that have requested a console page. A browser keeps up to six open.
	consoleConnections = 96
)

// limitedListener accepts at most one connection per slot.
type limitedListener struct {
	net.Listener
	slots        chan struct{}
	consoleSlots chan struct{} // separate slots for console connections, so that they cannot block probes
}

// Accept implements net.Listener. It immediately closes connections that exceed the limit.
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		select {
		case l.slots <- struct{}{}:
			return &limitedConn{Conn: c, slots: l.slots, consoleSlots: l.consoleSlots}, nil
		default:
			_ = c.Close() // nothing was written, so the error does not matter
		}
	}
}

type limitedConn struct {
	net.Conn
	consoleSlots chan struct{}

	mu    sync.Mutex
	slots chan struct{} // the pool that holds this connection's slot; nil after Close
}

// moveToConsole exchanges the connection's slot for a console slot. It returns false if none is free.
func (c *limitedConn) moveToConsole() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slots == nil || c.slots == c.consoleSlots {
		return true
	}
	select {
	case c.consoleSlots <- struct{}{}:
		<-c.slots
		c.slots = c.consoleSlots
		return true
	default:
		return false
	}
}

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	c.mu.Lock()
	if c.slots != nil {
		<-c.slots
		c.slots = nil
	}
	c.mu.Unlock()
	return c.Conn.Close()
}

type slotKey struct{}

// withSlot stores the connection in the request context (http.Server.ConnContext).
func withSlot(ctx context.Context, c net.Conn) context.Context {
	if over, ok := c.(*tls.Conn); ok {
		c = over.NetConn()
	}
	return context.WithValue(ctx, slotKey{}, c)
}

// acquireConsoleSlot counts a request's connection as a console connection. It returns false if the limit is reached.
func acquireConsoleSlot(ctx context.Context) bool {
	c, ok := ctx.Value(slotKey{}).(*limitedConn)
	return !ok || c.moveToConsole()
}
