package listener

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// dispositionInBody reads the disposition from the broker ID of a heartbeat.
func dispositionInBody(r *Request) Disposition {
	return Disposition(r.Body.(*kmsg.BrokerHeartbeatRequest).BrokerID)
}

func TestAbortLetsACanceledHandlerRespond(t *testing.T) {
	waiting := make(chan struct{})
	l := start(t, nil, func(h *protocol.Handlers[Handler]) {
		h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
			close(waiting)
			<-ctx.Done()
			return echo(ctx, r)
		})
	})
	c := dial(t, l)
	c.send(heartbeat(int32(Cancel)))
	<-waiting
	l.Abort(dispositionInBody, true)
	c.receive(newHeartbeatResponse())
}

func TestAbortClosesABlockedConnectionUnlessItIsProtected(t *testing.T) {
	blocked := make(chan struct{})
	stalled, resume := context.WithCancel(t.Context())
	defer resume()
	l := start(t, nil, func(h *protocol.Handlers[Handler]) {
		h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
			r.AllowPipelining(func(*Request) bool { return true })
			blocked <- struct{}{}
			<-stalled.Done()
			return echo(ctx, r)
		})
	})
	connect := func(requests ...Disposition) *client {
		c := dial(t, l)
		for _, d := range requests {
			c.send(heartbeat(int32(d)))
			<-blocked
		}
		return c
	}
	canceled, protected, kept := connect(Keep, Cancel), connect(Cancel, Protect), connect(Keep)
	both := connect(CancelAndProtect, Cancel)
	l.Abort(dispositionInBody, true)
	time.Sleep(cancelGrace)
	l.Abort(dispositionInBody, true)
	canceled.ended()
	resume()
	protected.receive(newHeartbeatResponse())
	both.receive(newHeartbeatResponse())
	kept.receive(newHeartbeatResponse())
}

func TestRedirectedConnectionGetsItsResponseAndHandlesNothingMore(t *testing.T) {
	var handled atomic.Int32
	var closed *closes
	l := start(t, func(cfg *Config) { closed = watch(cfg) }, func(h *protocol.Handlers[Handler]) {
		h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
			handled.Add(1)
			resp, _ := echo(ctx, r)
			return resp, ErrRedirected
		})
	})
	c := dial(t, l)
	c.sendBytes(append(protocol.AppendRequest(nil, 1, nil, heartbeat(1)), protocol.AppendRequest(nil, 2, nil, heartbeat(2))...))
	c.receive(newHeartbeatResponse())
	if closed.want(t, Redirected); handled.Load() != 1 {
		t.Errorf("%d requests were handled, want 1", handled.Load())
	}
}
