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
	"kvorum/protocol/errors"
)

func all(*Request) bool { return true }

func none(*Request) bool { return false }

// number is the broker id of a heartbeat.
func number(r *Request) int32 { return r.Body.(*kmsg.BrokerHeartbeatRequest).BrokerID }

// burst sends heartbeats with these ids at once.
func (c *client) burst(ids ...int32) {
	c.t.Helper()
	var all []byte
	for _, id := range ids {
		all = protocol.AppendRequest(all, id, nil, heartbeat(id))
	}
	c.sendBytes(all)
}

// TestLoginBehindASlowRequest: clients log in again while requests are under way, and have all the time for
// it once those are answered.
func TestLoginBehindASlowRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const life = time.Minute
		l := startInBubble(t, func(c *Config) {
			c.Authenticate = func() Authenticator { return &visitor{life: life} }
		}, func(h *protocol.Handlers[Handler]) {
			h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
				r.LetNext(all)
				time.Sleep(2 * DefaultAuthTimeout)
				return echo(ctx, r)
			})
		})
		c := l.dial(t)
		c.shakes(errors.None)
		c.says("alice", errors.None)
		time.Sleep(life * 9 / 10)
		c.sendBytes(protocol.AppendRequest(protocol.AppendRequest(nil, 1, nil, heartbeat(1)), 2, nil, shake()))
		if first, second := c.receive(newHeartbeatResponse()), c.receive(shake().ResponseKind()); first != 1 || second != 2 {
			t.Errorf("requests 1 and 2 are answered as %d and %d", first, second)
		}
		c.says("alice", errors.None)
		c.beats()
	})
}

// TestAnswersBeforeARequestThatIsTooLarge: a producer that is not told of records that were taken sends them again, and
// the large request behind them.
func TestAnswersBeforeARequestThatIsTooLarge(t *testing.T) {
	for _, overlap := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var ends *closes
			l := startInBubble(t, func(c *Config) { ends = watch(c) }, func(h *protocol.Handlers[Handler]) {
				h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
					if overlap {
						r.LetNext(all)
					}
					clock.Rest(ctx, time.Second)
					return echo(ctx, r)
				})
			})
			c := l.dial(t)
			c.sendBytes(append(protocol.AppendRequest(nil, 1, nil, heartbeat(1)), announce(protocol.DefaultMaxFrame+1, 63, 2)...))
			if got := c.receive(newHeartbeatResponse()); got != 1 {
				t.Errorf("request 1 is answered as %d", got)
			}
			c.ended()
			ends.want(t, BadRequest)
		})
	}
}

// TestClientsThatLeaveAreSeen, whatever the second request of their connection waits for.
func TestClientsThatLeaveAreSeen(t *testing.T) {
	type handler = func(ctx context.Context, r *Request)
	lasts := func(which func(*Request) bool) handler {
		return func(ctx context.Context, r *Request) {
			r.LetNext(which)
			<-ctx.Done()
		}
	}
	for name, handlers := range map[string][2]handler{
		"for the answer to the first": {lasts(all), func(context.Context, *Request) {}},
		"until it may begin":          {lasts(none), func(context.Context, *Request) {}},
		"while the first has the client silent": {func(_ context.Context, r *Request) {
			r.LetNext(all)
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
				go c.frame() // takes the first answer, if there is one
				time.Sleep(3 * time.Second)
				_ = c.Close()
				if synctest.Wait(); l.listener.Connections() != 0 {
					t.Error("the connection is there after its client has gone")
				}
			})
		})
	}
}

// TestWhoWaitsForAnswersHoldsNoFrame: records that are in the log are not kept for the answer to earlier ones.
func TestWhoWaitsForAnswersHoldsNoFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var budget *Budget
		l := startInBubble(t, func(c *Config) {
			budget = c.Budget
			onBroker(func(h *protocol.Handlers[Handler]) {
				h.BindVersions(protocol.KeyProduce, 3, 13, func(_ context.Context, r *Request) (Response, error) {
					if r.CorrelationID == 1 {
						r.ReleaseFrame()
						r.LetNext(all)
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
			t.Errorf("%d bytes of records are held", frames)
		}
		for range 2 {
			c.receive(produce(1, 1).ResponseKind())
		}
	})
}

// TestOneAtATimeWhereMemoryIsScarce: requests that wait beside others of their connection do not take what
// those need that they wait for, as the fetches of replicas.
func TestOneAtATimeWhereMemoryIsScarce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var budget *Budget
		var begun []int32
		l := startInBubble(t, func(c *Config) { budget = c.Budget }, func(h *protocol.Handlers[Handler]) {
			h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
				begun = append(begun, number(r))
				r.LetNext(all)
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
			t.Errorf("requests %v have begun", begun)
		}
		others.release()
		time.Sleep(time.Second) // the second lets the third begin
		for range 3 {
			c.receive(newHeartbeatResponse())
		}
	})
}

// TestRequestsUnderWayHaveALimit: the requests of all connections together that wait beside others.
func TestRequestsUnderWayHaveALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var budget *Budget
		var begun atomic.Int64
		l := startInBubble(t, func(c *Config) { c.Budget = NewBudget(MinBudget); budget = c.Budget }, func(h *protocol.Handlers[Handler]) {
			h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
				begun.Add(1)
				r.LetNext(all)
				<-ctx.Done()
				return Response{}, ctx.Err()
			})
		})
		var burst []byte
		for i := range int32(maxUnderWay) {
			burst = protocol.AppendRequest(burst, i, nil, heartbeat(i))
		}
		const clients = 20
		for range clients {
			c := l.dial(t)
			go c.Write(burst) // not all of it is read
		}
		synctest.Wait()
		most := budget.decoded.max/2/besideCost + 2*clients // each has one, and may have looked at the same time as others
		if n := begun.Load(); n <= clients || n > most {
			t.Errorf("%d requests are under way, want %d at most", n, most)
		}
	})
}
