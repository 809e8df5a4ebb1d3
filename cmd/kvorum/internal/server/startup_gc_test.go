package server

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"
)

// TestStartupGCEndsWithLargeHeap checks that GOGC is restored when the heap of a starting node grows large.
func TestStartupGCEndsWithLargeHeap(t *testing.T) {
	t.Setenv("GOGC", "")
	before := debug.SetGCPercent(100)
	defer debug.SetGCPercent(before)
	now := func() uint64 { // debug.SetGCPercent also returns the value, but would overwrite a concurrent change
		sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	reduceStartupGC(time.Hour)
	if got := now(); got != startGC {
		t.Errorf("GOGC is %d during startup, want %d", got, startGC)
	}
	much := make([]byte, 2*startHeap)
	for deadline := time.Now().Add(time.Minute); now() != 100; {
		if time.Now().After(deadline) {
			t.Fatalf("GOGC stays %d with %d bytes in use", now(), len(much))
		}
		runtime.GC()
	}
	runtime.KeepAlive(much)
}
