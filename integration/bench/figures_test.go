//go:build processes

package bench

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"kvorum/integration/kit/figures"
)

// noteCompiler records how busy Apache Kafka's JIT compilers were during the measured rounds of a workload, which shows whether the warm-up was enough.
func noteCompiler(t testing.TB, s side, workload string, cores float64) {
	t.Helper()
	t.Logf("%s: %s: the JIT compilers used %.2f cores during the measured rounds", s, workload, cores)
	if cores > 2*busyCompiler {
		text := fmt.Sprintf("its JIT compilers still used %.2f cores, so it may do better after a longer warm-up", cores)
		figures.Record(t, figures.Figure{Row: workload, Column: figures.Column(s), Text: text, Remark: true})
	}
}

// note records a figure. The number is for the ratio, and is 0 if the row has none.
func note(t testing.TB, s side, name string, number float64, value string) {
	t.Helper()
	figures.Record(t, figures.Figure{Row: name, Column: figures.Column(s), Number: number, Text: value})
}

func noteDuration(t testing.TB, s side, name string, d time.Duration) {
	t.Helper()
	note(t, s, name, d.Seconds(), short(d))
}

// noteSpread records the minimum, median and maximum of the durations, followed by their count.
func noteSpread(t testing.TB, s side, name string, all []time.Duration) {
	t.Helper()
	all = slices.Sorted(slices.Values(all))
	median := all[len(all)/2]
	note(t, s, name, median.Seconds(),
		fmt.Sprintf("%s / %s / %s (%d)", short(all[0]), short(median), short(all[len(all)-1]), len(all)))
}

// noteLatency records the p50 and the p99 of latencies in a row each.
func noteLatency(t *testing.T, s side, name string, latencies []time.Duration) {
	t.Helper()
	noteDuration(t, s, name+", p50", quantile(latencies, 0.5))
	noteDuration(t, s, name+", p99", quantile(latencies, 0.99))
}

// notePerSecond records the median rate of the rounds, with the minimum and the maximum.
func notePerSecond(t *testing.T, s side, name string, rates []float64) {
	t.Helper()
	lowest, median, highest := spread(rates)
	note(t, s, name, median, fmt.Sprintf("%.0f/s (%.0f-%.0f)", median, lowest, highest))
}

// notePercent records the median of the rounds' fractions as a percentage, with the minimum and the maximum.
func notePercent(t *testing.T, s side, name, unit string, fractions []float64) {
	t.Helper()
	lowest, median, highest := spread(fractions)
	note(t, s, name, median, fmt.Sprintf("%.0f %%%s (%.0f-%.0f)", 100*median, unit, 100*lowest, 100*highest))
}

// column returns one value from the result of each round.
func column[R, V any](rounds []R, value func(R) V) (values []V) {
	for _, r := range rounds {
		values = append(values, value(r))
	}
	return values
}

// sample is the rate of one round and the CPU time that the nodes used per unit of work.
type sample struct{ rate, cpu float64 }

func (s sample) getRate() float64 { return s.rate }
func (s sample) getCPU() float64  { return s.cpu }

// short formats a duration with three significant digits.
func short(d time.Duration) string {
	switch {
	case d >= time.Second:
		return fmt.Sprintf("%.3g s", d.Seconds())
	case d >= time.Millisecond:
		return fmt.Sprintf("%.3g ms", float64(d.Microseconds())/1e3)
	}
	return fmt.Sprintf("%.3g µs", float64(d.Nanoseconds())/1e3)
}

func quantile(all []time.Duration, q float64) time.Duration {
	slices.Sort(all)
	return all[min(len(all)-1, int(q*float64(len(all))))]
}
