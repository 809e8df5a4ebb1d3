package conn

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/security/login"
)

// dialer connects to brokers and quickly gives up on a broker that accepts the connection but does not respond. Clients send requests to any known
// broker, including a hung broker that is not fenced yet. Without this dialer, each such request would use up its whole timeout.
type dialer struct {
	mu sync.Mutex
	// silent maps each unresponsive address to the time until which it is not dialed.
	silent map[string]time.Time
	// security is nil for plaintext without authentication.
	security *login.Settings
}

// unresponsiveBackoff is how long an unresponsive address is skipped. Other brokers serve requests during that time, and a long-running client
// eventually retries the address.
const unresponsiveBackoff = 3 * ResponseTimeout

func newDialer(security *login.Settings) *dialer {
	return &dialer{silent: map[string]time.Time{}, security: security}
}

// errUnresponsive is the error for a dial that was skipped.
var errUnresponsive = errors.New("the node accepted an earlier connection but did not respond")

// Dial connects to a node and performs the TLS handshake if TLS is configured.
func (a Access) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if err := a.Liveness.skipped(address); err != nil {
		return nil, err
	}
	d, start := a.WithDialer().dialer, time.Now()
	d.mu.Lock()
	avoid := time.Now().Before(d.silent[address])
	d.mu.Unlock()
	if avoid {
		// A dial error makes clients try the next broker.
		return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("%s: %w", address, errUnresponsive)}
	}
	socket, err := a.dialSocket(ctx, network, address)
	if err != nil {
		return nil, err
	}
	conn := &deadlineConn{Conn: socket, owner: d, address: address, until: time.Now().Add(ResponseTimeout), liveness: a.Liveness}
	conn.onFirstByte = func() {
		if a.Liveness.responded(address, time.Since(start)); address == a.attempt.address {
			a.attempt.received.Store(true)
		}
	}
	return d.secure(ctx, address, conn)
}

func (a Access) dialSocket(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Control runs after name resolution, so a slow DNS server does not count as the node's silence.
	watch := sync.OnceValue(func() func() { return a.Liveness.watch(address, cancel) })
	defer func() { stop := watch(); stop() }()
	control := func(string, string, syscall.RawConn) error { watch(); return nil }
	socket, err := (&net.Dialer{Timeout: ResponseTimeout, Control: control}).DialContext(ctx, network, a.attempt.target(ctx, address))
	if err == nil {
		return socket, nil
	}
	if ctx.Err() == nil {
		a.Liveness.dialFailed(address, err)
	}
	return nil, cmp.Or(a.Liveness.skipped(address), err)
}

// secure performs the TLS handshake if TLS is configured.
func (d *dialer) secure(ctx context.Context, address string, conn net.Conn) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	config := d.security.TLS(host)
	if config == nil {
		return conn, nil
	}
	_ = conn.SetReadDeadline(time.Now().Add(ResponseTimeout)) // fails only on a closed socket, which also fails the handshake
	over := tls.Client(conn, config)
	if err := over.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(handshakeError(err), conn.Close())
	}
	return over, conn.SetReadDeadline(time.Time{})
}

// handshakeError adds the most common cause to an obscure TLS error.
func handshakeError(err error) error {
	if errors.As(err, new(tls.RecordHeaderError)) || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return fmt.Errorf("the listener does not appear to use TLS (check security.protocol): %w", err)
	}
	return err
}

// deadlineConn is a connection with a short deadline for the first response. That response is to ApiVersions, which needs neither the disk nor a
// controller.
type deadlineConn struct {
	net.Conn
	owner       *dialer
	address     string
	until       time.Time
	received    atomic.Bool
	liveness    *Liveness
	onFirstByte func()

	mu      sync.Mutex
	allowed time.Duration // duration of the last read deadline, renewed whenever data arrives
}

// SetReadDeadline treats the client's deadline for a response as an idle timeout, because a large response takes long on a slow network.
func (g *deadlineConn) SetReadDeadline(t time.Time) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.allowed = 0; !t.IsZero() {
		g.allowed = time.Until(t)
	}
	if !g.received.Load() && (t.IsZero() || t.After(g.until)) {
		t = g.until
	}
	return g.Conn.SetReadDeadline(t)
}

func (g *deadlineConn) Read(p []byte) (int, error) {
	if !g.received.Load() {
		defer g.liveness.watch(g.address, func() { _ = g.Close() })() // Closing only has to end the read.
	}
	n, err := g.Conn.Read(p)
	if n > 0 {
		if !g.received.Swap(true) {
			g.onFirstByte()
		}
		g.renew()
	}
	if err != nil {
		err = cmp.Or(g.liveness.skipped(g.address), err)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) && !g.received.Load() && !time.Now().Before(g.until) {
		g.owner.mu.Lock()
		g.owner.silent[g.address] = time.Now().Add(unresponsiveBackoff)
		g.owner.mu.Unlock()
		g.liveness.dialFailed(g.address, err)
	}
	return n, err
}

// renew restarts the idle timeout. It keeps a deadline that was set in the past, because the client uses one to cancel a read.
func (g *deadlineConn) renew() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.allowed > 0 {
		_ = g.Conn.SetReadDeadline(time.Now().Add(g.allowed)) // fails only on a closed socket, which also fails the read
	}
}

// WithDialer returns a copy of a whose clients share one dialer, so that all of them avoid an address that one has found unresponsive.
func (a Access) WithDialer() Access {
	if a.dialer == nil {
		a.dialer = newDialer(a.Security)
	}
	return a
}

// DialAny connects to a broker, or to the bootstrap broker if that broker does not respond. kafka-go sends requests only to the broker that Metadata
// names as the controller, which is arbitrary and may be hung. Any broker can forward those requests.
func (c *Cluster) DialAny(ctx context.Context, network, address string) (net.Conn, error) {
	known := c.Access.Brokers[0]
	if address != known {
		_, err := Send[*kmsg.ApiVersionsResponse](ctx, address, ResponseTimeout, kmsg.NewPtrApiVersionsRequest(), c.Access.ConnectOptions()...)
		if err != nil {
			address = known
		}
	}
	conn, err := (&net.Dialer{Timeout: ResponseTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return c.Access.dialer.secure(ctx, address, conn)
}
