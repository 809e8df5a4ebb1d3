package listener

import (
	"context"
	"fmt"
	"net/netip"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"kvorum/protocol"
)

// Budget limits the memory, in bytes, held by all requests of a process. All listeners share one Budget. It is split into two equal pools. A request
// first acquires the size of its frame, before the body is read, and then the memory that decoding may allocate (protocol.Checked.Cost), before it is
// decoded. Waiting cannot deadlock, because every request acquires in this order and a request that holds both waits for neither again. Both are
// released when the response has been written. A handler that no longer needs the frame can release it earlier, so that a Produce request that waits
// for an unavailable replica does not block other requests.
//
// One eighth of each pool is reserved for small requests, so that heartbeats and metadata fetches proceed while large frames wait for each other. A
// frame that is larger than its pool waits until it is the only large frame. Any request within Kafka's limits is therefore admitted, however small
// the budget is.
//
// Unauthenticated connections use a separate small pool, so they cannot starve authenticated clients. Most SASL frames are small enough not to need
// it.
type Budget struct {
	frames, decoded pool
	// documents limits the large JSON documents that are handled concurrently. It is acquired last, and is additional so that they delay no other request.
	documents pool
	preAuth   authPool
	idle      largeFrames
}

// These sizes are in bytes.
const (
	// DefaultBudget fits one frame at Kafka's limit of 100 MiB, and the decoded form of any request that a cluster with 100,000 partitions sends.
	DefaultBudget = 256 << 20
	// MinBudget is the smallest budget that can decode the requests that clients send routinely.
	MinBudget = 16 << 20
	// authPoolSize is the memory for unauthenticated connections. It fits more than a dozen SASL frames of the maximum size.
	authPoolSize = 16 * protocol.MaxFrameBeforeAuth
	// smallFrame is the largest frame that can use the reserved eighth of the pool.
	smallFrame = 64 << 10
	smallCost  = 256 << 10
	// pipelinedRequestCost is the charge for a request that waits while later requests on its connection proceed. It covers the goroutine and the
	// handler's state.
	pipelinedRequestCost = 16 << 10
	// unchargedAuthFrame is the largest frame that an unauthenticated connection can send without being charged. It fits a password, or a token without
	// many groups. A connection itself costs twice as much, and the number of connections is limited.
	unchargedAuthFrame = 8 << 10
)

// NewBudget returns a Budget of the given size. It panics if bytes is less than MinBudget.
func NewBudget(bytes int64) *Budget {
	if bytes < MinBudget {
		panic(fmt.Sprintf("listener: budget of %d bytes is below the minimum of %d", bytes, MinBudget))
	}
	return &Budget{
		frames: newPool(bytes/2, smallFrame), decoded: newPool(bytes/2, smallCost), preAuth: authPool{from: map[netip.Addr]int64{}},
		documents: newPool(bytes/2, smallCost),
		idle:      largeFrames{limit: bytes}, // the frames that fit their pool together, in buffers of up to twice their size
	}
}

// acquire blocks until memory is available for a frame of the given size from c.
func (b *Budget) acquire(ctx context.Context, c *conn, bytes int64) (lease, error) {
	switch {
	case c.principal.Load() != nil:
		return b.frames.acquire(ctx, bytes)
	case bytes <= unchargedAuthFrame:
		return lease{}, nil
	}
	return b.preAuth.acquire(ctx, c.addr.Addr(), bytes, func() { c.endLogged(TooMany, errSlowAuthFrame) })
}

// pool is one half of a Budget.
type pool struct {
	limit        int64 // largest request that counts as small
	max          int64 // capacity shared by large requests
	small, large *semaphore.Weighted
	used         atomic.Int64
}

func newPool(size, small int64) pool {
	large := size - size/8
	return pool{limit: small, max: large, small: semaphore.NewWeighted(size / 8), large: semaphore.NewWeighted(large)}
}

// lease is the memory that one request holds in a pool or in the authPool. The zero value holds nothing.
type lease struct {
	pool      *pool
	sem       *semaphore.Weighted
	n         int64
	authFrame *authFrame
}

// acquire blocks until n bytes are available, in FIFO order. If n exceeds max, it acquires max. A small request uses whichever semaphore has
// capacity, and queues only behind other small requests.
func (p *pool) acquire(ctx context.Context, n int64) (lease, error) {
	if l, ok := p.try(n); ok {
		return l, nil
	}
	sem := p.large
	if n = min(n, p.max); n <= p.limit {
		sem = p.small
	}
	if err := sem.Acquire(ctx, n); err != nil {
		return lease{}, err
	}
	return p.lease(sem, n), nil
}

// try is like acquire but does not block.
func (p *pool) try(n int64) (lease, bool) {
	n = min(n, p.max)
	if n <= p.limit && p.small.TryAcquire(n) {
		return p.lease(p.small, n), true
	}
	if p.large.TryAcquire(n) {
		return p.lease(p.large, n), true
	}
	return lease{}, false
}

// tryOptional acquires n bytes only if at most half of the pool is in use. It is for callers that can proceed without the memory.
func (p *pool) tryOptional(n int64) (lease, bool) {
	if p.underPressure() || !p.large.TryAcquire(n) {
		return lease{}, false
	}
	return p.lease(p.large, n), true
}

// underPressure reports whether more than half of the pool is in use.
func (p *pool) underPressure() bool { return p.used.Load() > p.max/2 }

func (p *pool) lease(sem *semaphore.Weighted, n int64) lease {
	p.used.Add(n)
	return lease{pool: p, sem: sem, n: n}
}

// markReceived records that the whole frame has arrived.
func (l *lease) markReceived() {
	if l.authFrame != nil {
		l.authFrame.markReceived()
	}
}

// release returns the bytes to their pool. It is idempotent.
func (l *lease) release() {
	if l.authFrame != nil {
		l.authFrame.release()
		l.authFrame = nil
	}
	if l.pool == nil {
		return
	}
	l.pool.used.Add(-l.n)
	l.sem.Release(l.n)
	l.pool = nil
}
