//go:build processes

package bench

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// minRatio is the lowest ratio to the baseline's rate that does not count as a regression.
const minRatio = 0.98

// TestCommits compares the produce and consume throughput of this tree with a baseline commit in alternating pairs, on one node and on six nodes with
// replication factor 3. It fails if the entire 95% confidence interval of a ratio is below minRatio.
//
// KVORUM_BENCH_COMMIT names the baseline commit or the path of a binary, and KVORUM_BENCH_PAIRS sets the number of pairs. Without a baseline, the
// smoke test compares the binary with itself.
func TestCommits(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_COMMIT")
	onOneAndSix(t, func(t *testing.T, name string, nodes map[string]target) {
		comparePairs(t, name, sizes.pairBytes/int(nodes["now"].replicas), nodes)
	})
}

// onOneAndSix runs a comparison first on a single node of each commit and then on six nodes of each commit.
func onOneAndSix(t *testing.T, compare func(t *testing.T, name string, nodes map[string]target)) {
	t.Helper()
	before, now := baselineBinary(t), cluster.Binary(t)
	for _, c := range []struct {
		name  string
		start func(t *testing.T, binary string) target
	}{{"one node", startOne}, {"six nodes with 3 replicas", startSix}} {
		t.Run(c.name, func(t *testing.T) {
			compare(t, c.name, map[string]target{"before": c.start(t, before), "now": c.start(t, now)})
		})
	}
}

// alternate measures two sides in pairs. It reverses the order after each pair, so that neither side always runs first.
func alternate[S any](pairs int, first, second S, measure func(pair int, side S)) {
	order := []S{first, second}
	for pair := range pairs {
		for _, side := range order {
			measure(pair, side)
		}
		slices.Reverse(order)
	}
}

// TestCommitsRequests compares the CPU time per small request with the baseline. It fails on a statistically significant increase.
func TestCommitsRequests(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_COMMIT")
	before, now := baselineBinary(t), cluster.Binary(t)
	nodes := map[string]target{"before": startOne(t, before), "now": startOne(t, now)}
	for _, load := range sizes.requests {
		per := map[string][]float64{}
		alternate(sizes.pairs, "now", "before", func(pair int, which string) {
			l := load
			l.topic = fmt.Sprintf("small-%d-%d", l.pairs, pair)
			per[which] = append(per[which], max(1e-9, l.run(t, nodes[which], sizes.requestRound).perRequest))
		})
		low, middle, high := interval(per["now"], per["before"])
		_, a, _ := spread(per["now"])
		_, b, _ := spread(per["before"])
		t.Logf("%d connections: %.0f µs per request, baseline %.0f µs; ratio %.3f (95%% CI %.3f to %.3f, %d pairs)",
			2*load.pairs, a*1e6, b*1e6, middle, low, high, sizes.pairs)
		if full && low > 1/minRatio {
			t.Errorf("small requests use more CPU time than in the baseline")
		}
	}
}

// baselineBinary returns the path of the baseline binary.
func baselineBinary(t *testing.T) string {
	t.Helper()
	if n, err := strconv.Atoi(os.Getenv("KVORUM_BENCH_PAIRS")); err == nil {
		sizes.pairs = n
	}
	named := os.Getenv("KVORUM_BENCH_COMMIT")
	if file, err := os.Stat(named); err == nil && file.Mode().IsRegular() {
		return named
	}
	if named == "" {
		if full {
			testtier.Manual(t, "KVORUM_BENCH_COMMIT")
		}
		return cluster.Binary(t)
	}
	binary, commit, err := cluster.BuildCommit(named)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("baseline: %s", commit)
	return binary
}

func startOne(t *testing.T, binary string) target {
	return startOneWith(t, binary, propertiesOf(t, binary))
}

func startOneWith(t *testing.T, binary string, properties map[string]string) target {
	node := cluster.FormatSingleOf(t.Context(), t, binary, properties)
	node.StartReady(t.Context(), t)
	return target{node.Bootstrap, 1, []running{node}}
}

