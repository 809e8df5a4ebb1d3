package listener

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
)

// pool is the memory for one stage of handling requests, either of all principals or of one.
type pool struct {
	limit        int64 // largest request that counts as small
	size, max    int64 // what one principal can hold in total, and in large requests
	small, large semaphores
	used         *atomic.Int64 // of all principals
}

// newPool returns the pool of all principals. It has one eighth more than size, so that one principal cannot exhaust it.
func newPool(size, small int64) pool {
	withReserve := func(n int64) semaphores { return semaphores{semaphore.NewWeighted(n + n/8)} }
	large := size - size/8
	return pool{limit: small, size: size, max: large, small: withReserve(size - large), large: withReserve(large), used: new(atomic.Int64)}
}

// share returns a pool for one principal, which draws on p. Requests beyond the share wait in its own queue, where they delay no other principal.
func (p *pool) share() pool {
	own := *p
	own.small = append(semaphores{semaphore.NewWeighted(p.size - p.max)}, p.small...)
	own.large = append(semaphores{semaphore.NewWeighted(p.max)}, p.large...)
	return own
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
	if err := sem.acquire(ctx, n); err != nil {
		return lease{}, err
	}
	return p.lease(sem, n), nil
}

// try is like acquire but does not block.
func (p *pool) try(n int64) (lease, bool) {
	n = min(n, p.max)
	if n <= p.limit && p.small.try(n) {
		return p.lease(p.small, n), true
	}
	if p.large.try(n) {
		return p.lease(p.large, n), true
	}
	return lease{}, false
}

// tryOptional acquires n bytes only if at most half of the pool is in use. It is for callers that can proceed without the memory.
func (p *pool) tryOptional(n int64) (lease, bool) {
	if p.underPressure() || !p.large.try(n) {
		return lease{}, false
	}
	return p.lease(p.large, n), true
}

// underPressure reports whether more than half of the pool is in use.
func (p *pool) underPressure() bool { return p.used.Load() > p.max/2 }

func (p *pool) lease(sem semaphores, n int64) lease {
	p.used.Add(n)
	return lease{pool: p, sem: sem, n: n}
}

// lease is the memory that one request holds in a pool or in the authPool. The zero value holds nothing.
type lease struct {
	pool      *pool
	sem       semaphores
	n         int64
	authFrame *authFrame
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
	l.sem.release(l.n)
	l.pool = nil
}

// semaphores are acquired in order, and either all or none of them.
type semaphores []*semaphore.Weighted

func (s semaphores) acquire(ctx context.Context, n int64) error {
	for i, sem := range s {
		if err := sem.Acquire(ctx, n); err != nil {
			s[:i].release(n)
			return err
		}
	}
	return nil
}

func (s semaphores) try(n int64) bool {
	for i, sem := range s {
		if !sem.TryAcquire(n) {
			s[:i].release(n)
			return false
		}
	}
	return true
}

// release uses the reverse order, so that the next request of the same principal does not queue for memory that is about to be released.
func (s semaphores) release(n int64) {
	for i := len(s) - 1; i >= 0; i-- {
		s[i].Release(n)
	}
}
