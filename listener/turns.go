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

// turns are the roles of a connection's goroutines. Who reads a request answers it, too, and
// reads the next: no other goroutine has to wake for it. Only where a request waits for
// something, another one reads on meanwhile, and so sees the peer go; who has answered then
// rests until it is to read again.
//
//	one goroutine:  read ── answer ── read ── answer ── read ── answer waits ────── answered ── rest
//	the other one:                                                └── read the next ──┘└── answer ── read
//
// A request whose place among the others is certain before it waits (Request.LetNext) lets the next
// one begin meanwhile; that waits only before it writes its answer.
type turns struct {
	reading  chan struct{} // has room for one: who rests is to read
	turn     chan struct{} // has room for one: who reads may answer
	over     chan struct{} // closed when nothing more is read
	left     chan struct{} // closed when the peer sends no more, and what it wanted stored goes on
	stores   bool          // the newest request is one that stores; the reader's own
	mine     bool          // who reads may answer; the reader's own
	resting  atomic.Int32  // goroutines that rest, or will as soon as they have written
	others   sync.WaitGroup
	open     atomic.Int32 // requests that are being answered
	underWay []*exchange  // those of them that have let the next one begin, in order; of whose turn it is
}

// maxUnderWay bounds the requests of a connection that are answered at once. Producers send at most
// five ahead (max.in.flight.requests.per.connection), and programs that make topics some dozens.
const maxUnderWay = 32

func newTurns() turns {
	return turns{reading: make(chan struct{}, 1), turn: make(chan struct{}, 1), over: make(chan struct{}), left: make(chan struct{}), mine: true}
}

// busy reports whether requests are being answered.
func (t *turns) busy() bool { return t.open.Load() > 0 }

// work reads requests and answers them, in turns with other goroutines, until the
// connection ends or the listener drains.
func (c *conn) work(ctx context.Context) {
	for {
		f := c.next(ctx)
		if f == nil {
			close(c.turns.over)
			if c.turns.busy() {
				c.awaitEnd() // no answer is waited for that nobody wants
			}
			return
		}
		if another := c.attend(ctx, f); !another {
			continue
		}
		select {
		case <-c.turns.reading:
		case <-c.turns.over:
			if !c.turns.busy() {
				c.end(Closed) // all is answered
			}
			return
		}
	}
}

// next is the next request to answer, nil where there is none any more.
func (c *conn) next(ctx context.Context) *frame {
	f, why, err := c.readFrame(ctx)
	if err != nil {
		if why.ByPeer() && c.turns.stores {
			close(c.turns.left)
			c.awaitAnswers(ctx)
		}
		if why != BadRequest || c.awaitAnswers(ctx) { // who is still there is told what became of the requests before
			c.endLogged(why, err)
		}
		return nil
	}
	if f != nil && !c.awaitTurn(ctx) {
		f.release()
		return nil
	}
	c.turns.stores = f != nil && f.stores()
	return f
}

