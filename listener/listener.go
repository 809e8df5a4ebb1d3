// Package listener accepts connections from Kafka clients and other nodes. It limits frame sizes, charges frames to a memory budget, passes decoded
// requests to the bound handlers in connection order, and writes the responses in the same order. Both controllers and brokers use it. It sits
// between the sockets and package protocol, and handles ApiVersions itself based on the bound handlers.
//
// One goroutine reads, validates, decodes and handles a request and writes the response. If a request blocks, a second goroutine reads one frame
// ahead, which also detects a peer that disconnects in the meantime (see dispatch.go). All goroutines exit before Listener.Close returns.
package listener

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/internal/backoff"
	"kvorum/listener/quota"
	"kvorum/protocol"
)

// Config configures one listener and its limits. Zero durations and counts select the defaults below.
type Config struct {
	Name string // Kafka's listener name, for example CONTROLLER
	Addr string // host:port to bind; port 0 selects a free port

	Handlers *protocol.Handlers[Handler]
	// Intercept wraps every handler. Tests inject failures with it. It may be nil.
	Intercept Interceptor
	// Features is called for every ApiVersions request. If it is nil, no features are advertised.
	Features func() protocol.Features
	// Authenticate returns the Authenticator for a new connection. If it is nil, the listener does not use SASL, and the principal comes from TLS or is
	// User:ANONYMOUS.
	Authenticate func() Authenticator
	// PasswordGrace is how long a session continues after its password was replaced.
	PasswordGrace time.Duration
	// IsNode reports whether a connection comes from another node of the cluster. It must not block or call the listener. If it is nil, none does.
	IsNode func(Peer) bool
	// NodeUser is set if clients share the listener with the nodes, because any super user can then claim to be a node. It returns the SASL user of the
	// nodes. An operator can end the sessions of every other user.
	NodeUser func() string
	// TLS is nil if the listener does not use TLS.
	TLS TLS
	// Listen binds the address. If it is nil, TCP is used.
	Listen func(ctx context.Context, network, address string) (net.Listener, error)

	Budget *Budget // shared by the process; required

	// MaxConnections limits the memory held by idle connections, about 16 KiB each. At the limit, a new connection waits until another one closes.
	MaxConnections int
	// Slots limits the total connections of several listeners, and the connections per IP address. Nil means no limit.
	Slots *Slots
	// Privileged marks the inter-broker listener if clients use other listeners. Its connections never wait for Slots. Connections on other listeners
	// are closed instead.
	Privileged bool
	// MaxConnectionRate is the listener-level max.connection.creation.rate, in connections per second. Above this rate, accepting is delayed. 0 means no
	// limit.
	MaxConnectionRate float64
	// Quotas holds the client quotas of the node, which all its listeners share. Nil means no quotas.
	Quotas *Quotas
	// IdleTimeout is connections.max.idle.ms. A connection with a waiting request is not idle.
	IdleTimeout time.Duration
	// FrameTimeout is the time allowed for a frame after its first byte has arrived, plus one second per MiB. It limits how long a peer can hold budget
	// for bytes that it does not send. While less than half of the budget is in use, each MiB is allowed the full FrameTimeout.
	FrameTimeout time.Duration
	// WriteTimeout is how long writing a response may make no progress.
	WriteTimeout time.Duration
	// AuthTimeout limits the total time for authentication, including all waits.
	AuthTimeout time.Duration
	// RequestTimeout is the deadline of a request's context, so that no handler holds budget forever.
	RequestTimeout time.Duration

	// MaxRequestBytes is the maximum request size for an authenticated client. MaxLoginBytes is the maximum before authentication.
	MaxRequestBytes int64 // 0 means protocol.DefaultMaxFrame
	MaxLoginBytes   int64 // 0 means protocol.MaxFrameBeforeAuth
	// SlowRequest is the latency at which a request is logged as slow. 0 disables the slow request log.
	SlowRequest time.Duration
	// Audit records requests that change the cluster and requests that are denied. Nil disables auditing.
	Audit *Audit

	Events Events
	Log    *slog.Logger // nil means slog.Default
}

