// Package resolver keeps a node's connections independent of DNS. It remembers the last address of each host name, and uses that address when a lookup
// fails or hangs. Package link, the Raft transport, the probes between brokers and the Kerberos client dial through it.
//
// A remembered address may belong to another machine by now. The caller must therefore verify the peer's identity, and a failure at such an address
// never looks like a refused connection, which callers accept as proof of a crash. See docs/internals/design/0026-peer-connections.md.
package resolver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// fallbackDelay is how long a dial waits for a lookup if it has a remembered address. A failover needs several dials in sequence.
	fallbackDelay = 100 * time.Millisecond
	// fallbackTimeout limits a dial of a remembered address, which may no longer exist. It allows for one retransmission of the SYN.
	fallbackTimeout = 1200 * time.Millisecond
	// recheckTimeout is how long a dial waits for a second lookup after the remembered address has refused the connection.
	recheckTimeout = 500 * time.Millisecond
	// maxNames limits the names that are remembered. The name that was used least recently is dropped first.
	maxNames = 10_000
)

// System uses the operating system's name resolution. Like net.DefaultResolver, it is shared by the whole process.
var System = New(net.DefaultResolver)

// Resolver dials host names and remembers their addresses. It is safe for concurrent use.
type Resolver struct {
	dns *net.Resolver
	// simulated replaces DNS and TCP, unless it is nil.
	simulated func(context.Context, net.Dialer, string) (net.Conn, error)

	mu    sync.Mutex // never held during I/O
	names map[string]*name
	// watchers counts the running calls of Watch. Dial falls back only while there is one, because nothing else completes a slow lookup.
	watchers int
}

// name is the state of one host name.
type name struct {
	Status
	all    []netip.Addr // the result of the latest lookup, which includes Address
	usedAt time.Time
	// suspect is true if a dial has failed to resolve the name, and Watch has not looked it up since.
	suspect bool
	// recheckFailed is true if a second lookup has failed since the name was last resolved. Further dials do not wait for one.
	recheckFailed bool
}

// Status is what a Resolver knows about a host name.
type Status struct {
	// Address is the remembered address. It is invalid if the name has never been resolved.
	Address netip.Addr
	// ConfirmedAt is when DNS or the peer itself last confirmed Address.
	ConfirmedAt time.Time
	// Failures counts the consecutive lookups of Watch that have failed, and Err is the latest error.
	Failures int
	Err      error
}

// New returns a resolver that sends its lookups to dns.
func New(dns *net.Resolver) *Resolver { return &Resolver{dns: dns, names: map[string]*name{}} }

// Simulated returns a resolver that opens every connection with dial, for a test that runs nodes on an in-memory network.
func Simulated(dial func(ctx context.Context, d net.Dialer, address string) (net.Conn, error)) *Resolver {
	return &Resolver{simulated: dial, names: map[string]*name{}}
}

// dialDirectly connects without a remembered address.
func (r *Resolver) dialDirectly(ctx context.Context, d net.Dialer, address string) (net.Conn, error) {
	if r.simulated != nil {
		return r.simulated(ctx, d, address)
	}
	return d.DialContext(ctx, "tcp", address)
}

// IsName reports whether a host needs a lookup.
func IsName(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && host != ""
}

// Dial opens a TCP connection to host:port with the options of d. remembered is true if the lookup failed or hung, and Dial used the remembered address.
func (r *Resolver) Dial(ctx context.Context, d net.Dialer, address string) (conn net.Conn, remembered bool, err error) {
	host, port, _ := net.SplitHostPort(address) // DialContext reports a malformed address
	if !IsName(host) || r.simulated != nil {
		conn, err = r.dialDirectly(ctx, d, address)
		return conn, false, err
	}
	last, recheck := r.fallback(host)
	d.Resolver = r.dns
	var lookupLimit time.Duration
	if last.IsValid() {
		lookupLimit = fallbackDelay
	}
	conn, resolved, err := dialName(ctx, d, address, lookupLimit)
	if r.record(host, resolved) || !last.IsValid() || ctx.Err() != nil {
		return conn, false, err
	}
	limited, cancel := context.WithTimeout(ctx, fallbackTimeout)
	defer cancel()
	if conn, err = d.DialContext(limited, "tcp", net.JoinHostPort(last.String(), port)); err == nil {
		return conn, true, nil
	}
	if recheck && errors.Is(err, syscall.ECONNREFUSED) { // DNS may only be slow, and a refusal at a resolved address proves a crash.
		if conn, resolved, err := dialName(ctx, d, address, recheckTimeout); r.record(host, resolved) {
			return conn, false, err
		}
		r.update(host, func(n *name) { n.recheckFailed = n.recheckFailed || ctx.Err() == nil })
	}
	r.update(host, func(n *name) {
		if n.Address == last && !errors.Is(err, context.Canceled) { // A bootstrap name has the addresses of several nodes.
			n.Address = n.all[(slices.Index(n.all, last)+1)%len(n.all)]
		}
	})
	// The cause is deliberately not wrapped, because a refusal at this address proves nothing about the peer.
	err = fmt.Errorf("the DNS lookup of %s failed, and so did its last known address: %s", host, err.Error())
	return nil, true, &net.OpError{Op: "dial", Net: "tcp", Err: err}
}

