package console

import (
	"math"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/admin/groups"
	"kvorum/console/markup"
)

func TestChartHistoryIsBounded(t *testing.T) {
	p, now := chartHistory{}, time.UnixMilli(0)
	for i := range int64(2 * maxSamples) {
		ends := map[string]int64{"orders": 300 * i}
		if i%2 == 1 {
			ends["restored"] = 1 << 40
		}
		p.add(&groups.Totals{Time: now, Ends: ends, Lag: i, Answer: time.Millisecond}, nil)
		now = now.Add(30 * time.Second)
	}
	all := p.all()
	if len(all) != maxSamples || all[len(all)-1].Lag != 2*maxSamples-1 {
		t.Fatalf("got %d samples, the last is %+v", len(all), all[len(all)-1])
	}
	for _, m := range all {
		if m.Written != 10 || m.AnswerMs != 1 {
			t.Fatalf("%+v", m)
		}
	}
	figures := string(markup.Page("", markup.El("main", charts(all))))
	if strings.Count(figures, "<figure") != len(graphs) || !strings.Contains(figures, ">10.0 records/s<") ||
		!strings.Contains(figures, "max 10.0 from 06:00 to 11:59 UTC") || len(figures) > 10_000 {
		t.Errorf("%d bytes: %s", len(figures), figures)
	}
}

func TestClusterTotals(t *testing.T) {
	t.Parallel()
	c, _ := openShared(t)
	cluster, err := admin.Connect(t.Context(), c.options.Access)
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	l, err := groups.SumOffsets(t.Context(), cluster)
	if err != nil || l.Ends["orders"] != 2 || l.Lag != 2 || l.Answer <= 0 {
		t.Errorf("%+v, %v", l, err)
	}
}

// TestNodeSamples checks that rates and latencies cover only the interval between two samples.
func TestNodeSamples(t *testing.T) {
	p, all := chartHistory{}, math.Inf(1)
	for i, s := range []*Served{
		{Requests: 1000, Writes: map[float64]uint64{0.001: 0, 0.002: 900, 0.004: 900, all: 1000}},
		{Requests: 1300, Writes: map[float64]uint64{0.001: 98, 0.002: 999, 0.004: 1000, all: 1100}},
		{Requests: 1300, Writes: map[float64]uint64{0.001: 98, 0.002: 999, 0.004: 1000, all: 1100}},
		{Requests: 1301, Writes: map[float64]uint64{0.001: 98, 0.002: 999, 0.004: 1000, all: 1101}},
	} {
		p.add(&groups.Totals{Time: time.UnixMilli(int64(i) * 30_000)}, s)
	}
	for i, want := range []nodeSample{{10, 2}, {0, 0}, {1.0 / 30, 4}} {
		if got := *p.all()[i].Node; got != want {
			t.Errorf("sample %d: got %+v, want %+v", i, got, want)
		}
	}
	if figures := string(markup.Page("", markup.El("main", charts(p.all())))); strings.Count(figures, "<figure") != len(graphs)+len(nodeGraphs) {
		t.Errorf("charts are missing: %s", figures)
	}
}
