//go:build planted && linux && (amd64 || arm64)

package quota

import (
	"path/filepath"
	"testing"
	"time"

	"kvorum/internal/clock/jump"
)

// TestRatesIgnoreClockJumps checks that setting the wall clock back does not extend throttling, and that setting it forward does not end throttling
// early.
func TestRatesIgnoreClockJumps(t *testing.T) {
	path := filepath.Join(t.TempDir(), "clock")
	if err := jump.Set(path, 0); err != nil {
		t.Fatal(err)
	}
	if err := jump.Follow(path); err != nil {
		t.Fatal(err)
	}
	set := func(by time.Duration) {
		if err := jump.Set(path, by); err != nil {
			t.Fatal(err)
		}
	}
	meter := Meter{Window: Window{Samples: 2, Length: time.Minute}, Bound: 1000}
	if wait := meter.Record(120_000_000, time.Now()); wait == 0 {
		t.Fatal("a rate above its bound was not throttled")
	}
	set(time.Hour)
	if wait := meter.Wait(time.Now()); wait == 0 {
		t.Error("setting the clock forward ended the throttling")
	}
	set(0)
	bucket := New(Window{Samples: 2, Length: 5 * time.Millisecond})
	bucket.Publish(limits(t, "user=u: controller_mutation_rate 1000"))
	if wait, _ := bucket.Mutate("u", "", 20, false, time.Now()); wait == 0 {
		t.Fatal("overspending the bucket was not throttled")
	}
	set(-time.Hour)
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(time.Millisecond) { // wait for the bucket to refill
		if _, allowed := bucket.Mutate("u", "", 1, true, time.Now()); allowed {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("setting the clock back stopped the bucket from refilling")
		}
	}
}
