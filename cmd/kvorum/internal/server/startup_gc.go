package server

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// A starting node loads a lot of long-lived data. With the default GOGC, the garbage collector would scan all of it each time the heap doubles, which
// takes a fifth of the startup CPU time with 20,000 topics.

const (
	// startGC is the GOGC value during startup.
	startGC = 400
	// startGCDuration is how long startGC applies. It ends earlier if the live heap exceeds startHeap bytes, because the heap can grow to five times its live
	// size.
	startGCDuration = 10 * time.Second
	startHeap       = 64 << 20
)

// reduceStartupGC reduces the garbage collection frequency during startup, for at most the given duration. It does nothing if GOGC is set.
func reduceStartupGC(maxDuration time.Duration) {
	if os.Getenv("GOGC") != "" {
		return
	}
	before := debug.SetGCPercent(startGC)
	end := sync.OnceFunc(func() { debug.SetGCPercent(before) })
	time.AfterFunc(maxDuration, end)
	afterCollection(func() (again bool) {
		if liveHeap() <= startHeap {
			return true
		}
		end()
		return false
	})
}

// afterCollection calls f after each garbage collection until f returns false.
func afterCollection(f func() (again bool)) {
	type canary struct{ _ [64]byte }
	runtime.SetFinalizer(new(canary), func(*canary) {
		if f() {
			afterCollection(f)
		}
	})
}

// liveHeap returns the size of the live heap after the last garbage collection, in bytes.
func liveHeap() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
