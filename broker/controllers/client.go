package controllers

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/metadata/core"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/security/link"
)

// Leader identifies the active controller, as reported by a controller.
type Leader = core.Leader

// Finder locates the active controller.
type Finder interface {
	// Leader waits until the active controller is known. It returns ctx's error if ctx is done first.
	Leader(ctx context.Context) (Leader, error)
	// Stale reports that the given controller is unreachable or no longer active.
	Stale(Leader)
}

// retryBackoff delays the retry of a failed request. It starts at retry.backoff.ms of Apache Kafka's NodeToControllerChannelManager.
var retryBackoff = backoff.Schedule{Initial: 20 * time.Millisecond, Max: 500 * time.Millisecond}

// Client sends requests to the active controller over a bounded number of connections. A controller handles one request per connection at a time, so
// the number of connections limits the number of in-flight requests. Client is safe for concurrent use.
type Client struct {
	finder  Finder
	options link.Options
	limit   time.Duration // timeout of one attempt
	// silence returns the time since a controller last responded to this broker. Only NewForwarding sets it. If it is nil, a request waits for an active
	// controller until its context is done.
	silence func() time.Duration
	own     LocalController // set by NewForwarding; nil if this process has no controller

	// slots is a semaphore that limits the number of connections in use.
	slots chan struct{}

	mu     sync.Mutex
	idle   []*link.Conn // bounded by the capacity of slots
	closed bool
	// unanswered counts abandoned requests by API name.
	unanswered map[string]int64
}

// NewClient returns a client that uses at most the given number of connections. attempt is the time to wait for one controller's response
// (controller.socket.timeout.ms). The controller delays some responses until the change is visible on every broker, so attempt must exceed that
// delay.
func NewClient(finder Finder, options link.Options, connections int, attempt time.Duration) *Client {
	return &Client{finder: finder, options: options, limit: attempt, slots: make(chan struct{}, connections), unanswered: map[string]int64{}}
}

// Close closes the idle connections. A connection that is in use is closed when its request completes.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, i := range c.idle {
		i.Close()
	}
	c.idle = nil
}

// Do sends req to the active controller and returns the response. It retries until an active controller responds or ctx is done. If the connection
// breaks or another controller takes over, the request is resent and may be executed twice, as in Apache Kafka. The response can carry any error code
// except NOT_CONTROLLER.
func (c *Client) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return c.do(ctx, req, req, nil)
}

// DoWithPreSend is like Do, but sends the request only after note has returned nil. It calls note after opening a new connection on which a controller has
// just responded. If no controller responds, note is not called and nothing is sent.
func (c *Client) DoWithPreSend(ctx context.Context, req kmsg.Request, note func() error) (kmsg.Response, error) {
	return c.do(ctx, req, req, note)
}

// do implements Do. If req is an envelope, inner is the wrapped request, under whose name a failure is counted.
func (c *Client) do(ctx context.Context, req, inner kmsg.Request, note func() error) (kmsg.Response, error) {
	resp, err := c.try(ctx, req, note)
	if err != nil {
		c.mu.Lock()
		c.unanswered[kmsg.NameForKey(inner.Key())]++ // bounded by the number of APIs
		c.mu.Unlock()
	}
	return resp, err
}

func (c *Client) try(ctx context.Context, req kmsg.Request, note func() error) (kmsg.Response, error) {
	select {
	case c.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("send %s to the active controller: %w", protocol.Key(req.Key()), ctx.Err())
	}
	defer func() { <-c.slots }()
	started := time.Now()
	var last error
	for attempt := 1; ; attempt++ {
		leader, err := c.leader(ctx)
		if err != nil {
			return nil, fmt.Errorf("send %s to the active controller: %w", protocol.Key(req.Key()), errors.Join(err, last))
		}
		resp, err := c.attempt(ctx, leader, req, note)
		if err == nil || errors.Is(err, link.ErrNoVersion) {
			return resp, err
		}
		last = err
		c.finder.Stale(leader)
		// Controllers that have lost their majority may keep reporting a leader that is down.
		if c.silence != nil && c.silence() > forwardTimeout && time.Since(started) > minForwardTimeout {
			return nil, &noController{c.options.ClientID, c.silence()}
		}
		if !clock.Sleep(ctx, retryBackoff.Jittered(attempt, rand.Float64())) {
			return nil, fmt.Errorf("send %s to the active controller: %w", protocol.Key(req.Key()), errors.Join(ctx.Err(), last))
		}
	}
}

// leader waits for an active controller.
func (c *Client) leader(ctx context.Context) (Leader, error) {
	if c.silence == nil {
		return c.finder.Leader(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, max(minForwardTimeout, forwardTimeout-c.silence()))
	defer cancel()
	l, err := c.finder.Leader(ctx)
	if err != nil {
		err = &noController{c.options.ClientID, c.silence()}
	}
	return l, err
}

// CountUnanswered adds the number of abandoned requests to counts, keyed by API name.
func (c *Client) CountUnanswered(counts map[string]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, n := range c.unanswered {
		counts[name] += n
	}
}

// errNotController represents a NOT_CONTROLLER response.
var errNotController = errors.New("not the active controller")

func (c *Client) attempt(ctx context.Context, leader Leader, req kmsg.Request, note func() error) (kmsg.Response, error) {
	ctx, cancel := clock.WithIdleTimeout(ctx, c.limit)
	defer cancel()
	ctx, stop := untilSuperseded(ctx, c.finder, leader)
	defer stop()
	conn, err := c.connect(ctx, leader.Address, note)
	if err != nil {
		return nil, err
	}
	resp, err := conn.Do(ctx, req)
	if err != nil {
		conn.Close()
		return nil, err
	}
	c.release(conn)
	if topError(resp) == errcode.NotController {
		return nil, fmt.Errorf("send %s to controller %s: %w", protocol.Key(req.Key()), leader.Address, errNotController)
	}
	return resp, nil
}

// connect returns a connection for a request. If note is not nil, connect opens a new connection and then calls note.
func (c *Client) connect(ctx context.Context, address kafka.Endpoint, note func() error) (*link.Conn, error) {
	if note == nil {
		return c.acquire(ctx, address)
	}
	conn, err := link.Open(ctx, address, c.options)
	if err != nil {
		return nil, err
	}
	if err := note(); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// acquire returns an idle connection to address or opens a new one. It closes any idle connections to other addresses that it encounters.
func (c *Client) acquire(ctx context.Context, address kafka.Endpoint) (*link.Conn, error) {
	c.mu.Lock()
	var found *link.Conn
	for found == nil && len(c.idle) > 0 {
		last := c.idle[len(c.idle)-1]
		c.idle = c.idle[:len(c.idle)-1]
		if last.To() == address {
			found = last
		} else {
			last.Close()
		}
	}
	c.mu.Unlock()
	if found != nil {
		return found, nil
	}
	return link.Open(ctx, address, c.options)
}

func (c *Client) release(used *link.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		used.Close()
		return
	}
	c.idle = append(c.idle, used)
}

// topError returns the top-level error code of resp, or None if the response has no such field.
func topError(resp kmsg.Response) errcode.Code {
	field := reflect.ValueOf(resp).Elem().FieldByName("ErrorCode")
	if !field.IsValid() || field.Kind() != reflect.Int16 {
		return errcode.None
	}
	return errcode.Code(field.Int())
}
