//go:build processes

package bench

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// warmup bounds how long a side runs a workload before the measured rounds start.
type warmup struct{ min, max time.Duration }

var (
	// clusterWarmup is for the first run of a workload on six nodes. Six JVMs that share two cores need several minutes to compile their hot paths.
	clusterWarmup = warmup{2 * time.Minute, 6 * time.Minute}
	// nodeWarmup is for the first run of a workload on a single node or on a controller quorum, or on six nodes that have already run other workloads.
	nodeWarmup = warmup{time.Minute, 3 * time.Minute}
	// nextWarmup is for a variant of a workload that has already been warmed up.
	nextWarmup = warmup{20 * time.Second, 90 * time.Second}
)

const (
	// minImprovement is the fraction by which the cost of a round must fall for the warm-up to continue.
	minImprovement = 0.05
	// busyCompiler is the CPU usage of the JIT compilers, in cores, above which the warm-up continues. The cost of a round alone is too noisy to show
	// that the JVMs are still getting faster.
	busyCompiler = 0.05
)

// done reports whether the warm-up is over, given its duration so far, the cost of each round (lower is better), and the CPU usage of the JIT
// compilers in each round.
func (w warmup) done(elapsed time.Duration, costs, compilerCores []float64) bool {
	return elapsed >= w.max || elapsed >= w.min && !improving(costs) && !compiling(compilerCores)
}

// compiling reports whether the JIT compilers were busy in the last three rounds, by their median.
func compiling(cores []float64) bool {
	return len(cores) > 0 && medianOf(cores[max(0, len(cores)-3):]) > busyCompiler
}

// improving reports whether the last third of the rounds was cheaper than the third before it, by their medians. A window has at least two
// rounds and grows with the warm-up, so that neither an outlier nor a short plateau ends a long warm-up.
func improving(costs []float64) bool {
	n, window := len(costs), max(2, len(costs)/3)
	if n < 2*window {
		return true
	}
	return medianOf(costs[n-window:]) < (1-minImprovement)*medianOf(costs[n-2*window:n-window])
}

