package listener

import (
	"context"
	"encoding/binary"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

func TestBudgetReservesSmallRequests(t *testing.T) {
	b := NewBudget(MinBudget)
	p := b.frames.share()
	ctx := context.Background()
	done, cancel := context.WithCancel(ctx)
	cancel()
	take := func(ctx context.Context, n int64) (lease, bool) {
		l, err := p.acquire(ctx, n)
		return l, err == nil
	}

	whole, ok := take(ctx, p.max)
	if !ok {
		t.Fatal("the largest request was not admitted")
	}
	if _, ok := take(done, smallFrame+1); ok {
		t.Error("a second large request was admitted")
	}
	var small []lease
	for {
		l, ok := take(done, smallFrame)
		if !ok {
			break
		}
		small = append(small, l)
	}
	if want := MinBudget / 2 / 8 / smallFrame; len(small) != want {
		t.Errorf("got %d small requests alongside a large one, want %d", len(small), want)
	}
	whole.release()
	l, ok := take(done, smallFrame)
	if !ok {
		t.Fatal("a small request blocked although memory is available")
	}
	small = append(small, l)
	if _, ok := take(done, p.max); ok {
		t.Error("more than the budget was admitted")
	}
	for _, l := range small {
		l.release()
	}
	if frames, decoded := b.InUse(); frames != 0 || decoded != 0 {
		t.Errorf("%d frame bytes and %d decoded bytes still in use, want 0", frames, decoded)
	}
	again, ok := take(ctx, p.max)
	if !ok {
		t.Fatal("the budget leaked bytes")
	}
	again.release()
	defer func() {
		if recover() == nil {
			t.Error("NewBudget accepted a size below MinBudget")
		}
	}()
	NewBudget(MinBudget - 1)
}

// TestStalledFramesDelayNoOtherPrincipal has one user announce more large and small frames than the budget holds, and never send their bodies.
func TestStalledFramesDelayNoOtherPrincipal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := NewBudget(MinBudget)
		l := startInBubble(t, func(c *Config) {
			c.Budget, c.Authenticate = budget, func() Authenticator { return new(password) }
		}, bindEcho)
		login := func(user string) *client {
			c := l.dial(t)
			c.saslHandshake(errcode.None)
			c.saslAuthenticate(user, errcode.None)
			return c
		}
		began := time.Now()
		for _, size := range []uint32{MinBudget, smallFrame} {
			for range 40 {
				head := protocol.AppendRequest(nil, 1, nil, heartbeat(1))[:prefix]
				binary.BigEndian.PutUint32(head, size)
				login("alice").sendBytes(head)
			}
		}
		synctest.Wait()
		if held, _ := budget.InUse(); held != MinBudget/2 {
			t.Errorf("the first user holds %d bytes, want all %d", held, MinBudget/2)
		}

		other, large := login("carol"), heartbeat(1)
		other.checkHeartbeat()
		large.UnknownTags.Set(1000, make([]byte, 8*smallFrame))
		other.send(large)
		other.receive(newHeartbeatResponse())
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the second user waited for %v", waited)
		}
	})
}

func TestCostlyRequestIsRejectedBeforeAuthentication(t *testing.T) {
	var ends *closes
	c := dial(t, start(t, func(c *Config) {
		ends, c.Authenticate = watch(c), func() Authenticator { return new(password) }
	}, nil))
	req := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "a", ClientSoftwareVersion: "1"}
	for tag := range uint32(1000) {
		if req.UnknownTags.Set(tag, nil); tag == 10 {
			c.send(req)
			c.receive(req.ResponseKind())
		}
	}
	c.send(req)
	c.ended()
	ends.want(t, BadRequest)
}

func TestCanceledWaitReturnsTheShare(t *testing.T) {
	all := newPool(1<<20, 1)
	first, second := all.share(), all.share()
	held, _ := first.try(all.max)
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := second.acquire(ctx, all.max); err == nil {
		t.Fatal("two principals each acquired the whole pool")
	}
	held.release()
	if _, ok := second.try(all.max); !ok {
		t.Error("the canceled request still holds the share")
	}
}

func TestReleasedDocumentAdmitsTheNext(t *testing.T) {
	for release, want := range map[bool]int32{false: 2, true: 3} {
		synctest.Test(t, func(t *testing.T) {
			var started atomic.Int32
			finish := make(chan struct{})
			defer close(finish)
			l := startInBubble(t, func(*Config) {}, func(h *protocol.Handlers[Handler]) {
				h.Bind(protocol.KeyReportMirror, func(_ context.Context, r *Request) (Response, error) {
					if started.Add(1); release {
						r.ReleaseDocument()
					}
					<-finish
					return NoReply(), nil
				})
			})
			for range 3 {
				l.dial(t).send(protocol.NewDocumentRequest(protocol.KeyReportMirror, "", make([]byte, 2<<20)))
			}
			if synctest.Wait(); started.Load() != want {
				t.Errorf("release %t: %d handlers started, want %d", release, started.Load(), want)
			}
		})
	}
}

// InUse returns the bytes held by frames and by decoded requests.
func (b *Budget) InUse() (frames, decoded int64) {
	return b.frames.used.Load() + b.preAuth.inUse(), b.decoded.used.Load()
}
