package listener

import (
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"

	"kvorum/listener/quota"
)

// TestNoQuotasThrottleNothing checks that nil and empty Quotas impose no limits.
func TestNoQuotasThrottleNothing(t *testing.T) {
	now := time.Now()
	for name, q := range map[string]*Quotas{"nil": nil, "without limits": NewQuotas(quota.DefaultWindow)} {
		if q.record(quota.Produce, "", "", 1e12, now) != 0 || q.connect(netip.Addr{}, now) != 0 || q.limited("u", "c") {
			t.Errorf("%s: a client is throttled", name)
		}
		q.undo(quota.Produce, "", "", 1, now)
		if _, ok := q.maxPerWindow(quota.Fetch, "", ""); ok {
			t.Errorf("%s: Fetch size is limited", name)
		}
	}
}

// TestQuotasAreShared checks that no usage is lost if connections record concurrently while the limits are republished.
func TestQuotasAreShared(t *testing.T) {
	q := quotas(t, brief, "user=u producer_byte_rate 100")
	limits := q.limits.Load()
	now := time.Now()
	var all sync.WaitGroup
	for i := range 4 {
		all.Go(func() {
			for range 200 {
				q.Publish(limits)
				q.record(quota.Produce, "u", fmt.Sprint(i), 1, now)
			}
		})
	}
	all.Wait()
	// 800 bytes were recorded in a 1 s window with a quota of 100 bytes per second.
	if wait := q.record(quota.Produce, "u", "c", 0, now); wait != 7*time.Second {
		t.Errorf("throttle time after 800 bytes at 100 B/s is %v, want 7s", wait)
	}
}
