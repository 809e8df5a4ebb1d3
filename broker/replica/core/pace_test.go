package core

import (
	"math"
	"testing"
	"time"
)

func TestPaceReachesTheRateInSmallRequests(t *testing.T) {
	const limit, period = 1 << 20, 10 * time.Second
	for name, c := range map[string]struct {
		rate        float64
		roundTrip   time.Duration
		batch       int
		wantRequest int
	}{
		"low rate":         {rate: 1e6, roundTrip: time.Millisecond, batch: 1000, wantRequest: minPacedBytes},
		"high rate":        {rate: 50e6, roundTrip: time.Millisecond, batch: 1000, wantRequest: 500_000},
		"distant leader":   {rate: 10e6, roundTrip: 50 * time.Millisecond, batch: 1000, wantRequest: 500_000},
		"large batches":    {rate: 10e6, roundTrip: time.Millisecond, batch: 900_000, wantRequest: 900_000},
		"rate above limit": {rate: 200e6, roundTrip: time.Millisecond, batch: 1000, wantRequest: limit},
	} {
		t.Run(name, func(t *testing.T) {
			var p Pace
			start, total, requested := time.Unix(1, 0), 0, 0
			for now := start; now.Sub(start) < period; {
				requested = p.Request(c.rate, limit)
				r := PacedResponse{Bytes: max(requested/c.batch, 1) * c.batch, SentAt: now, ReceivedAt: now.Add(c.roundTrip)}
				total, now = total+r.Bytes, r.ReceivedAt
				if wait := p.Record(c.rate, r); wait > 0 {
					now = now.Add(wait + 2*time.Millisecond) // Timers fire late.
				}
			}
			if got := float64(total) / period.Seconds(); math.Abs(got-c.rate) > 0.02*c.rate || requested != c.wantRequest {
				t.Errorf("copied %.0f bytes per second in requests of %d bytes, want %.0f and %d", got, requested, c.rate, c.wantRequest)
			}
		})
	}
}

func TestPaceDiscardsLittleOfResponsesWithPartialBatches(t *testing.T) {
	const rate, batch = 1e6, 33_000
	var p Pace
	received, discarded := 0, 0
	for range 100 {
		bytes := p.Request(rate, 1<<20)
		p.Record(rate, PacedResponse{Bytes: bytes, PartialBytes: bytes % batch})
		received, discarded = received+bytes, discarded+bytes%batch
	}
	if discarded > received/15 {
		t.Errorf("discarded %d of %d bytes", discarded, received)
	}
}

func TestPaceGrowsRequestsThatReturnNothing(t *testing.T) {
	var p Pace
	for _, want := range []int{64 << 10, 128 << 10, 256 << 10, 512 << 10, 1 << 20, 1 << 20} {
		if got := p.Request(1e6, 1<<20); got != want || p.Record(1e6, PacedResponse{}) != 0 {
			t.Fatalf("requested %d bytes, want %d and no wait", got, want)
		}
	}
}

func TestPaceEndsAtTheHighWatermark(t *testing.T) {
	var p Pace
	now := time.Unix(1, 0)
	bytes := p.Request(1e6, 1<<20)
	if wait := p.Record(1e6, PacedResponse{Bytes: bytes, CaughtUp: true, SentAt: now, ReceivedAt: now}); wait != 0 || p.Request(1e6, 1<<20) != 1<<20 {
		t.Errorf("a replica that has caught up waits %v and requests %d bytes", wait, p.Request(1e6, 1<<20))
	}
}

func TestPaceHandlesExtremeRates(t *testing.T) {
	for _, rate := range []float64{0, 1, math.MaxInt64} {
		var p Pace
		now := time.Unix(1, 0)
		for range 3 {
			bytes := p.Request(rate, 1<<20)
			wait := p.Record(rate, PacedResponse{Bytes: bytes, SentAt: now, ReceivedAt: now})
			if bytes < minPacedBytes || bytes > 1<<20 || wait > maxPaceWait {
				t.Fatalf("rate %v: requested %d bytes and waited %v", rate, bytes, wait)
			}
			now = now.Add(wait)
		}
	}
}