// These are the default limits and timeouts.
const (
	// DefaultMaxConnections keeps the memory of idle connections below 160 MiB.
	DefaultMaxConnections = 10_000
	// minConnections admits a few clients even if the file descriptor limit is very low.
	minConnections = 32
	// DefaultIdleTimeout is Kafka's default for connections.max.idle.ms.
	DefaultIdleTimeout = 10 * time.Minute
	// DefaultFrameTimeout and DefaultWriteTimeout equal a Kafka client's default request.timeout.ms, after which the client gives up anyway.
	DefaultFrameTimeout = 30 * time.Second
	DefaultWriteTimeout = 30 * time.Second
	// DefaultAuthTimeout allows for three round trips and a slow password hash.
	DefaultAuthTimeout = 10 * time.Second
	// DefaultRequestTimeout is longer than the timeouts that requests specify (the max.poll and rebalance timeouts default to 5 minutes).
	DefaultRequestTimeout = 10 * time.Minute
)

// ConnectionLimit returns the connection limit for each of a role's listeners, regardless of max.connections. It bounds the memory and file
// descriptors that idle connections hold. descriptors is the file descriptor limit of the process, or 0 if unknown. The listeners of a role share one
// eighth of that limit, because clients control the number of connections, and the node would stop if they left it unable to open files.
func ConnectionLimit(descriptors uint64, listeners int) int {
	if descriptors == 0 {
		return DefaultMaxConnections
	}
	share := descriptors / 8 / uint64(max(1, listeners))
	return int(min(max(share, minConnections), DefaultMaxConnections))
}

func (c *Config) withDefaults() {
	orInt := func(v *int, d int) {
		if *v == 0 {
			*v = d
		}
	}
	orTime := func(v *time.Duration, d time.Duration) {
		if *v == 0 {
			*v = d
		}
	}
	orInt(&c.MaxConnections, DefaultMaxConnections)
	if c.MaxRequestBytes == 0 {
		c.MaxRequestBytes = protocol.DefaultMaxFrame
	}
	if c.MaxLoginBytes == 0 {
		c.MaxLoginBytes = protocol.MaxFrameBeforeAuth
	}
	orTime(&c.IdleTimeout, DefaultIdleTimeout)
	orTime(&c.FrameTimeout, DefaultFrameTimeout)
	orTime(&c.WriteTimeout, DefaultWriteTimeout)
	orTime(&c.AuthTimeout, DefaultAuthTimeout)
	orTime(&c.RequestTimeout, DefaultRequestTimeout)
	if c.Listen == nil {
		c.Listen = new(net.ListenConfig).Listen
	}
	if c.Slots == nil {
		c.Slots = NewSlots()
	}
	if c.IsNode == nil {
		c.IsNode = func(Peer) bool { return false }
	}
	if c.Features == nil {
		c.Features = func() protocol.Features { return protocol.Features{Epoch: -1} }
	}
	if c.Log == nil {
		c.Log = slog.Default()
	}
	c.Log = c.Log.With("component", "listener", "listener", c.Name)
}

func (c *Config) validate() error {
	switch {
	case c.Name == "":
		return errors.New("listener has no name")
	case c.Handlers == nil:
		return fmt.Errorf("listener %s has no handlers", c.Name)
	case c.Budget == nil:
		return fmt.Errorf("listener %s has no budget", c.Name)
	case c.MaxConnections < 1:
		return fmt.Errorf("listener %s: connection limit is %d, must be at least 1", c.Name, c.MaxConnections)
	case min(c.IdleTimeout, c.FrameTimeout, c.WriteTimeout, c.AuthTimeout, c.RequestTimeout) < 0:
		return fmt.Errorf("listener %s has a negative timeout", c.Name)
	}
	return nil
}

