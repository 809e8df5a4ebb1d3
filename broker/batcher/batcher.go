// Package batcher is a request batcher for small inter-broker requests. Items that are queued for the same broker are sent in one request. The
// transaction coordinator, its callers and the share group code use it.
//
//	Send(to, item) ─▶ the broker's queue ─▶ Options.SendBatch, one batch at a time ─▶ the item's result
//
// The batcher retries only one kind of failure: a request that fails on a reused idle connection is sent again on a new connection. Items must
// therefore be idempotent.
//
// A machine that has vanished or hangs returns no error, so callers use SendUnlessMoved to stop waiting when the metadata names another leader.
package batcher

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// Link is a connection to another broker (link.Conn). It is not safe for concurrent use.
type Link interface {
	Do(context.Context, kmsg.Request) (kmsg.Response, error)
	Close()
}

// Dial connects to a broker at its current address. The caller owns the connection.
type Dial func(ctx context.Context, to kafka.BrokerID) (Link, error)

// Options configures how items are batched and sent.
type Options[T any] struct {
	Dial Dial
	// SendBatch sends one request for a non-empty batch of items and records each item's result in the item. A returned error applies to every item.
	SendBatch func(ctx context.Context, conn Link, items []T) error
	// Key returns the key of an item. Items with the same key are never sent in the same request.
	Key func(T) any
	// MaxInFlight is the maximum number of in-flight requests per broker. Slow requests do not count toward the limit.
	MaxInFlight int
	// Timeout limits one request, including the time to connect.
	Timeout time.Duration
}

// maxItems limits the number of items in one request. A few thousand producers can end a transaction during one request to a busy broker, and an item
// is about 100 bytes.
const maxItems = 4096

// slowThreshold is the duration after which a request no longer counts toward the in-flight limit. Whatever delays one item, such as a stalled
// follower, must not block later items.
const slowThreshold = time.Second

// moveCheckInterval is how often a waiting caller checks its destination. Most requests complete before the first check.
const moveCheckInterval = 50 * time.Millisecond

// ErrMoved reports that an item was abandoned because its destination changed. As after a timeout, the previous destination may still process it.
var ErrMoved = errors.New("the leader changed before the broker responded")

// Batcher batches items of one type into requests. It is safe for concurrent use.
type Batcher[T any] struct {
	Options[T]
	ctx     context.Context // parent context of all requests
	cancel  context.CancelFunc
	senders sync.WaitGroup

	mu     sync.Mutex
	queues map[kafka.BrokerID]*brokerQueue[T]
	closed bool
}

// brokerQueue holds the queued items and idle connections of one broker.
type brokerQueue[T any] struct {
	waiting  []*queuedItem[T]
	inFlight int    // in-flight requests, not counting slow ones
	idle     []Link // idle connections, at most Options.MaxInFlight
}

type queuedItem[T any] struct {
	ctx  context.Context // done once the caller of Send no longer waits
	item T
	done chan error // buffered for one result
	// request is guarded by Batcher.mu. It is nil while the item is queued.
	request *request
}

// request is the state that the items of one in-flight batch share.
type request struct {
	wanted int // items that have not been abandoned
	cancel context.CancelFunc
}

// New returns an idle batcher. The caller must close it.
func New[T any](o Options[T]) *Batcher[T] {
	c := &Batcher[T]{Options: o, queues: map[kafka.BrokerID]*brokerQueue[T]{}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Send queues an item for a broker and waits for the result. After an error, the caller must not access the item, because it may still be in flight.
func (c *Batcher[T]) Send(ctx context.Context, to kafka.BrokerID, item T) error {
	return c.SendUnlessMoved(ctx, to, item, func() bool { return false })
}

// SendUnlessMoved is like Send, but returns ErrMoved soon after moved reports that the broker is no longer the item's destination.
func (c *Batcher[T]) SendUnlessMoved(ctx context.Context, to kafka.BrokerID, item T, moved func() bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	l := &queuedItem[T]{ctx: ctx, item: item, done: make(chan error, 1)}
	if !c.enqueue(to, l) {
		return context.Canceled
	}
	err := await(ctx, l.done, moved)
	if errors.Is(err, ErrMoved) {
		cancel() // No request may take the item after it has been abandoned.
		c.abandon(l)
	}
	return err
}

// Backoff waits before a retry. It returns ErrMoved early if moved reports a new destination, and the context's error if ctx is done.
func Backoff(ctx context.Context, d time.Duration, moved func() bool) error {
	elapsed := make(chan error, 1)
	timer := time.AfterFunc(d, func() { elapsed <- nil })
	defer timer.Stop()
	if moved() && ctx.Err() == nil {
		return ErrMoved
	}
	return await(ctx, elapsed, moved)
}

// await returns the result from done, ErrMoved or the context's error, whichever comes first.
func await(ctx context.Context, done <-chan error, moved func() bool) error {
	check := time.NewTicker(moveCheckInterval)
	defer check.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-check.C:
			if len(done) == 0 && moved() {
				return ErrMoved
			}
		}
	}
}

// abandon withdraws an item. A request whose items are all abandoned is canceled, which frees its in-flight slot and closes its connection.
func (c *Batcher[T]) abandon(l *queuedItem[T]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := l.request; r != nil {
		if r.wanted--; r.wanted == 0 {
			r.cancel()
		}
	}
}

