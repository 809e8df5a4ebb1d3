package syncer

import (
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/broker/internal/rpc"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/security/link"
)

const (
	// requestTimeout limits the wait for a response, or for the next part of a large response.
	requestTimeout = 10 * time.Second
	// maxConcurrent limits the concurrent requests of one pass, and thus its connections to one broker.
	maxConcurrent = 16
)

// client sends requests to the brokers of the source or of the destination, and reuses its connections. It is safe for concurrent use.
type client struct {
	dial func(context.Context, kafka.Endpoint) (*link.Conn, error)
	// groupLimit limits the result of listGroups.
	groupLimit int

	mu sync.Mutex
	// used holds the idle connections that this pass has used, and spare holds the previous pass's connections.
	used, spare map[kafka.Endpoint][]*link.Conn
	// failed holds the brokers that have failed in this pass, so that the pass waits for each of them only once.
	failed map[kafka.Endpoint]error
}

func newClient(dial func(context.Context, kafka.Endpoint) (*link.Conn, error), groupLimit int) *client {
	return &client{dial: dial, groupLimit: groupLimit, used: map[kafka.Endpoint][]*link.Conn{}, failed: map[kafka.Endpoint]error{}}
}

// do sends one request.
func (c *client) do(ctx context.Context, to kafka.Endpoint, req kmsg.Request) (kmsg.Response, error) {
	return c.doAny(ctx, []kafka.Endpoint{to}, req)
}

// sendTo returns do for one broker.
func (c *client) sendTo(to kafka.Endpoint) rpc.Do {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) { return c.do(ctx, to, req) }
}

// doAny sends a request to the first of the brokers that responds.
func (c *client) doAny(ctx context.Context, brokers []kafka.Endpoint, req kmsg.Request) (resp kmsg.Response, err error) {
	err = c.withAny(ctx, brokers, func(conn *link.Conn) error {
		resp, err = send(ctx, conn, req)
		return err
	})
	return resp, err
}

func send(ctx context.Context, conn *link.Conn, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := clock.WithIdleTimeout(ctx, requestTimeout)
	defer cancel()
	return conn.Do(ctx, req)
}

func (c *client) withAny(ctx context.Context, brokers []kafka.Endpoint, use func(*link.Conn) error) error {
	err := errors.New("no broker is available")
	for _, to := range brokers {
		if err = c.with(ctx, to, use); err == nil || errors.Is(err, link.ErrNoVersion) {
			break
		}
	}
	return err
}

// with calls use with a connection. use must return only errors of that connection. If the broker has closed an idle connection, use is called again.
func (c *client) with(ctx context.Context, to kafka.Endpoint, use func(*link.Conn) error) error {
	for {
		conn, err := c.take(to)
		reused := conn != nil
		if !reused && err == nil {
			conn, err = c.dial(ctx, to)
		}
		if err == nil {
			if err = use(conn); err == nil || errors.Is(err, link.ErrNoVersion) {
				c.mu.Lock()
				c.used[to] = append(c.used[to], conn)
				c.mu.Unlock()
				return err
			}
			conn.Close()
		}
		if ctx.Err() != nil {
			return err
		}
		if !reused || errors.Is(err, context.DeadlineExceeded) {
			c.mu.Lock()
			c.failed[to] = err
			c.mu.Unlock()
			return err
		}
	}
}

// take returns an idle connection, or nil if there is none.
func (c *client) take(to kafka.Endpoint) (*link.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.failed[to]; err != nil {
		return nil, err
	}
	for _, idle := range []map[kafka.Endpoint][]*link.Conn{c.used, c.spare} {
		if conns := idle[to]; len(conns) > 0 {
			idle[to] = conns[:len(conns)-1]
			return conns[len(conns)-1], nil
		}
	}
	return nil, nil
}

// endPass closes the connections that the pass did not need, and forgets its failures.
func (c *client) endPass() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conns := range c.spare {
		for _, conn := range conns {
			conn.Close()
		}
	}
	c.spare, c.used = c.used, map[kafka.Endpoint][]*link.Conn{}
	clear(c.failed)
}

// close closes all connections. The client remains usable.
func (c *client) close() {
	c.endPass()
	c.endPass()
}

// forEach calls f for all items, at most maxConcurrent at a time. It waits for all calls, and returns the first error.
func forEach[T any](items iter.Seq[T], f func(T) error) error {
	var group errgroup.Group
	group.SetLimit(maxConcurrent)
	for item := range items {
		group.Go(func() error { return f(item) })
	}
	return group.Wait()
}

// retry calls attempt until it returns true, with pauses that add up to at most budget.
func retry(ctx context.Context, budget time.Duration, attempt func() (done bool)) {
	pauses := backoff.Schedule{Initial: 10 * time.Millisecond, Max: 250 * time.Millisecond}
	for failures := 1; !attempt(); failures++ {
		pause := pauses.Jittered(failures, rand.Float64())
		if budget -= pause; budget < 0 || !clock.Sleep(ctx, pause) {
			return
		}
	}
}