// Listener is a bound listener. Serve starts it and Close stops it.
type Listener struct {
	cfg  Config
	sock net.Listener

	draining chan struct{}  // closed when the listener stops accepting requests
	running  sync.WaitGroup // the accept loop, the review of sessions and every connection
	logDedup logDedup       // for closed connection lines

	mu              sync.Mutex
	state           state
	cancel          context.CancelFunc // cancels every request; set by Serve
	conns           map[*conn]struct{}
	unauthenticated int // number of conns that have not authenticated
	held            int // connections over the rate quota that are waiting to be closed
	limits          Limits
}

// Limits holds the Config fields that can change while the listener is serving. They are subject to the same bounds as in Config. Lowering a limit
// does not close open connections.
type Limits struct {
	MaxConnections    int
	MaxConnectionRate float64
}

// SetLimits changes the limits. They apply from the next connection on.
func (l *Listener) SetLimits(limits Limits) {
	l.mu.Lock()
	l.limits = limits
	l.mu.Unlock()
	l.cfg.Slots.notify()
}

type state uint8

const (
	bound state = iota
	serving
	closed
)

var lastConn atomic.Uint64

// New binds the address but accepts no connections until Serve is called. As in Apache Kafka, a node binds its ports before it is ready.
func New(ctx context.Context, cfg Config) (*Listener, error) {
	cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	sock, err := cfg.Listen(ctx, "tcp", cfg.Addr)
	if err != nil {
		return nil, fmt.Errorf("bind listener %s to %s: %w", cfg.Name, cfg.Addr, err)
	}
	l := &Listener{
		cfg: cfg, sock: sock, draining: make(chan struct{}), cancel: func() {},
		conns: make(map[*conn]struct{}), limits: Limits{cfg.MaxConnections, cfg.MaxConnectionRate},
	}
	return l, nil
}

// Addr returns the bound address.
func (l *Listener) Addr() net.Addr { return l.sock.Addr() }

// Serve starts accepting connections and returns immediately. It must be called at most once. ctx is the parent of every request's context. Canceling
// it does not stop the listener; Close does.
func (l *Listener) Serve(ctx context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state == closed {
		return
	}
	if l.state != bound {
		panic(fmt.Sprintf("listener %s: Serve was called twice", l.cfg.Name))
	}
	l.state = serving
	ctx, l.cancel = context.WithCancel(ctx)
	l.running.Add(1)
	go l.accept(ctx)
	if l.cfg.Authenticate != nil {
		l.running.Go(l.reviewPeriodically)
	}
}

// Close stops accepting connections, waits for in-flight requests to finish and their responses to be written, and closes every connection. If ctx is
// done first, Close drops the remaining requests and returns the context's error. No goroutine of the listener is running when Close returns.
func (l *Listener) Close(ctx context.Context) error {
	l.mu.Lock()
	if l.state == closed {
		l.mu.Unlock()
		l.running.Wait()
		return nil
	}
	l.state = closed
	close(l.draining)
	err := l.sock.Close()
	for c := range l.conns {
		c.stopReading()
	}
	l.mu.Unlock()
	// The connections now finish on their own, or are dropped when ctx is done.
	stop := context.AfterFunc(ctx, l.drop)
	l.running.Wait()
	stop()
	l.drop()
	if ctxErr := ctx.Err(); ctxErr != nil {
		return fmt.Errorf("close listener %s: requests were dropped: %w", l.cfg.Name, ctxErr)
	}
	if err != nil {
		return fmt.Errorf("close listener %s: %w", l.cfg.Name, err)
	}
	return nil
}

// drop immediately cancels every request and closes every connection.
func (l *Listener) drop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cancel()
	for c := range l.conns {
		c.end(Closed)
	}
}

var acceptBackoff = backoff.Schedule{Initial: 5 * time.Millisecond, Max: time.Second}

