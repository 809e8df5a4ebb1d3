package listener

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// TestReadHandOffKeepsOrder sends a burst in which some requests block, so that the connection's goroutines swap roles. Requests must be handled in
// order and one at a time.
func TestReadHandOffKeepsOrder(t *testing.T) {
	var handled atomic.Int32
	tick := make(chan struct{})
	l := start(t, nil, func(h *protocol.Handlers[Handler]) {
		h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
			id := r.Body.(*kmsg.BrokerHeartbeatRequest).BrokerID
			if id%3 == 0 {
				select {
				case <-tick:
				case <-ctx.Done():
				}
			}
			if !handled.CompareAndSwap(id, id+1) {
				t.Errorf("request %d was handled out of order", id)
			}
			return echo(ctx, r)
		})
	})
	c := dial(t, l)
	const n = 300
	var burst []byte
	for i := range int32(n) {
		burst = protocol.AppendRequest(burst, i, nil, heartbeat(i))
	}
	c.sendBytes(burst)
	for i := range int32(n) {
		if i%3 == 0 {
			tick <- struct{}{}
		}
		if id := c.receive(newHeartbeatResponse()); id != i {
			t.Fatalf("response %d has correlation ID %d", i, id)
		}
	}
}

// TestBlockedRequestDetectsDisconnect checks that a connection uses one goroutine until a request blocks, and that the second goroutine then detects
// a disconnect.
func TestBlockedRequestDetectsDisconnect(t *testing.T) {
	waiting := make(chan struct{}, 1)
	var ends *closes
	l := start(t, func(c *Config) { ends = watch(c) }, func(h *protocol.Handlers[Handler]) {
		bindEcho(h)
		h.Bind(19, func(ctx context.Context, _ *Request) (Response, error) {
			done := ctx.Done()
			waiting <- struct{}{}
			<-done
			return Response{}, ctx.Err()
		})
	})
	idle := func() (n int32) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for c := range l.conns {
			n += c.dispatcher.idle.Load()
		}
		return n
	}
	c := dial(t, l)
	for range 10 {
		c.send(heartbeat(1))
		c.receive(newHeartbeatResponse())
	}
	if idle() > 0 {
		t.Error("a request that does not block started a second goroutine")
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version = 7
	c.send(create)
	<-waiting
	_ = c.Close()
	ends.want(t, PeerClosed)
}

// TestBriefWaitsAreNotWatched checks that a short wait needs no second goroutine and is still canceled when the connection closes.
func TestBriefWaitsAreNotWatched(t *testing.T) {
	waiting := make(chan *exchange, 1)
	l := start(t, nil, func(h *protocol.Handlers[Handler]) {
		h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
			if r.ShortWaitContext(ctx, briefWait+1) != ctx {
				t.Error("a long wait has no disconnect detection")
			}
			briefly := r.ShortWaitContext(ctx, briefWait).Done()
			if r.Body.(*kmsg.BrokerHeartbeatRequest).BrokerID == 0 {
				return echo(ctx, r)
			}
			waiting <- r.exchange
			<-briefly
			return Response{}, context.Canceled
		})
	})
	c := dial(t, l)
	c.send(heartbeat(0))
	c.receive(newHeartbeatResponse())
	c.send(heartbeat(1))
	x := <-waiting
	x.mu.Lock()
	if x.handedOff {
		t.Error("a second goroutine is reading during a short wait")
	}
	x.mu.Unlock()
	x.conn.end(TooMany)
	c.ended()
}

