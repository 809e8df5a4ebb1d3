package listener

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/protocol"
)

// TestAuthPoolIsFair checks that 1,000 connections from one address that send their tokens slowly delay another address by at most authGracePeriod. A
// connection whose token has fully arrived must not be evicted.
func TestAuthPoolIsFair(t *testing.T) { synctest.Test(t, testAuthPoolIsFair) }

func testAuthPoolIsFair(t *testing.T) {
	l := &NewBudget(MinBudget).preAuth
	never := func() { t.Error("a connection that was not slow was evicted") }
	enter := func(from string, end func()) (lease, error) {
		return l.acquire(t.Context(), netip.MustParseAddr(from), protocol.MaxFrameBeforeAuth, end)
	}
	checked, err := enter("127.0.0.2", never) // its token is slow to verify
	if err != nil {
		t.Fatal(err)
	}
	checked.authFrame.markReceived()

	var ended atomic.Int32
	ctx, stop := context.WithCancel(t.Context())
	for range 1000 {
		go func() {
			ctx, cancel := context.WithCancel(ctx)
			slow, err := l.acquire(ctx, netip.MustParseAddr("127.0.0.3"), protocol.MaxFrameBeforeAuth, func() { ended.Add(1); cancel() })
			<-ctx.Done()
			if err == nil {
				slow.release()
			}
		}()
	}
	synctest.Wait()
	start := time.Now()
	other, err := enter("127.0.0.4", never)
	if err != nil {
		t.Fatal(err)
	}
	if took := time.Since(start); took > authGracePeriod {
		t.Errorf("authentication was delayed by other clients for %v", took)
	}
	other.release()
	time.Sleep(10 * authGracePeriod)
	if ended.Load() == 0 {
		t.Error("no slow connection was evicted")
	}
	stop()
	synctest.Wait()
	checked.release()
	checked.release()
	if left := l.inUse(); left != 0 || len(l.from) != 0 || len(l.waiting) != 0 || len(l.evictable) != 0 || l.wanted != 0 || l.evictingBytes != 0 {
		t.Errorf("pool is not empty, %d bytes in use: %+v", left, l)
	}
}

// TestAuthPoolKeepsSlowClientsWithoutContention checks that a slow client is not evicted while no other client is waiting.
func TestAuthPoolKeepsSlowClientsWithoutContention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &NewBudget(MinBudget).preAuth
		var all []lease
		for range authPoolSize / protocol.MaxFrameBeforeAuth {
			slow, err := l.acquire(t.Context(), netip.Addr{}, protocol.MaxFrameBeforeAuth,
				func() { t.Error("a connection was evicted although no client was waiting") })
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, slow)
		}
		time.Sleep(5 * authGracePeriod)
		for _, slow := range all {
			slow.release()
		}
	})
}

func (l *authPool) inUse() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.used
}
