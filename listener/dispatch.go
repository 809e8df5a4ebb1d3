package listener

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/protocol"
)

// dispatcher coordinates the goroutines of a connection. The goroutine that reads a request also handles it and then reads the next one, so no other
// goroutine has to wake up. Only if a request blocks does a second goroutine take over reading, which lets it detect a disconnect. The first
// goroutine goes idle after its response until it is needed for reading again. The right to start handling a request is called the turn.
//
//	goroutine 1:  read ── handle ── read ── handle ── read ── handler blocks ──── respond ── idle
//	goroutine 2:                                                └── read the next ──┘└── handle ── read
//
// A request whose order is fixed before it blocks can call Request.AllowPipelining to let the next request start. That request then waits only before it
// writes its response.
type dispatcher struct {
	resume      chan struct{} // capacity 1; wakes an idle goroutine to read
	turn        chan struct{} // capacity 1; passes the turn to the reader
	queued      chan struct{} // capacity 1; holds a value while the reader waits for the turn, and after it has stopped reading
	readDone    chan struct{} // closed when no more requests are read
	peerClosed  chan struct{} // closed when the peer has stopped sending while a write request is still in flight
	lastIsWrite bool          // the latest request is a write (see frame.isWrite); owned by the reader
	hasTurn     bool          // the reader holds the turn; owned by the reader
	idle        atomic.Int32  // goroutines that are idle, or will be once they have written their response
	workers     sync.WaitGroup
	open        atomic.Int32 // requests in flight
	pipelined   []*exchange  // in-flight requests that let the next one start, in order; owned by the holder of the turn
}

// maxInFlight limits the requests that one connection handles concurrently. Producers pipeline at most five (max.in.flight.requests.per.connection),
// and applications that create topics a few dozen.
const maxInFlight = 32

func newDispatcher() dispatcher {
	return dispatcher{
		resume: make(chan struct{}, 1), turn: make(chan struct{}, 1), queued: make(chan struct{}, 1),
		readDone: make(chan struct{}), peerClosed: make(chan struct{}), hasTurn: true,
	}
}

// signalQueued tells a handler that waits on Request.Interrupted to respond.
func (t *dispatcher) signalQueued() {
	select {
	case t.queued <- struct{}{}:
	default:
	}
}

// busy reports whether any request is in flight.
func (t *dispatcher) busy() bool { return t.open.Load() > 0 }

// work reads and handles requests, alternating with other goroutines, until the connection closes or the listener drains.
func (c *conn) work(ctx context.Context) {
	for {
		f := c.next(ctx)
		if f == nil {
			close(c.dispatcher.readDone)
			c.dispatcher.signalQueued()
			if c.dispatcher.busy() {
				c.awaitEnd() // cancels the in-flight requests if the client disconnects
			}
			return
		}
		if handedOff := c.process(ctx, f); !handedOff {
			continue
		}
		select {
		case <-c.dispatcher.resume:
		case <-c.dispatcher.readDone:
			if !c.dispatcher.busy() {
				c.end(Closed) // all responses have been written
			}
			return
		}
	}
}

// next returns the next request to handle, or nil if there are no more.
func (c *conn) next(ctx context.Context) *frame {
	f, why, err := c.readFrame(ctx)
	if err != nil {
		if why.ByPeer() && c.dispatcher.lastIsWrite {
			close(c.dispatcher.peerClosed)
			c.awaitAnswers(ctx)
		}
		if why != BadRequest || c.awaitAnswers(ctx) { // a client that is still connected gets the responses to its earlier requests
			c.endLogged(why, err)
		}
		return nil
	}
	if f != nil && !c.awaitTurn(ctx) {
		f.release()
		return nil
	}
	c.dispatcher.lastIsWrite = f != nil && f.isWrite()
	return f
}

// isWrite reports whether the request stores data. Such a request is completed and answered even after the client stops sending, because the client
// may not wait for responses or may have only half-closed the connection. All other requests are canceled at that point, since the client is usually
// gone.
func (f *frame) isWrite() bool {
	const offsetCommit, endTxn, txnOffsetCommit, shareAcknowledge = 8, 26, 28, 79
	if f.bare {
		return false
	}
	switch protocol.Key(binary.BigEndian.Uint16(f.bytes)) {
	case protocol.KeyProduce, offsetCommit, endTxn, txnOffsetCommit, shareAcknowledge:
		return true
	}
	return false
}

