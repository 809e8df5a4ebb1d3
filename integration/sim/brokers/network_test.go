//go:build linux

package brokers

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"kvorum/internal/clock"
)

// network is an in-memory TCP. Unlike net.Pipe, it buffers writes, delays them, and can close one direction, which the liveness probes need.
type network struct {
	mu     sync.Mutex // guards all hosts and connections
	random *rand.Rand
	hosts  map[netip.Addr]*host
}

// host is the network stack of one process. A restarted process gets a new host with the same address.
type host struct {
	network *network
	address netip.Addr
	// killed reports that the process has died in a file operation. Nothing that it sends after that may arrive.
	killed func() bool

	down bool
	// silent is true while the machine has no power. Its peers then receive neither resets nor refusals.
	silent    bool
	listening bool
	backlog   []*conn
	accepting *sync.Cond
	conns     map[*conn]bool
}

// attach replaces the host at an address. The peers of the previous host learn that their connections are gone.
func (n *network) attach(address netip.Addr, killed func() bool) *host {
	n.mu.Lock()
	defer n.mu.Unlock()
	if old := n.hosts[address]; old != nil {
		old.resetPeers()
	}
	h := &host{network: n, address: address, killed: killed, accepting: sync.NewCond(&n.mu), conns: map[*conn]bool{}}
	n.hosts[address] = h
	return h
}

// detach ends the connections of a process that has died.
func (h *host) detach(silently bool) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.down = true
	h.silent = silently
	for c := range h.conns {
		c.fail(syscall.ECONNRESET)
	}
	if !silently {
		h.resetPeers()
	}
}

func (h *host) resetPeers() {
	for c := range h.conns {
		c.peer.fail(syscall.ECONNRESET)
	}
	clear(h.conns)
}

func (h *host) dead() bool { return h.down || h.killed() }

// synInterval is how often a dial repeats its attempt to reach a silent host.
const synInterval = time.Second

func (h *host) dial(ctx context.Context, d net.Dialer, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.Timeout)
		defer cancel()
	}
	for wait := time.Millisecond; clock.Sleep(ctx, wait); wait = synInterval {
		if c, err := h.connect(to); err != nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
		} else if c != nil {
			return c, nil
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
}

// connect returns neither a connection nor an error if the other host is silent.
func (h *host) connect(to netip.AddrPort) (*conn, error) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	server := n.hosts[to.Addr()]
	switch {
	case h.dead():
		return nil, syscall.ENETDOWN
	case server == nil || server.silent:
		return nil, nil
	case server.dead() || !server.listening:
		return nil, syscall.ECONNREFUSED
	}
	latency := time.Duration(100+n.random.IntN(2000)) * time.Microsecond
	near := h.newConn(netip.AddrPortFrom(h.address, uint16(32768+n.random.IntN(32768))), latency)
	far := server.newConn(to, latency)
	near.peer = far
	far.peer = near
	server.backlog = append(server.backlog, far)
	server.accepting.Signal()
	return near, nil
}

func (h *host) newConn(local netip.AddrPort, latency time.Duration) *conn {
	c := &conn{host: h, local: local, latency: latency, readable: sync.NewCond(&h.network.mu)}
	h.conns[c] = true
	return c
}

// listen opens the only listener of a host.
func (h *host) listen(context.Context, string, string) (net.Listener, error) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.listening = true
	return acceptor{h}, nil
}

type acceptor struct{ *host }

func (a acceptor) Addr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(a.address, port))
}

func (a acceptor) Accept() (net.Conn, error) {
	a.network.mu.Lock()
	defer a.network.mu.Unlock()
	for a.listening && len(a.backlog) == 0 {
		a.accepting.Wait()
	}
	if !a.listening {
		return nil, net.ErrClosed
	}
	c := a.backlog[0]
	a.backlog = a.backlog[1:]
	return c, nil
}

func (a acceptor) Close() error {
	a.network.mu.Lock()
	defer a.network.mu.Unlock()
	a.listening = false
	for _, c := range a.backlog {
		if !a.silent {
			c.peer.fail(syscall.ECONNRESET)
		}
	}
	a.backlog = nil
	a.accepting.Broadcast()
	return nil
}

// packet is the data of one write, or the end of the stream if data is nil.
type packet struct {
	arrives time.Time
	data    []byte
}

// conn is one end of a connection. Writes never block.
type conn struct {
	host    *host
	peer    *conn
	local   netip.AddrPort
	latency time.Duration

	incoming []packet
	err      error // ends all reads and writes
	deadline time.Time
	readable *sync.Cond
}

func (c *conn) fail(err error) {
	if c.err == nil {
		c.err = err
	}
	c.readable.Broadcast()
}

func (c *conn) Read(p []byte) (int, error) {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	for {
		now := time.Now()
		switch {
		case c.err != nil:
			return 0, &net.OpError{Op: "read", Net: "tcp", Err: c.err}
		case !c.deadline.IsZero() && !now.Before(c.deadline):
			return 0, &net.OpError{Op: "read", Net: "tcp", Err: os.ErrDeadlineExceeded}
		case len(c.incoming) == 0 || now.Before(c.incoming[0].arrives):
			c.wait()
		case c.incoming[0].data == nil:
			return 0, io.EOF
		default:
			first := &c.incoming[0]
			n := copy(p, first.data)
			if first.data = first.data[n:]; len(first.data) == 0 {
				c.incoming = c.incoming[1:]
			}
			return n, nil
		}
	}
}

// wait returns when the state of the connection has changed, the next packet has arrived or the deadline has passed.
func (c *conn) wait() {
	until := c.deadline
	if len(c.incoming) > 0 && (until.IsZero() || c.incoming[0].arrives.Before(until)) {
		until = c.incoming[0].arrives
	}
	if !until.IsZero() {
		defer time.AfterFunc(time.Until(until), func() {
			c.host.network.mu.Lock()
			defer c.host.network.mu.Unlock()
			c.readable.Broadcast()
		}).Stop()
	}
	c.readable.Wait()
}

func (c *conn) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if err := c.send(slices.Clone(p)); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (c *conn) CloseWrite() error { return c.send(nil) }

func (c *conn) send(data []byte) error {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	if c.host.dead() {
		c.fail(syscall.ENETDOWN)
	}
	if c.err != nil {
		return &net.OpError{Op: "write", Net: "tcp", Err: c.err}
	}
	c.peer.incoming = append(c.peer.incoming, packet{time.Now().Add(c.latency), data})
	c.peer.readable.Broadcast()
	return nil
}

func (c *conn) Close() error {
	err := c.CloseWrite()
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	if err == nil { // Otherwise the peer may still need a reset.
		delete(c.host.conns, c)
	}
	c.fail(net.ErrClosed)
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	c.deadline = t
	c.readable.Broadcast()
	return nil
}

func (c *conn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(time.Time) error { return nil }
func (c *conn) LocalAddr() net.Addr              { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr             { return c.peer.LocalAddr() }
