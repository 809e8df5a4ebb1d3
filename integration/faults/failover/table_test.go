//go:build processes && linux

package failover

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/integration/kit/figures"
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

// record passes the median outages of each application's roles to `make bench`. limit is how long a round waited for the applications.
func (tb *table) record(t *testing.T, implementation string, applications []application, limit time.Duration) {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	column := map[string]figures.Column{kvorum: figures.Kvorum, apache: figures.Apache}[implementation]
	for _, f := range tb.rows {
		for _, a := range applications {
			var cells []string
			for _, role := range a.roles() {
				switch outages := sortedOutages(tb.outcomes[f.name], a.name+" "+role); {
				case len(outages) == 0: // The rounds have failed.
					return
				case outages[len(outages)/2] == noFailover:
					cells = append(cells, fmt.Sprintf("over %.0f", limit.Seconds()))
				default:
					cells = append(cells, fmt.Sprintf("%.1f", outages[len(outages)/2].Seconds()))
				}
			}
			figures.Record(t, figures.Figure{Row: f.title + ": " + a.title, Column: column, Text: strings.Join(cells, " / ") + " s"})
		}
	}
}

// medianAndWorst formats a cell. The median of an even number of rounds is the higher of the two middle values.
func medianAndWorst(outcomes []outcome, kind string) string {
	outages := sortedOutages(outcomes, kind)
	if len(outages) == 0 {
		return "-"
	}
	return seconds(outages[len(outages)/2]) + " / " + seconds(slices.Max(outages))
}

func sortedOutages(outcomes []outcome, kind string) (outages []time.Duration) {
	for _, o := range outcomes {
		if outage, measured := o.outages[kind]; measured {
			outages = append(outages, outage)
		}
	}
	slices.Sort(outages)
	return outages
}