// awaitTurn blocks until every earlier request has either completed, including its throttle time, or let the next request start. It returns false if
// the connection closes or the listener drains.
func (c *conn) awaitTurn(ctx context.Context) bool {
	if c.dispatcher.hasTurn {
		return true
	}
	c.dispatcher.signalQueued()
	select {
	case <-c.dispatcher.turn:
		c.dispatcher.hasTurn = true
	case <-ctx.Done():
	case <-c.l.draining:
	}
	select {
	case <-c.dispatcher.queued: // the signal was not meant for the next request
	default:
	}
	return c.dispatcher.hasTurn
}

// awaitAnswers blocks until every request that was read has its response. It returns false in the same cases as awaitTurn.
func (c *conn) awaitAnswers(ctx context.Context) bool {
	if !c.awaitTurn(ctx) {
		return false
	}
	if last := c.dispatcher.ahead(); last != nil {
		<-last.answered
	}
	return true
}

// handOffRead makes another goroutine continue reading.
func (c *conn) handOffRead(ctx context.Context) {
	c.dispatcher.hasTurn = false
	for n := c.dispatcher.idle.Load(); n > 0; n = c.dispatcher.idle.Load() {
		if c.dispatcher.idle.CompareAndSwap(n, n-1) {
			c.dispatcher.resume <- struct{}{}
			return
		}
	}
	c.dispatcher.workers.Go(func() { c.work(ctx) })
}

// readAhead is the request or response size above which the next request is read concurrently. For smaller sizes a second goroutine costs more than
// it saves.
const readAhead = 64 << 10

// process handles a request and reports whether another goroutine has taken over reading.
func (c *conn) process(ctx context.Context, f *frame) (handedOff bool) {
	c.dispatcher.open.Add(1)
	x := &exchange{Context: ctx, conn: c}
	x.ahead = c.dispatcher.ahead()
	if len(f.bytes) > readAhead {
		x.handOffRead()
	}
	wait := c.answer(x, f)
	f.release()
	x.awaitAhead()
	ended := time.Now()
	if x.answered == nil {
		c.before.ended, c.before.unmuted = ended, ended
	}
	if wait > 0 {
		x.handOffRead()
		c.mute(ctx, wait)
		ended = time.Now()
		if x.answered == nil {
			c.before.unmuted, c.before.throttleEnd = ended, ended
		}
	}
	c.active.Store(int64(ended.Sub(c.opened)))
	x.markIdle()
	c.dispatcher.open.Add(-1)
	switch {
	case x.answered != nil:
		x.pipelineLease.release()
		x.forget()
		close(x.answered)
	case x.handedOff:
		c.dispatcher.turn <- struct{}{}
	}
	return x.handedOff
}

// exchange is a request in flight and also the context of its handler. The context is canceled when the connection closes or after
// Config.RequestTimeout. It is lazy. Until the handler calls Done, no goroutine watches for a disconnect and no timer is created.
type exchange struct {
	context.Context // the connection's context
	conn            *conn
	deadline        time.Time // zero until the handler is called

	// ahead is the previous request if it let this one start. It may still be in flight.
	ahead *exchange
	// answered is closed when the response has been written. It is nil if this request has not let the next one start.
	answered      chan struct{}
	pipelineLease lease         // budget charged for letting the next request start
	held          time.Duration // time spent waiting for earlier requests after getting the turn
	markedIdle    bool          // the goroutine is counted in dispatcher.idle

	mu        sync.Mutex
	allows    func(next *Request) bool // selects the requests that may start; nil after the response
	cancelCtx context.Context          // nil until first needed
	cancel    context.CancelFunc
	finished  bool
	handedOff bool // handedOff goroutine has taken over reading
}

// ahead returns the latest pipelined request, or nil if there is none.
func (t *dispatcher) ahead() *exchange {
	if len(t.pipelined) == 0 {
		return nil
	}
	return t.pipelined[len(t.pipelined)-1]
}