// enqueue adds an item to the broker's queue. It returns false if the batcher is closed.
func (c *Batcher[T]) enqueue(to kafka.BrokerID, l *queuedItem[T]) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	p := c.queues[to]
	if p == nil {
		p = new(brokerQueue[T])
		c.queues[to] = p
	}
	p.waiting = append(p.waiting, l)
	c.startSender(to, p)
	return true
}

// startSender starts a sender goroutine unless the in-flight limit is reached. c.mu must be held.
func (c *Batcher[T]) startSender(to kafka.BrokerID, p *brokerQueue[T]) {
	if p.inFlight < c.MaxInFlight {
		p.inFlight++
		c.senders.Go(func() {
			runtime.Gosched() // let other goroutines add their items to the batch first
			c.sendLoop(to, p)
		})
	}
}

// sendLoop sends batches until the queue is empty or a request is slow. In the second case, another sender has taken its slot.
func (c *Batcher[T]) sendLoop(to kafka.BrokerID, p *brokerQueue[T]) {
	for counted := true; counted; {
		ctx, cancel := context.WithTimeout(c.ctx, c.Timeout)
		batch, conn := c.nextBatch(p, &request{cancel: cancel})
		if len(batch) == 0 {
			cancel()
			return
		}
		slowTimer := time.AfterFunc(slowThreshold, func() { c.releaseSlot(to, p) })
		conn, err := c.sendBatch(ctx, to, conn, batch)
		cancel()
		counted = slowTimer.Stop()
		if conn != nil {
			c.putIdle(p, conn)
		}
		for _, l := range batch {
			l.done <- cmp.Or(l.ctx.Err(), err) // A canceled item may not have been sent.
		}
	}
}

// discard closes a failed connection and the broker's idle connections. They are probably dead too, and each one would stall another request.
func (c *Batcher[T]) discard(to kafka.BrokerID, failed Link) {
	c.mu.Lock()
	p := c.queues[to]
	idle := p.idle
	p.idle = nil
	c.mu.Unlock()
	for _, conn := range append(idle, failed) {
		conn.Close()
	}
}

// releaseSlot frees the in-flight slot of a slow request and starts another sender if items are queued.
func (c *Batcher[T]) releaseSlot(to kafka.BrokerID, p *brokerQueue[T]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.inFlight--
	if len(p.waiting) > 0 && !c.closed {
		c.startSender(to, p)
	}
}

// putIdle keeps a connection for the next request, or closes it if the idle pool is full.
func (c *Batcher[T]) putIdle(p *brokerQueue[T], conn Link) {
	c.mu.Lock()
	full := len(p.idle) >= c.MaxInFlight
	if !full {
		p.idle = append(p.idle, conn)
	}
	c.mu.Unlock()
	if full {
		conn.Close()
	}
}

// nextBatch dequeues the items for one request and takes an idle connection if one exists. If there are no items, it frees the sender's in-flight
// slot.
func (c *Batcher[T]) nextBatch(p *brokerQueue[T], r *request) (batch []*queuedItem[T], conn Link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken, left := map[any]bool{}, p.waiting[:0]
	for _, l := range p.waiting {
		key := c.Key(l.item)
		switch {
		case l.ctx.Err() != nil: // the caller is no longer waiting
		case taken[key], len(batch) == maxItems:
			left = append(left, l)
		default:
			taken[key], l.request = true, r
			r.wanted++
			batch = append(batch, l)
		}
	}
	clear(p.waiting[len(left):])
	p.waiting = left
	if len(batch) == 0 {
		p.inFlight--
		return nil, nil
	}
	if n := len(p.idle); n > 0 {
		conn, p.idle = p.idle[n-1], p.idle[:n-1]
	}
	return batch, conn
}

// sendBatch sends one request. It returns a connection that can be reused, or nil.
func (c *Batcher[T]) sendBatch(ctx context.Context, to kafka.BrokerID, conn Link, batch []*queuedItem[T]) (Link, error) {
	if conn != nil {
		if c.sendWanted(ctx, conn, batch) == nil {
			return conn, nil
		}
		c.discard(to, conn) // the broker may have closed the idle connection
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	conn, err := c.Dial(ctx, to)
	if err != nil {
		return nil, err
	}
	if err := c.sendWanted(ctx, conn, batch); err != nil {
		c.discard(to, conn)
		return nil, err
	}
	return conn, nil
}

// sendWanted sends the items that have not been canceled while the connection was opened. A late transaction marker could end the next transaction.
func (c *Batcher[T]) sendWanted(ctx context.Context, conn Link, batch []*queuedItem[T]) error {
	items := make([]T, 0, len(batch))
	for _, l := range batch {
		if l.ctx.Err() == nil {
			items = append(items, l.item)
		}
	}
	if len(items) == 0 {
		return nil
	}
	return c.SendBatch(ctx, conn, items)
}

// Close cancels all in-flight requests and waits for them to finish.
func (c *Batcher[T]) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.cancel()
	c.senders.Wait()
	for _, p := range c.queues {
		for _, conn := range p.idle {
			conn.Close()
		}
		p.idle = nil
	}
}
