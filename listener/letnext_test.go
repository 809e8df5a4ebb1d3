package listener

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

func all(*Request) bool { return true }

func none(*Request) bool { return false }

// number returns the broker ID of a heartbeat request.
func number(r *Request) int32 { return r.Body.(*kmsg.BrokerHeartbeatRequest).BrokerID }

// burst sends heartbeats with the given IDs in one write.
func (c *client) burst(ids ...int32) {
	c.t.Helper()
	var all []byte
	for _, id := range ids {
		all = protocol.AppendRequest(all, id, nil, heartbeat(id))
	}
	c.sendBytes(all)
}

// TestReauthenticationBehindSlowRequest checks that a client can re-authenticate while requests are in flight, and that its timeout starts only after
// their responses.
func TestReauthenticationBehindSlowRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const life = time.Minute
		l := startInBubble(t, func(c *Config) {
			c.Authenticate = func() Authenticator { return &expiringAuth{life: life} }
		}, func(h *protocol.Handlers[Handler]) {
			h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
				r.AllowPipelining(all)
				time.Sleep(2 * DefaultAuthTimeout)
				return echo(ctx, r)
			})
		})
		c := l.dial(t)
		c.saslHandshake(errcode.None)
		c.saslAuthenticate("alice", errcode.None)
		time.Sleep(life * 9 / 10)
		c.sendBytes(protocol.AppendRequest(protocol.AppendRequest(nil, 1, nil, heartbeat(1)), 2, nil, shake()))
		if first, second := c.receive(newHeartbeatResponse()), c.receive(shake().ResponseKind()); first != 1 || second != 2 {
			t.Errorf("got correlation IDs %d and %d, want 1 and 2", first, second)
		}
		c.saslAuthenticate("alice", errcode.None)
		c.checkHeartbeat()
	})
}

// TestResponsesPrecedeCloseForOversizedRequest checks that earlier requests get their responses before an oversized request closes the connection.
// Otherwise the producer would resend records that were already accepted, followed by the oversized request again.
func TestResponsesPrecedeCloseForOversizedRequest(t *testing.T) {
	for _, overlap := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var ends *closes
			l := startInBubble(t, func(c *Config) { ends = watch(c) }, func(h *protocol.Handlers[Handler]) {
				h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
					if overlap {
						r.AllowPipelining(all)
					}
					clock.Sleep(ctx, time.Second)
					return echo(ctx, r)
				})
			})
			c := l.dial(t)
			c.sendBytes(append(protocol.AppendRequest(nil, 1, nil, heartbeat(1)), announce(protocol.DefaultMaxFrame+1, 63, 2)...))
			if got := c.receive(newHeartbeatResponse()); got != 1 {
				t.Errorf("got correlation ID %d, want 1", got)
			}
			c.ended()
			ends.want(t, BadRequest)
		})
	}
}

// TestDisconnectIsDetected checks that a disconnect is detected whatever the second request on the connection is waiting for.
func TestDisconnectIsDetected(t *testing.T) {
	type handler = func(ctx context.Context, r *Request)
	lasts := func(which func(*Request) bool) handler {
		return func(ctx context.Context, r *Request) {
			r.AllowPipelining(which)
			<-ctx.Done()
		}
	}
	for name, handlers := range map[string][2]handler{
		"waiting for the first response": {lasts(all), func(context.Context, *Request) {}},
		"waiting to start":               {lasts(none), func(context.Context, *Request) {}},
		"waiting while the first request is throttled": {func(_ context.Context, r *Request) {
			r.AllowPipelining(all)
			time.Sleep(time.Second)
			r.Throttle(time.Minute)
		}, func(ctx context.Context, _ *Request) {
			time.Sleep(2 * time.Second)
			<-ctx.Done()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := startInBubble(t, func(*Config) {}, func(h *protocol.Handlers[Handler]) {
					h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
						handlers[number(r)](ctx, r)
						return echo(ctx, r)
					})
				})
				c := l.dial(t)
				c.burst(0, 1)
				go c.frame() // reads the first response, if any
				time.Sleep(3 * time.Second)
				_ = c.Close()
				if synctest.Wait(); l.listener.Connections() != 0 {
					t.Error("the connection is still open after the client disconnected")
				}
			})
		})
	}
}

// TestPendingResponseHoldsNoFrame checks that a handled Produce request releases its frame while it waits for an earlier response.
func TestPendingResponseHoldsNoFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var budget *Budget
		l := startInBubble(t, func(c *Config) {
			budget = c.Budget
			onBroker(func(h *protocol.Handlers[Handler]) {
				h.BindVersions(protocol.KeyProduce, 3, 13, func(_ context.Context, r *Request) (Response, error) {
					if r.CorrelationID == 1 {
						r.ReleaseFrame()
						r.AllowPipelining(all)
						time.Sleep(time.Minute)
					}
					return Reply(r.Response()), nil
				})
			})(c)
		}, nil)
		c := l.dial(t)
		c.send(produce(1, 1000))
		c.send(produce(2, 1_000_000))
		synctest.Wait()
		if frames, _ := budget.InUse(); frames != 0 {
			t.Errorf("%d bytes of records are still held, want 0", frames)
		}
		for range 2 {
			c.receive(produce(1, 1).ResponseKind())
		}
	})
}

// TestNoPipeliningUnderMemoryPressure checks that pipelined requests do not take the memory needed by the requests that they wait for, such as
// replica fetches.
func TestNoPipeliningUnderMemoryPressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var budget *Budget
		var begun []int32
		l := startInBubble(t, func(c *Config) { budget = c.Budget }, func(h *protocol.Handlers[Handler]) {
			h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
				begun = append(begun, number(r))
				r.AllowPipelining(all)
				time.Sleep(time.Second)
				return echo(ctx, r)
			})
		})
		others, err := budget.decoded.acquire(t.Context(), budget.decoded.max*2/3)
		if err != nil {
			t.Fatal(err)
		}
		c := l.dial(t)
		c.burst(0, 1, 2)
		if synctest.Wait(); !slices.Equal(begun, []int32{0}) {
			t.Errorf("requests %v have started, want only 0", begun)
		}
		others.release()
		time.Sleep(time.Second) // the second request lets the third start
		for range 3 {
			c.receive(newHeartbeatResponse())
		}
	})
}

// TestPipelinedRequestsHaveGlobalLimit checks the limit on pipelined requests across all connections.
func TestPipelinedRequestsHaveGlobalLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var budget *Budget
		var begun atomic.Int64
		l := startInBubble(t, func(c *Config) { c.Budget = NewBudget(MinBudget); budget = c.Budget }, func(h *protocol.Handlers[Handler]) {
			h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
				begun.Add(1)
				r.AllowPipelining(all)
				<-ctx.Done()
				return Response{}, ctx.Err()
			})
		})
		var burst []byte
		for i := range int32(maxInFlight) {
			burst = protocol.AppendRequest(burst, i, nil, heartbeat(i))
		}
		const clients = 20
		for range clients {
			c := l.dial(t)
			go c.Write(burst) // the listener does not read all of it
		}
		synctest.Wait()
		maximum := budget.decoded.max/2/pipelinedRequestCost + 2*clients // each client has one request anyway, and may have raced with others on the check
		if n := begun.Load(); n <= clients || n > maximum {
			t.Errorf("%d requests are in flight, want at most %d", n, maximum)
		}
	})
}

// Connections returns the number of open connections.
func (l *Listener) Connections() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.conns)
}