// accept accepts connections until the socket is closed. At the connection limit it holds one accepted connection, and the others wait in the
// kernel's backlog. If the process runs out of file descriptors, accept backs off and retries.
func (l *Listener) accept(ctx context.Context) {
	defer l.running.Done()
	failures := 0
	rate := quota.Meter{Window: quota.DefaultWindow}
	for {
		sock, err := l.sock.Accept()
		if err == nil {
			failures = 0
			now := time.Now()
			pause := l.cfg.Slots.pause(l.cfg.Privileged, now)
			if rate.Bound = l.rateBound(); rate.Bound > 0 {
				pause = max(pause, rate.Record(1, now))
			}
			l.pause(pause)
			if !l.awaitSlot() {
				_ = sock.Close() // the connection was never served
				return
			}
			if !l.open(ctx, sock) {
				l.uncount(&rate)
			}
			continue
		}
		if errors.Is(err, net.ErrClosed) {
			return
		}
		failures++
		wait := acceptBackoff.Delay(failures)
		l.cfg.Log.Info("accept failed", "error", err, "retry_in", wait)
		if !l.pause(wait) {
			return
		}
	}
}

// uncount removes a connection from the connection rates in which accept recorded it.
func (l *Listener) uncount(own *quota.Meter) {
	now := time.Now()
	l.cfg.Slots.uncount(l.cfg.Privileged, now)
	if own.Bound > 0 {
		own.Record(-1, now)
	}
}

func (l *Listener) rateBound() float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.limits.MaxConnectionRate
}

// pause sleeps for wait. It returns false if the listener starts draining first.
func (l *Listener) pause(wait time.Duration) bool {
	if wait <= 0 {
		return true
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-l.draining:
		return false
	}
}

// open admits or rejects a connection for which a slot has been reserved. If the client's IP address exceeds its connection rate quota, open closes
// the connection after the throttle time and returns false. Such a connection must not count toward any connection rate, or its address would delay
// other clients (ConnectionQuotas.recordIpConnectionMaybeThrottle).
func (l *Listener) open(ctx context.Context, sock net.Conn) (counts bool) {
	c, ctx := newConn(ctx, l, sock)
	if wait := l.cfg.Quotas.connect(c.addr.Addr(), time.Now()); wait > 0 {
		l.cfg.Slots.unreserve()
		l.hold(c, wait)
		return false
	}
	if why, ok := l.admit(c); !ok {
		l.refuse(c, why)
		return true
	}
	go func() {
		defer l.running.Done()
		c.serve(ctx)
		l.forget(c)
	}()
	return true
}

// hold closes a connection that exceeds the rate quota after a delay, which slows down its IP address. As in Apache Kafka (ConnectionQuotas.inc), the
// connection occupies no slot during the delay, so the address cannot lock out other clients. To conserve file descriptors, at most MaxConnections
// are held, and the rest are closed immediately.
func (l *Listener) hold(c *conn, wait time.Duration) {
	l.mu.Lock()
	held := l.state != closed && l.held < l.limits.MaxConnections
	if held {
		l.held++
		l.running.Add(1)
	}
	l.mu.Unlock()
	if !held {
		l.refuse(c, TooFast)
		return
	}
	go func() {
		defer l.running.Done()
		l.pause(wait)
		l.refuse(c, TooFast)
		l.mu.Lock()
		l.held--
		l.mu.Unlock()
	}()
}

func (l *Listener) refuse(c *conn, why Reason) {
	c.cancel()
	_ = c.sock.Close() // the connection was never served
	if l.cfg.Events.Refused != nil {
		l.cfg.Events.Refused(c.addr, why)
	}
	l.report(c, why, nil, "connection refused", "client", c.addr, "reason", why.String())
}

func (l *Listener) admit(c *conn) (Reason, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state == closed {
		l.cfg.Slots.unreserve()
		return Closed, false
	}
	if !l.cfg.Slots.enter(c) {
		return TooManyFromIP, false
	}
	l.conns[c] = struct{}{}
	l.trackUnauthenticated(c)
	l.running.Add(1)
	return 0, true
}

func (l *Listener) forget(c *conn) {
	if c.principal.Load() == nil {
		l.untrackUnauthenticated(c)
	}
	l.mu.Lock()
	delete(l.conns, c)
	l.mu.Unlock()
	l.cfg.Slots.leave(c)
}
