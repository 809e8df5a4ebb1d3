package mirroring

import (
	"testing"
	"time"
)

func TestBandwidthLimitsTheAverageRate(t *testing.T) {
	const limit = 1 << 20
	for _, batchBytes := range []int{1, 10 * limit} { // The source returns a whole batch even if it exceeds the request's limit.
		var b bandwidth
		start := time.Unix(1000, 0)
		b.set(shareOf(3*limit, 2, 6), start)
		now, total := start, 0
		for now.Sub(start) < 10*time.Minute {
			wait, allowed := b.allow(maxResponseBytes, now)
			now = now.Add(wait + 100*time.Millisecond)
			b.spend(max(int(allowed), batchBytes), now)
			total += max(int(allowed), batchBytes)
		}
		if rate := float64(total) / now.Sub(start).Seconds(); rate < 0.97*limit || rate > 1.03*limit {
			t.Errorf("with batches of %d bytes the rate is %.0f, want %d", batchBytes, rate, limit)
		}
		b.set(0, now)
		if wait, allowed := b.allow(maxResponseBytes, now); wait != 0 || allowed != maxResponseBytes {
			t.Errorf("without a limit, a fetch waits for %v and may have %d bytes", wait, allowed)
		}
	}
}
