//go:build linux

package failover

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// table collects the outages of a benchmark's rounds. It is safe for concurrent use.
type table struct {
	title   string
	rows    []fault
	columns []string // kinds of probes

	mu       sync.Mutex
	outcomes map[string][]outcome // by fault name
}

func newTable(title string, rows []fault, columns ...string) *table {
	return &table{title: title, rows: rows, columns: columns, outcomes: map[string][]outcome{}}
}

// add records and prints the result of a round.
func (tb *table) add(f fault, round int, o outcome) {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	tb.outcomes[f.name] = append(tb.outcomes[f.name], o)
	fmt.Printf("round %d of %s (%s): %v\n", round+1, f.name, tb.title, o)
}

// print prints the table as Markdown.
func (tb *table) print() {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	fmt.Printf("\nLongest time without a success, median / worst (%s):\n\n", tb.title)
	fmt.Printf("| Fault | Rounds | %s |\n|---|---|%s\n", strings.Join(tb.columns, " | "), strings.Repeat("---|", len(tb.columns)))
	for _, f := range tb.rows {
		cells := []string{f.title, fmt.Sprint(len(tb.outcomes[f.name]))}
		for _, kind := range tb.columns {
			cells = append(cells, medianAndWorst(tb.outcomes[f.name], kind))
		}
		fmt.Printf("| %s |\n", strings.Join(cells, " | "))
	}
	fmt.Println()
}

// medianAndWorst formats a cell. The median of an even number of rounds is the higher of the two middle values.
func medianAndWorst(outcomes []outcome, kind string) string {
	var outages []time.Duration
	for _, o := range outcomes {
		if outage, measured := o.outages[kind]; measured {
			outages = append(outages, outage)
		}
	}
	if len(outages) == 0 {
		return "-"
	}
	slices.Sort(outages)
	return seconds(outages[len(outages)/2]) + " / " + seconds(slices.Max(outages))
}
