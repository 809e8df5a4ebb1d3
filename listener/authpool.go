package listener

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// authPool limits the memory used by large SASL frames from unauthenticated connections, such as tokens with many groups. The memory is shared fairly
// among IP addresses. If other frames are waiting, a connection that is still sending after authGracePeriod is evicted. Neither many connections nor
// slow connections can therefore monopolize the pool.
type authPool struct {
	mu                    sync.Mutex
	waiting               []*authFrame // in arrival order
	evictable             []*authFrame // frames past the grace period, oldest first
	wanted, evictingBytes int64        // bytes requested by waiting frames, and bytes held by frames being evicted
	used                  int64
	from                  map[netip.Addr]int64 // bytes in use per IP address
}

// authFrame is one frame's reservation in the authPool.
type authFrame struct {
	authPool *authPool
	bytes    int64
	from     netip.Addr
	end      func() // closes the frame's connection
	state    authFrameState
	granted  chan struct{} // closed when the memory is granted
	timer    *time.Timer
}

// authFrameState is the state of an authFrame.
type authFrameState int

const (
	queued authFrameState = iota
	sending
	tooSlow  // still sending after authGracePeriod
	evicting // the connection is being closed to free memory
	received // the whole frame has arrived
	released
)

var errSlowAuthFrame = errors.New("client was too slow to send its SASL request while other clients were waiting for authentication memory")

// acquire blocks until memory is available for a frame. The pool calls end to close the frame's connection if it evicts the frame.
func (l *authPool) acquire(ctx context.Context, from netip.Addr, bytes int64, end func()) (lease, error) {
	g := &authFrame{authPool: l, bytes: min(bytes, authPoolSize), from: from, end: end, granted: make(chan struct{})}
	l.mu.Lock()
	l.waiting = append(l.waiting, g)
	l.wanted += g.bytes
	l.admit()
	victims := l.selectEvictions()
	l.mu.Unlock()
	victims.end()
	select {
	case <-g.granted:
		return lease{authFrame: g}, nil
	case <-ctx.Done():
		g.release()
		return lease{}, ctx.Err()
	}
}

// admit grants memory to waiting frames. It serves the IP address that holds the least memory first, and breaks ties by arrival order.
func (l *authPool) admit() {
	for len(l.waiting) > 0 {
		next := slices.MinFunc(l.waiting, func(a, b *authFrame) int { return int(l.from[a.from] - l.from[b.from]) })
		if l.used+next.bytes > authPoolSize {
			return
		}
		l.waiting = without(l.waiting, next)
		l.wanted -= next.bytes
		l.used += next.bytes
		l.from[next.from] += next.bytes
		next.state, next.timer = sending, time.AfterFunc(authGracePeriod, next.overdue)
		close(next.granted)
	}
}

// evictions lists the frames whose connections must be closed.
type evictions []*authFrame

// end closes the connections. It must be called without the lock, because closing a connection releases its memory.
func (all evictions) end() {
	for _, g := range all {
		g.end()
	}
}

// selectEvictions chooses enough overdue frames to free the memory that waiting frames need.
func (l *authPool) selectEvictions() (chosen evictions) {
	for len(l.evictable) > 0 && l.evictingBytes < l.wanted {
		g := l.evictable[0]
		l.evictable = l.evictable[1:]
		g.state = evicting
		l.evictingBytes += g.bytes
		chosen = append(chosen, g)
	}
	return chosen
}

// overdue is called when the frame's grace period expires.
func (g *authFrame) overdue() {
	l := g.authPool
	l.mu.Lock()
	var victims evictions
	if g.state == sending {
		g.state = tooSlow
		l.evictable = append(l.evictable, g)
		victims = l.selectEvictions()
	}
	l.mu.Unlock()
	victims.end()
}

// markReceived records that the whole frame has arrived. It can no longer be evicted, because the processing time is not the client's fault.
func (g *authFrame) markReceived() {
	l := g.authPool
	l.mu.Lock()
	defer l.mu.Unlock()
	if g.state == sending || g.state == tooSlow {
		g.timer.Stop()
		l.evictable = without(l.evictable, g)
		g.state = received
	}
}

// release frees the frame's memory, or removes the frame from the queue. It is idempotent.
func (g *authFrame) release() {
	l := g.authPool
	l.mu.Lock()
	defer l.mu.Unlock()
	switch g.state {
	case released:
		return
	case queued:
		l.waiting = without(l.waiting, g)
		l.wanted -= g.bytes
	default:
		g.timer.Stop()
		l.evictable = without(l.evictable, g)
		if g.state == evicting {
			l.evictingBytes -= g.bytes
		}
		l.used -= g.bytes
		if l.from[g.from] -= g.bytes; l.from[g.from] == 0 {
			delete(l.from, g.from)
		}
	}
	g.state = released
	l.admit()
}

func without(all []*authFrame, g *authFrame) []*authFrame {
	if i := slices.Index(all, g); i >= 0 {
		return slices.Delete(all, i, i+1)
	}
	return all
}
