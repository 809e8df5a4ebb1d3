package bench

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// figure is one row of a result table.
type figure struct {
	table  string
	name   string
	values map[side]string
	number map[side]float64 // used for the ratio; 0 if the row has no ratio
}

var figures struct {
	sync.Mutex
	rows []*figure
}

// tables lists the generated tables of docs/reference/benchmarks.md. A run rewrites only the tables for which it has figures.
var tables = []string{"controllers", "node", "tls", "memory", "replication", "failover", "transactions", "groups", "requests"}

// tableOf returns the table that holds the figures of a test.
func tableOf(t testing.TB) string {
	switch {
	case t.Name() == "TestNodeTraffic/tls":
		return "tls"
	case strings.HasPrefix(t.Name(), "TestNodeMemory"):
		return "memory"
	case strings.HasPrefix(t.Name(), "TestNodeGroups"), strings.HasPrefix(t.Name(), "TestNodeShares"):
		return "groups"
	case strings.HasPrefix(t.Name(), "TestNodeRequests"):
		return "requests"
	case strings.HasPrefix(t.Name(), "TestNodeLifecycle"):
		return "node"
	case strings.HasPrefix(t.Name(), "TestReplicationTransactions"):
		return "transactions"
	case strings.HasPrefix(t.Name(), "TestReplicationFailover"), strings.HasPrefix(t.Name(), "TestReplicationCombined"):
		return "failover"
	case strings.HasPrefix(t.Name(), "TestReplication"):
		return "replication"
	}
	return "controllers"
}

// note records a value in the table of the test. Rows appear in the order in which they are first recorded.
func note(t testing.TB, s side, name string, number float64, value string) {
	t.Helper()
	t.Logf("%s: %s: %s", s, name, value)
	figures.Lock()
	defer figures.Unlock()
	i := slices.IndexFunc(figures.rows, func(f *figure) bool { return f.table == tableOf(t) && f.name == name })
	if i < 0 {
		i = len(figures.rows)
		figures.rows = append(figures.rows,
			&figure{table: tableOf(t), name: name, values: map[side]string{}, number: map[side]float64{}})
	}
	figures.rows[i].values[s], figures.rows[i].number[s] = value, number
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

// table formats one table as Markdown. It returns "" if the table has no figures.
func table(of string) string {
	var b strings.Builder
	for _, f := range figures.rows {
		if f.table != of {
			continue
		}
		if b.Len() == 0 {
			fmt.Fprintf(&b, "| | kvorum | %s | Ratio (kvorum : Apache Kafka) |\n|---|---|---|---|\n", apache)
		}
		ratio := ""
		if k, a := f.number[kvorum], f.number[apache]; k > 0 && a > 0 {
			factor := math.Max(k/a, a/k)
			if ratio = fmt.Sprintf("%.3g", factor); strings.Contains(ratio, "e") {
				ratio = fmt.Sprintf("%.0f", factor)
			}
			if k > a {
				ratio += " : 1"
			} else {
				ratio = "1 : " + ratio
			}
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", f.name, cmp.Or(f.values[kvorum], "-"), cmp.Or(f.values[apache], "-"), cmp.Or(ratio, "-"))
	}
	return b.String()
}

// describeRun describes the run that produced a table: the date, commit, command and machine.
func describeRun(of string, started time.Time, loadBefore string) string {
	commit, err := exec.Command("git", "describe", "--always", "--dirty", "--abbrev=12").Output()
	if err != nil {
		commit = []byte("unknown")
	}
	return fmt.Sprintf("%s, commit %s, `%s`, %s/%s with %d cores, %s; load average %s before the run and %s after it; duration %s.\n",
		started.UTC().Format("2006-01-02"), strings.TrimSpace(string(commit)), command(of), runtime.GOOS, runtime.GOARCH, runtime.NumCPU(),
		runtime.Version(),
		loadBefore, load(), time.Since(started).Round(time.Second))
}

// command returns the command that reproduces a table. It returns "make bench" if the run produced several tables.
func command(of string) string {
	switch {
	case !full:
		return "go test ./integration/bench"
	case of == "controllers" || slices.ContainsFunc(figures.rows, func(f *figure) bool { return f.table != of }):
		return "make bench"
	case of == "failover":
		return "make bench-replication"
	case of == "tls":
		return "make bench-closed"
	}
	return "make bench-" + of
}

// load returns the load average, which shows whether the machine was otherwise idle.
func load() string {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "unknown"
	}
	return strings.Join(strings.Fields(string(text))[:3], " ")
}

// marks returns the marker lines that enclose a table in docs/reference/benchmarks.md.
func marks(of string) (begin, end string) {
	return "<!-- figures of " + of + ": written by make bench -->\n", "<!-- end of the figures of " + of + " -->\n"
}

// write replaces the text between the markers of a table in the file at path.
func write(path, of, text string) error {
	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	begin, end := marks(of)
	before, rest, ok := strings.Cut(string(old), begin)
	_, after, ok2 := strings.Cut(rest, end)
	if !ok || !ok2 {
		return fmt.Errorf("%s does not contain the markers %q and %q", path, begin, end)
	}
	return os.WriteFile(path, []byte(before+begin+"\n"+text+"\n"+end+after), 0o644)
}

// TestMain prints the tables after the run. If KVORUM_BENCH_TABLE names a file and all tests pass, it also writes the tables into that file.
func TestMain(m *testing.M) {
	if childMain() {
		return
	}
	started, before := time.Now(), load()
	code := m.Run()
	for _, of := range tables {
		rows := table(of)
		if rows == "" {
			continue
		}
		text := describeRun(of, started, before) + "\n" + rows
		fmt.Print(text)
		if path := os.Getenv("KVORUM_BENCH_TABLE"); path != "" && code == 0 {
			if err := write(filepath.Join("..", "..", path), of, text); err != nil {
				fmt.Fprintln(os.Stderr, err)
				code = 1
			}
		}
	}
	os.Exit(code)
}