// TestLetNext checks that pipelined requests get their responses in order, that a request that is not allowed to start waits for the earlier
// responses, and that at most maxInFlight requests are in flight.
func TestLetNext(t *testing.T) {
	var begun, done atomic.Int32
	gates := map[int32]chan struct{}{}
	const n = 3 * maxInFlight
	for i := range int32(n) {
		gates[i] = make(chan struct{})
	}
	// Each waiting request allows any request whose ID is not a multiple of 10 to start.
	l := start(t, nil, func(h *protocol.Handlers[Handler]) {
		h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
			id := r.Body.(*kmsg.BrokerHeartbeatRequest).BrokerID
			if !begun.CompareAndSwap(id, id+1) {
				t.Errorf("request %d started out of order", id)
			}
			if id%10 == 0 && done.Load() != id {
				t.Errorf("request %d started with only %d completed", id, done.Load())
			}
			r.AllowPipelining(func(next *Request) bool { return next.Body.(*kmsg.BrokerHeartbeatRequest).BrokerID%10 != 0 })
			<-gates[id]
			done.Add(1)
			return echo(ctx, r)
		})
	})
	c := dial(t, l)
	var burst []byte
	for i := range int32(n) {
		burst = protocol.AppendRequest(burst, i, nil, heartbeat(i))
	}
	c.sendBytes(burst)
	for first := int32(0); first < n; first += 10 {
		last := min(first+9, n-1)
		for deadline := time.Now().Add(soon); begun.Load() != last+1; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%d requests have started, want %d", begun.Load(), last+1)
			}
		}
		for i := last; i >= first; i-- { // complete them in reverse order
			close(gates[i])
		}
		for i := first; i <= last; i++ {
			if id := c.receive(newHeartbeatResponse()); id != i {
				t.Fatalf("response %d has correlation ID %d", i, id)
			}
		}
	}
}

// TestLetNextHasALimit checks that at most maxInFlight requests are in flight, and that all are canceled when the client disconnects.
func TestLetNextHasALimit(t *testing.T) {
	var open, maximum atomic.Int32
	gate := make(chan struct{})
	l := start(t, nil, func(h *protocol.Handlers[Handler]) {
		h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
			if now := open.Add(1); now > maximum.Load() {
				maximum.Store(now)
			}
			defer open.Add(-1)
			r.AllowPipelining(func(*Request) bool { return true })
			if id := r.Body.(*kmsg.BrokerHeartbeatRequest).BrokerID; id < 2*maxInFlight {
				<-gate
				return echo(ctx, r)
			}
			<-ctx.Done()
			return Response{}, ctx.Err()
		})
	})
	c := dial(t, l)
	send := func(from, to int32) {
		var burst []byte
		for i := from; i < to; i++ {
			burst = protocol.AppendRequest(burst, i, nil, heartbeat(i))
		}
		c.sendBytes(burst)
	}
	wait := func(n int32) {
		for deadline := time.Now().Add(soon); open.Load() != n; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%d requests are in flight, want %d", open.Load(), n)
			}
		}
	}
	send(0, 2*maxInFlight)
	wait(maxInFlight)
	close(gate)
	for i := range int32(2 * maxInFlight) {
		if id := c.receive(newHeartbeatResponse()); id != i {
			t.Fatalf("response %d has correlation ID %d", i, id)
		}
	}
	if maximum.Load() > maxInFlight {
		t.Errorf("%d requests were in flight, want at most %d", maximum.Load(), maxInFlight)
	}
	send(2*maxInFlight, 2*maxInFlight+5)
	wait(5)
	_ = c.Close()
	wait(0)
}

// TestContextOfARequest checks that an exchange behaves like any other context, whether or not Done has been called.
func TestContextOfARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		connection, end := context.WithCancel(context.WithValue(t.Context(), t, "value"))
		defer end()
		fresh := func() *exchange {
			return &exchange{Context: connection, handedOff: true, deadline: time.Now().Add(time.Minute)}
		}
		answered, waited, late := fresh(), fresh(), fresh()
		child, cancel := context.WithCancel(waited)
		defer cancel()
		if at, ok := waited.Deadline(); !ok || time.Until(at) != time.Minute || waited.Value(t) != "value" || child.Err() != nil || answered.Err() != nil {
			t.Errorf("%v %v, %v", at, waited.Value(t), child.Err())
		}
		answered.end()
		waited.end()
		<-answered.Done()
		<-child.Done()
		if answered.Err() != context.Canceled || waited.Err() != context.Canceled {
			t.Errorf("after the response: got %v, %v", answered.Err(), waited.Err())
		}
		time.Sleep(time.Minute)
		if err := late.Err(); err != context.DeadlineExceeded || context.Cause(late) != err {
			t.Errorf("after the deadline: got %v with cause %v", err, context.Cause(late))
		}
		gone := fresh()
		if end(); gone.Err() != context.Canceled {
			t.Errorf("after the connection closed: got %v", gone.Err())
		}
		<-gone.Done()
	})
}