// letNext implements Request.AllowPipelining.
func (x *exchange) letNext(which func(next *Request) bool) {
	c := x.conn
	if x.answered != nil || c.limited.Load() || c.dispatcher.open.Load() >= maxInFlight {
		return
	}
	var free bool
	if x.pipelineLease, free = c.pools().decoded.tryOptional(pipelinedRequestCost); !free {
		return
	}
	x.handOffRead()
	x.answered, x.allows = make(chan struct{}), which
	c.dispatcher.pipelined = append(c.dispatcher.pipelined, x)
	now := time.Now()
	c.before.ended, c.before.unmuted = now, now
	c.dispatcher.turn <- struct{}{}
}

// awaitBlockers waits for the earlier requests that do not allow r to start.
func (x *exchange) awaitBlockers(r *Request) {
	t := &x.conn.dispatcher
	if len(t.pipelined) == 0 {
		return
	}
	t.pipelined = slices.DeleteFunc(t.pipelined, (*exchange).isAnswered)
	for _, earlier := range slices.Backward(t.pipelined) {
		if !earlier.allowsStart(r) {
			x.await(earlier) // this also covers all requests before it
			return
		}
	}
}

func (x *exchange) allowsStart(r *Request) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.allows == nil || x.allows(r)
}

// forget drops the state that later requests consult, once this request has its response.
func (x *exchange) forget() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.allows = nil
}

func (x *exchange) isAnswered() bool {
	select {
	case <-x.answered:
		return true
	default:
		return false
	}
}

// awaitAhead blocks until every earlier request has its response.
func (x *exchange) awaitAhead() {
	if x.ahead != nil {
		x.await(x.ahead)
		x.ahead = nil
	}
}

func (x *exchange) await(earlier *exchange) {
	if earlier.isAnswered() {
		return
	}
	x.handOffRead()
	start := time.Now()
	<-earlier.answered
	x.held += time.Since(start)
}

// closeAfterPending closes the connection once all earlier requests have their responses.
func (x *exchange) closeAfterPending(why Reason, err error) {
	x.awaitAhead()
	x.conn.endLogged(why, err)
}

// markIdle marks this goroutine as available for reading, once it has only the response left to write. It must not be called before a throttle delay,
// because no goroutine would detect a disconnect during the delay.
func (x *exchange) markIdle() {
	if x.handedOff && !x.markedIdle {
		x.markedIdle = true
		x.conn.dispatcher.idle.Add(1)
	}
}

// handOffRead makes another goroutine take over reading. Only the goroutine that handles the request may call it.
func (x *exchange) handOffRead() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.handOffReadLocked()
}

func (x *exchange) handOffReadLocked() {
	if !x.handedOff {
		x.handedOff = true
		x.conn.handOffRead(x.Context)
	}
}

// lazyContext returns the underlying cancelable context, and creates it on first use. The caller must hold mu.
func (x *exchange) lazyContext() context.Context {
	if x.cancelCtx == nil {
		x.cancelCtx, x.cancel = context.WithDeadline(x.Context, x.deadline)
		if x.finished {
			x.cancel()
		} else {
			x.handOffReadLocked()
		}
	}
	return x.cancelCtx
}

// Done implements context.Context.
func (x *exchange) Done() <-chan struct{} {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.lazyContext().Done()
}

// Err implements context.Context.
func (x *exchange) Err() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.cancelCtx == nil && !x.finished && x.Context.Err() == nil && time.Now().Before(x.deadline) {
		return nil
	}
	return x.lazyContext().Err()
}

// Deadline implements context.Context.
func (x *exchange) Deadline() (time.Time, bool) {
	if at, ok := x.Context.Deadline(); ok && at.Before(x.deadline) {
		return at, true
	}
	return x.deadline, true
}

// Value implements context.Context. Derived contexts use it to find their cancelable parent.
func (x *exchange) Value(key any) any {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.cancelCtx != nil {
		return x.cancelCtx.Value(key)
	}
	return x.Context.Value(key)
}

// end cancels the context.
func (x *exchange) end() {
	x.mu.Lock()
	x.finished = true
	cancel := x.cancel
	x.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}