// record stores the addresses that dialName has returned, and reports whether its lookup succeeded.
func (r *Resolver) record(host string, addresses []netip.Addr) bool {
	r.update(host, func(n *name) {
		if len(addresses) > 0 {
			n.resolved(addresses)
		} else {
			n.suspect = true
		}
	})
	return len(addresses) > 0
}

// DialResolved is like Dial, but waits for the lookup and never uses a remembered address. It is for peers whose identity cannot be verified.
func (r *Resolver) DialResolved(ctx context.Context, address string) (net.Conn, error) {
	return r.dialDirectly(ctx, net.Dialer{Resolver: r.dns}, address)
}

// dialName leaves the lookup and the choice among several addresses to d. It returns the address that accepted the connection, or else the addresses
// that it tried, which are none if the lookup failed. lookupLimit limits the duration of the lookup, unless it is 0.
func dialName(ctx context.Context, d net.Dialer, address string, lookupLimit time.Duration) (net.Conn, []netip.Addr, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex // d tries IPv4 and IPv6 concurrently
	var tried []netip.Addr
	if lookupLimit > 0 {
		defer time.AfterFunc(lookupLimit, func() {
			mu.Lock()
			defer mu.Unlock()
			if len(tried) == 0 {
				cancel()
			}
		}).Stop()
	}
	d.ControlContext = func(_ context.Context, network, to string, socket syscall.RawConn) error { // runs after the lookup, once per address
		mu.Lock()
		defer mu.Unlock()
		at, err := netip.ParseAddrPort(to)
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		if tried = append(tried, at.Addr()); d.Control != nil {
			return d.Control(network, to, socket)
		}
		return nil
	}
	conn, err := d.DialContext(ctx, "tcp", address)
	if err == nil {
		return conn, []netip.Addr{remoteAddress(conn)}, nil
	}
	mu.Lock()
	defer mu.Unlock()
	return nil, slices.Clone(tried), err
}

func remoteAddress(conn net.Conn) netip.Addr {
	return conn.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
}

// Confirm records that the expected peer has identified itself on a connection from Dial.
func (r *Resolver) Confirm(host string, conn net.Conn) {
	r.update(host, func(n *name) {
		if n.Address == remoteAddress(conn) {
			n.ConfirmedAt = time.Now()
		}
	})
}

// Status returns the state of a host name.
func (r *Resolver) Status(host string) Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := r.names[host]; n != nil {
		return n.Status
	}
	return Status{}
}

// fallback returns the address that Dial may use without a lookup, or an invalid address. recheck is false if a second lookup is likely to fail.
func (r *Resolver) fallback(host string) (last netip.Addr, recheck bool) {
	r.update(host, func(n *name) {
		if r.watchers > 0 {
			last, recheck = n.Address, !n.recheckFailed && n.Failures == 0
		}
	})
	return last, recheck
}

// resolved records some of the name's current addresses. It keeps the address that worked last if that is among them.
func (n *name) resolved(addresses []netip.Addr) {
	n.Status = Status{Address: addresses[max(0, slices.Index(addresses, n.Address))], ConfirmedAt: time.Now()}
	n.recheckFailed = false
	if !slices.Contains(n.all, n.Address) {
		n.all = addresses
	}
}

// update calls change with the state of a name while it holds mu.
func (r *Resolver) update(host string, change func(*name)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.names[host] == nil {
		r.makeSpace()
		r.names[host] = &name{}
	}
	r.names[host].usedAt = time.Now()
	change(r.names[host])
}

// makeSpace enforces maxNames. The caller must hold mu.
func (r *Resolver) makeSpace() {
	if len(r.names) < maxNames {
		return
	}
	var oldest string
	for host, n := range r.names {
		if oldest == "" || n.usedAt.Before(r.names[oldest].usedAt) {
			oldest = host
		}
	}
	delete(r.names, oldest)
}
