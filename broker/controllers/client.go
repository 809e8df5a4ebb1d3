package controllers

import (
	"context"
	stderrors "errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/metadata/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
	"kvorum/protocol/link"
)

// Leader is the active controller as somebody has told.
type Leader = core.Leader

// Finder says who the active controller is.
type Finder interface {
	// Leader waits until the active controller is known, or gives ctx's error.
	Leader(ctx context.Context) (Leader, error)
	// Stale says that this leader could not be reached or is none.
	Stale(Leader)
}

const (
	// retryPause is how long a request rests after a controller that did not take
	// it (NodeToControllerChannelManager's retry.backoff.ms).
	retryPause = 20 * time.Millisecond
	// maxRetryPause bounds the doubling of retryPause.
	maxRetryPause = 500 * time.Millisecond
)

// Client sends requests to the active controller, on up to a fixed number of
// connections. A controller answers one request of a connection at a time, so
// the number of connections is the number of requests that are under way. Safe
// for concurrent use.
type Client struct {
	finder  Finder
	options link.Options
	limit   time.Duration // of one attempt
	// silence is NewForwarding's; nil: a request waits for a controller as long as ctx.
	silence func() time.Duration
	own     Own // of NewForwarding, too; nil where there is none

	// slots holds a token for each connection that may be in use.
	slots chan struct{}

	mu     sync.Mutex
	idle   []*link.Conn // at most as many as slots
	closed bool
	// unanswered counts requests that were given up, by their name.
	unanswered map[string]int64
}

// NewClient returns a client of up to connections connections. attempt is how long
// one controller may say nothing to one request (controller.socket.timeout.ms). Visible
// changes wait for every broker there, so it must be more than that wait.
func NewClient(finder Finder, options link.Options, connections int, attempt time.Duration) *Client {
	return &Client{finder: finder, options: options, limit: attempt, slots: make(chan struct{}, connections), unanswered: map[string]int64{}}
}

// Close closes the connections that nobody uses, and each other one when its
// request ends.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, i := range c.idle {
		i.Close()
	}
	c.idle = nil
}

// Do sends req to the active controller and returns its answer. It tries until
// one controller that is active has answered, or ctx ends: a request whose
// connection broke, or whose controller has a successor, is sent again and may then be
// done twice, as with Apache's brokers. The answer may carry any error but NOT_CONTROLLER.
func (c *Client) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return c.do(ctx, req, req, nil)
}

// DoNoted is Do for a request that must not leave before note has returned nil. It
// goes over a connection of its own, that a controller has just answered on: where
// none does nothing has left.
func (c *Client) DoNoted(ctx context.Context, req kmsg.Request, note func() error) (kmsg.Response, error) {
	return c.do(ctx, req, req, note)
}

// do is Do for a request inside another one: of is what is asked for.
func (c *Client) do(ctx context.Context, req, of kmsg.Request, note func() error) (kmsg.Response, error) {
	resp, err := c.try(ctx, req, note)
	if err != nil {
		c.mu.Lock()
		c.unanswered[kmsg.NameForKey(of.Key())]++ // as many names as there are requests
		c.mu.Unlock()
	}
	return resp, err
}

func (c *Client) try(ctx context.Context, req kmsg.Request, note func() error) (kmsg.Response, error) {
	select {
	case c.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("%s to the controllers: %w", kmsg.NameForKey(req.Key()), ctx.Err())
	}
	defer func() { <-c.slots }()
	began, pause := time.Now(), retryPause
	var last error
	for {
		leader, err := c.leader(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s to the controllers: %w", kmsg.NameForKey(req.Key()), stderrors.Join(err, last))
		}
		resp, err := c.attempt(ctx, leader, req, note)
		if err == nil || stderrors.Is(err, link.ErrNoVersion) {
			return resp, err
		}
		last = err
		c.finder.Stale(leader)
		// Controllers without a majority may name one that is gone, again and again.
		if c.silence != nil && c.silence() > forwardPatience && time.Since(began) > minForwardPatience {
			return nil, &noController{c.options.ClientID, c.silence()}
		}
		if !clock.Rest(ctx, pause) {
			return nil, fmt.Errorf("%s to the controllers: %w", kmsg.NameForKey(req.Key()), stderrors.Join(ctx.Err(), last))
		}
		pause = min(2*pause, maxRetryPause)
	}
}

// leader waits for an active controller.
func (c *Client) leader(ctx context.Context) (Leader, error) {
	if c.silence == nil {
		return c.finder.Leader(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, max(minForwardPatience, forwardPatience-c.silence()))
	defer cancel()
	l, err := c.finder.Leader(ctx)
	if err != nil {
		err = &noController{c.options.ClientID, c.silence()}
	}
	return l, err
}

// CountUnanswered adds to counts how many requests were given up, by their name.
func (c *Client) CountUnanswered(counts map[string]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, n := range c.unanswered {
		counts[name] += n
	}
}

// errNotController is the answer of a controller that is not active.
var errNotController = stderrors.New("it is not the active controller")

func (c *Client) attempt(ctx context.Context, leader Leader, req kmsg.Request, note func() error) (kmsg.Response, error) {
	ctx, cancel := clock.WithPatience(ctx, c.limit)
	defer cancel()
	ctx, stop := untilSucceeded(ctx, c.finder, leader)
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
	c.give(conn)
	if topError(resp) == errors.NotController {
		return nil, fmt.Errorf("%s to controller %s: %w", kmsg.NameForKey(req.Key()), leader.Address, errNotController)
	}
	return resp, nil
}

// connect returns a connection for a request: a new one if something has to be noted
// before.
func (c *Client) connect(ctx context.Context, address kafka.Endpoint, note func() error) (*link.Conn, error) {
	if note == nil {
		return c.take(ctx, address)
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

// take returns an idle connection to the address or makes one; connections to
// other addresses are closed.
func (c *Client) take(ctx context.Context, address kafka.Endpoint) (*link.Conn, error) {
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

func (c *Client) give(used *link.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		used.Close()
		return
	}
	c.idle = append(c.idle, used)
}

// topError is the error code of a whole response, None where it has none.
func topError(resp kmsg.Response) errors.Code {
	field := reflect.ValueOf(resp).Elem().FieldByName("ErrorCode")
	if !field.IsValid() || field.Kind() != reflect.Int16 {
		return errors.None
	}
	return errors.Code(field.Int())
}