// stores reports whether a request brings something to keep. It is carried out and answered even if its client
// sends no more, which may never wait for an answer or have shut only its own side. All other requests end
// then, since most clients that do so are gone.
func (f *frame) stores() bool {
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

// awaitTurn waits until every request before has been answered, or lets the next begin, and its
// time of silence is over. False when the connection ends or the listener drains.
func (c *conn) awaitTurn(ctx context.Context) bool {
	if c.turns.mine {
		return true
	}
	select {
	case <-c.turns.turn:
		c.turns.mine = true
	case <-ctx.Done():
	case <-c.l.draining:
	}
	return c.turns.mine
}

// awaitAnswers waits until every request that was read has been answered. False as with awaitTurn.
func (c *conn) awaitAnswers(ctx context.Context) bool {
	if !c.awaitTurn(ctx) {
		return false
	}
	if last := c.turns.ahead(); last != nil {
		<-last.answered
	}
	return true
}

// readOn has another goroutine read on.
func (c *conn) readOn(ctx context.Context) {
	c.turns.mine = false
	for n := c.turns.resting.Load(); n > 0; n = c.turns.resting.Load() {
		if c.turns.resting.CompareAndSwap(n, n-1) {
			c.turns.reading <- struct{}{}
			return
		}
	}
	c.turns.others.Go(func() { c.work(ctx) })
}

// readAhead is from which size on of a request or an answer the next request is read meanwhile:
// below, another goroutine costs more than it saves.
const readAhead = 64 << 10

// attend answers a request, and reports whether another goroutine reads since.
func (c *conn) attend(ctx context.Context, f *frame) (another bool) {
	c.turns.open.Add(1)
	x := &exchange{Context: ctx, conn: c}
	x.ahead = c.turns.ahead()
	if len(f.bytes) > readAhead {
		x.readOn()
	}
	wait := c.answer(x, f)
	f.release()
	x.awaitAhead()
	ended := time.Now()
	if x.answered == nil {
		c.before.ended, c.before.free = ended, ended
	}
	if wait > 0 {
		x.readOn()
		c.mute(ctx, wait)
		ended = time.Now()
		if x.answered == nil {
			c.before.free, c.before.silent = ended, ended
		}
	}
	c.active.Store(int64(ended.Sub(c.opened)))
	x.willRest()
	c.turns.open.Add(-1)
	switch {
	case x.answered != nil:
		x.beside.release()
		x.forget()
		close(x.answered)
	case x.another:
		c.turns.turn <- struct{}{}
	}
	return x.another
}

// exchange is a request that is answered, and the context of its handler. That ends with the
// connection, and after Config.RequestTimeout. Whoever waits for something asks for its Done:
// before, nobody has to see the connection end, and there is no timer.
type exchange struct {
	context.Context // the connection's
	conn            *conn
	deadline        time.Time // the zero time before the handler is called

	// ahead is the request before where that lets this one begin, and may not be answered yet.
	ahead *exchange
	// answered is closed when the answer is written; nil: the next request waits for that.
	answered chan struct{}
	beside   lease         // for what it costs that the next one does not wait
	held     time.Duration // for which it has waited for earlier ones, though it might begin
	rests    bool          // its goroutine counts as one that rests

	mu      sync.Mutex
	lets    func(next *Request) bool // which requests may begin; nil once it is answered
	waits   context.Context          // nil while nobody has asked
	cancel  context.CancelFunc
	over    bool
	another bool // another goroutine reads
}

// ahead is the newest of the requests that are under way, nil where there is none.
func (t *turns) ahead() *exchange {
	if len(t.underWay) == 0 {
		return nil
	}
	return t.underWay[len(t.underWay)-1]
}

// letNext is Request.LetNext.
func (x *exchange) letNext(which func(next *Request) bool) {
	c := x.conn
	if x.answered != nil || c.limited.Load() || c.turns.open.Load() >= maxUnderWay {
		return
	}
	var free bool
	if x.beside, free = c.l.cfg.Budget.decoded.spare(besideCost); !free {
		return
	}
	x.readOn()
	x.answered, x.lets = make(chan struct{}), which
	c.turns.underWay = append(c.turns.underWay, x)
	now := time.Now()
	c.before.ended, c.before.free = now, now
	c.turns.turn <- struct{}{}
}

// awaitLeave waits for those of the requests before that do not let this one begin.
func (x *exchange) awaitLeave(r *Request) {
	t := &x.conn.turns
	if len(t.underWay) == 0 {
		return
	}
	t.underWay = slices.DeleteFunc(t.underWay, (*exchange).isAnswered)
	for _, earlier := range slices.Backward(t.underWay) {
		if !earlier.letsBegin(r) {
			x.await(earlier) // and so for those before it
			return
		}
	}
}

func (x *exchange) letsBegin(r *Request) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.lets == nil || x.lets(r)
}

// forget lets go of what is held for the requests after this one, which is answered.
func (x *exchange) forget() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.lets = nil
}

func (x *exchange) isAnswered() bool {
	select {
	case <-x.answered:
		return true
	default:
		return false
	}
}

// awaitAhead waits until every request before is answered.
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
	x.readOn()
	began := time.Now()
	<-earlier.answered
	x.held += time.Since(began)
}

// hangUp ends the connection, once the requests before have their answers.
func (x *exchange) hangUp(why Reason, err error) {
	x.awaitAhead()
	x.conn.endLogged(why, err)
}

// willRest lets others count on this goroutine, which has nothing left to do but to write: it does not
// wait for a time of silence, in which nobody would see the client go.
func (x *exchange) willRest() {
	if x.another && !x.rests {
		x.rests = true
		x.conn.turns.resting.Add(1)
	}
}

// readOn is for the goroutine that answers.
func (x *exchange) readOn() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.handOver()
}

func (x *exchange) handOver() {
	if !x.another {
		x.another = true
		x.conn.readOn(x.Context)
	}
}

// ending is the context that really ends, for who has to know; under mu.
func (x *exchange) ending() context.Context {
	if x.waits == nil {
		x.waits, x.cancel = context.WithDeadline(x.Context, x.deadline)
		if x.over {
			x.cancel()
		} else {
			x.handOver()
		}
	}
	return x.waits
}

// Done implements context.Context.
func (x *exchange) Done() <-chan struct{} {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.ending().Done()
}

// Err implements context.Context.
func (x *exchange) Err() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.waits == nil && !x.over && x.Context.Err() == nil && time.Now().Before(x.deadline) {
		return nil
	}
	return x.ending().Err()
}

// Deadline implements context.Context.
func (x *exchange) Deadline() (time.Time, bool) {
	if at, ok := x.Context.Deadline(); ok && at.Before(x.deadline) {
		return at, true
	}
	return x.deadline, true
}

// Value implements context.Context. Contexts find what they depend on by it.
func (x *exchange) Value(key any) any {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.waits != nil {
		return x.waits.Value(key)
	}
	return x.Context.Value(key)
}

// end ends the context.
func (x *exchange) end() {
	x.mu.Lock()
	x.over = true
	cancel := x.cancel
	x.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}