func medianOf(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// subject is a running node or cluster of one implementation.
type subject interface {
	implementation() side
	processes() []running
}

// compare warms up each subject with a workload and then runs the measured rounds, whose results it returns. The round function runs the workload
// once and returns its result and its cost (lower is better). The smoke test and the floor skip the warm-up.
//
// The subjects alternate, and the order is reversed after each round, so that changes in the speed of the machine affect both equally. The subject
// that is not measured stays up without client load. Suspending its processes would expire broker sessions and trigger elections, so compare logs
// the CPU time that it uses instead.
func compare[S subject, R any](t *testing.T, name string, subjects []S, w warmup, round func(S) (R, float64)) map[side][]R {
	t.Helper()
	for _, s := range subjects {
		if full && s.implementation() != floorProgram {
			warmUp(t, name, s, w, func() float64 {
				_, cost := round(s)
				return cost
			})
		}
	}
	results, costs := map[side][]R{}, map[side][]float64{}
	idleCPU, idleTime := map[side]float64{}, map[side]float64{}
	compilerCores := map[side][]float64{}
	order := slices.Clone(subjects)
	for range sizes.measuredRounds {
		for _, s := range order {
			before := column(order, func(other S) float64 { return cpuSeconds(t, other.processes()...) })
			compiled, start := compilerSeconds(s.processes()), time.Now()
			var result R
			var cost float64
			undisturbed(t, measuredInterference, func() { result, cost = round(s) })
			for i, other := range order {
				if of := other.implementation(); of != s.implementation() {
					idleCPU[of] += cpuSeconds(t, other.processes()...) - before[i]
					idleTime[of] += time.Since(start).Seconds()
				}
			}
			if of := s.implementation(); of == apache || of == apacheFlushed {
				compilerCores[of] = append(compilerCores[of], (compilerSeconds(s.processes())-compiled)/time.Since(start).Seconds())
			}
			results[s.implementation()] = append(results[s.implementation()], result)
			costs[s.implementation()] = append(costs[s.implementation()], cost)
		}
		slices.Reverse(order)
	}
	if full && len(compilerCores) > 0 {
		for _, s := range subjects {
			of := s.implementation()
			if cores := compilerCores[of]; cores != nil {
				noteCompiler(t, of, name, medianOf(cores))
			}
			t.Logf("%s: %s: measured costs %.3g; %.2f cores used during the other sides' rounds", of, name, costs[of], idleCPU[of]/idleTime[of])
		}
	}
	return results
}

// warmUp repeats a round until its cost stops falling and the JIT compilers are idle. The minimum duration does not apply to kvorum.
func warmUp(t *testing.T, name string, s subject, w warmup, round func() (cost float64)) {
	t.Helper()
	switch s.implementation() {
	case kvorum:
		w.min = 0
	case apacheFlushed: // The same JVMs have just run the workload without flushing.
		w = nextWarmup
	}
	var costs, compilerCores []float64
	var elapsed time.Duration
	for !w.done(elapsed, costs, compilerCores) {
		var cost, compiled float64
		took := undisturbed(t, warmupInterference, func() {
			before := compilerSeconds(s.processes())
			cost = round()
			compiled = compilerSeconds(s.processes()) - before
		})
		elapsed, costs, compilerCores = elapsed+took, append(costs, cost), append(compilerCores, compiled/took.Seconds())
	}
	t.Logf("%s: %s: warm-up took %v, still improving: %t, costs %.3g, JIT compiler cores %.2f",
		s.implementation(), name, elapsed.Round(time.Second), improving(costs), costs, compilerCores)
}

// compilerSeconds returns the CPU time that the JIT compiler threads of the nodes have used. It is 0 for kvorum's nodes. On a machine with many cores
// the JVM stops surplus compiler threads, whose time is then no longer counted.
func compilerSeconds(nodes []running) (seconds float64) {
	for _, n := range nodes {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", n.Process().PID()))
		for _, path := range threads {
			if stat := readStat(path); strings.Contains(stat.name, "CompilerThre") { // Linux truncates "C2 CompilerThread0" to 15 bytes
				seconds += stat.cpu
			}
		}
	}
	return seconds
}

// latencyCost is the geometric mean of p50 and p99 in milliseconds, so that a warm-up continues while either improves.
func latencyCost(latencies []time.Duration) float64 {
	return 1e3 * math.Sqrt(quantile(latencies, 0.5).Seconds()*quantile(latencies, 0.99).Seconds())
}

func TestWarmupEndsWhenRoundsStopImproving(t *testing.T) {
	w := warmup{min: time.Minute, max: 5 * time.Minute}
	for _, c := range []struct {
		name    string
		elapsed time.Duration
		costs   []float64
		want    bool
	}{
		{"no rounds", 0, nil, false},
		{"too few rounds", 2 * time.Minute, []float64{1, 1, 1}, false},
		{"plateau before the minimum", 59 * time.Second, []float64{1, 1, 1, 1}, false},
		{"plateau at the minimum", time.Minute, []float64{1, 1, 1, 1}, true},
		{"improving", 2 * time.Minute, []float64{100, 100, 94, 94}, false},
		{"improvement below the threshold", 2 * time.Minute, []float64{100, 100, 96, 96}, true},
		{"getting worse", 2 * time.Minute, []float64{1, 1, 2, 2}, true},
		{"short plateau in a long warm-up", 2 * time.Minute, []float64{20, 19, 18, 17, 16, 15, 14, 13, 12, 11, 10, 9, 8, 8, 8, 8}, false},
		{"plateau for half of the rounds", 2 * time.Minute, []float64{200, 150, 100, 90, 90, 90, 25, 25, 25, 25, 25, 25}, false},
		{"slow outlier while improving", 2 * time.Minute, []float64{20, 19, 18, 17, 16, 15, 14, 13, 12, 11, 10, 90}, false},
		{"fast outlier on a plateau", 2 * time.Minute, []float64{20, 15, 10, 8, 8, 8, 8, 8, 8, 8, 8, 1}, true},
		{"improving at the maximum", 5 * time.Minute, []float64{8, 4, 2, 1}, true},
	} {
		if got := w.done(c.elapsed, c.costs, nil); got != c.want {
			t.Errorf("%s: done(%v, %v) = %t, want %t", c.name, c.elapsed, c.costs, got, c.want)
		}
	}
}

func TestWarmupContinuesWhileTheCompilerIsBusy(t *testing.T) {
	w, level := warmup{min: time.Minute, max: 5 * time.Minute}, []float64{6, 6, 6, 6}
	for _, c := range []struct {
		name    string
		elapsed time.Duration
		cores   []float64
		want    bool
	}{
		{"busy", 2 * time.Minute, []float64{1, 1, 0.5, 0.2}, false},
		{"one idle round", 2 * time.Minute, []float64{1, 1, 0.5, 0}, false},
		{"idle", 2 * time.Minute, []float64{1, 0.2, 0.01, 0.02}, true},
		{"busy at the maximum", 5 * time.Minute, []float64{1, 1, 1, 1}, true},
	} {
		if got := w.done(c.elapsed, level, c.cores); got != c.want {
			t.Errorf("%s: done(%v, %v, %v) = %t, want %t", c.name, c.elapsed, level, c.cores, got, c.want)
		}
	}
}
