//go:build processes

package bench

import (
	"testing"
	"time"
)

// Limits on the CPU usage of unrelated processes, in cores, above which a round is discarded and repeated.
const (
	warmupInterference   = 0.5
	measuredInterference = 0.08
)

// undisturbed repeats a round until unrelated processes use at most limit cores during it, and returns the duration of that round. It fails the
// test if the machine stays busy for ten minutes. The smoke test runs the round once.
func undisturbed(t *testing.T, limit float64, round func()) time.Duration {
	t.Helper()
	if !full {
		round()
		return 0
	}
	for first := time.Now(); time.Since(first) < 10*time.Minute; {
		before, start := unrelatedCPU(), time.Now()
		round()
		took := time.Since(start)
		cores := (unrelatedCPU() - before) / took.Seconds()
		if cores <= limit {
			return took
		}
		t.Logf("repeating a round: unrelated processes used %.2f cores", cores)
	}
	t.Fatalf("unrelated processes have used more than %.2f cores for ten minutes; run the benchmarks on an idle machine", limit)
	return 0
}

// awaitIdleMachine waits for a second without unrelated load. It precedes measurements that cannot be repeated, such as a cold start.
func awaitIdleMachine(t *testing.T) {
	t.Helper()
	if full {
		undisturbed(t, measuredInterference, func() { time.Sleep(time.Second) })
	}
}

// awaitIdleNodes waits until the nodes use little CPU time apart from JIT compilation, for at most a minute. Brokers create and delete logs after
// they have responded, and that work would otherwise slow down the next round.
func awaitIdleNodes(t *testing.T, nodes []running) {
	t.Helper()
	const interval, busyCores = 1500 * time.Millisecond, 0.3 // the interval exceeds log.segment.delete.delay.ms in nodeProperties
	used := func() float64 { return cpuSeconds(t, nodes...) - compilerSeconds(nodes) }
	for started := time.Now(); full && time.Since(started) < time.Minute; {
		before := used()
		time.Sleep(interval)
		if used()-before < busyCores*interval.Seconds() {
			return
		}
	}
}

// unrelatedCPU returns the CPU seconds used by user processes outside this process's session, including their terminated children. It returns 0 on
// systems without /proc.
func unrelatedCPU() (seconds float64) {
	session := readStat("/proc/self/stat").session
	for _, stat := range readAllStats() {
		if stat.session != session && stat.session != "0" { // kernel threads are in session 0
			seconds += stat.cpu + stat.childCPU
		}
	}
	return seconds
}