func startSix(t *testing.T, binary string) target {
	c := formatSixOf(t, binary)
	c.start(t)
	return target{c.clients[0], 3, c.processes()}
}

// comparePairs runs the throughput workload on both commits in alternating pairs. The first pair is a warm-up.
func comparePairs(t *testing.T, name string, bytes int, nodes map[string]target) {
	t.Helper()
	var memory pageCache
	warm, measured := &rates{}, map[string]*rates{"now": {}, "before": {}}
	alternate(sizes.pairs+1, "now", "before", func(pair int, which string) {
		into := measured[which]
		if pair == 0 {
			into = warm
		}
		memory.fill(t)
		nodes[which].transfer(t, into, fmt.Sprintf("pair-%d", pair), 1024, bytes)
	})
	a, b := measured["now"], measured["before"]
	compareRates(t, name+", produce", a.produce, b.produce)
	compareRates(t, name+", consume", a.consume, b.consume)
	if !full {
		return // the smoke test uses too little CPU time to measure
	}
	for _, cpu := range []struct {
		what        string
		now, before []float64
	}{{"produce", a.produceCPU, b.produceCPU}, {"consume", a.consumeCPU, b.consumeCPU}} {
		low, middle, high := interval(cpu.now, cpu.before)
		t.Logf("%s, CPU time of %s: ratio %.3f (95%% CI %.3f to %.3f)", name, cpu.what, middle, low, high)
	}
}

func compareRates(t *testing.T, what string, now, before []float64) {
	t.Helper()
	low, middle, high := interval(now, before)
	_, a, _ := spread(slices.Clone(now))
	_, b, _ := spread(slices.Clone(before))
	t.Logf("%s: %.0f MB/s, baseline %.0f MB/s; ratio %.3f (95%% CI %.3f to %.3f, %d pairs)", what, a/1e6, b/1e6, middle, low, high, len(now))
	if full && high < minRatio {
		t.Errorf("%s is slower than the baseline: the ratio is below %.2f", what, minRatio)
	}
}

// student holds the 97.5% quantiles of Student's t-distribution, indexed by the degrees of freedom minus one. Larger samples use the last value,
// which is slightly conservative.
var student = []float64{12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.160, 2.145, 2.131, 2.120,
	2.110, 2.101, 2.093}

// interval returns the geometric mean of the ratios a[i]/b[i] and its 95% confidence interval. It works on logarithms, so swapping a and b inverts
// the interval. The interval of a single pair is unbounded.
func interval(a, b []float64) (low, middle, high float64) {
	n := float64(len(a))
	logs, mean, square := make([]float64, len(a)), 0.0, 0.0
	for i := range a {
		logs[i] = math.Log(a[i] / b[i])
		mean += logs[i] / n
	}
	if len(a) < 2 {
		return 0, math.Exp(mean), math.Inf(1)
	}
	for _, l := range logs {
		square += (l - mean) * (l - mean)
	}
	half := student[min(len(a)-2, len(student)-1)] * math.Sqrt(square/(n-1)/n)
	return math.Exp(mean - half), math.Exp(mean), math.Exp(mean + half)
}

// TestInterval checks three ratios whose logarithms are -0.1, 0 and 0.1, and then a single pair.
func TestInterval(t *testing.T) {
	low, middle, high := interval([]float64{math.Exp(-0.1), 2, 3 * math.Exp(0.1)}, []float64{1, 2, 3})
	if math.Abs(low-0.780) > 0.001 || math.Abs(middle-1) > 1e-9 || math.Abs(high-1.282) > 0.001 {
		t.Errorf("got %.3f (%.3f to %.3f), want 1 (0.780 to 1.282)", middle, low, high)
	}
	if low, middle, high = interval([]float64{3}, []float64{2}); low != 0 || math.Abs(middle-1.5) > 1e-9 || !math.IsInf(high, 1) {
		t.Errorf("one pair: got %.3f (%.3f to %.3f), want 1.5 (0 to +Inf)", middle, low, high)
	}
}
