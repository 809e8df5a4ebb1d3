package console

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/groups"
	"kvorum/admin/security"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/internal/clock"
)

const (
	// The console retains maxSamples samples, taken every sampleInterval. They cover six hours, or longer on large clusters.
	maxSamples, sampleInterval = 720, 30 * time.Second
	// Large clusters are sampled less often, so that sampling takes at most 1/sampleCostFactor of the time, but at least once per maxSampleInterval.
	sampleCostFactor, maxSampleInterval = 200, 5 * time.Minute
	// watchIdle is how long sampling continues after the last page view. It equals the time range of the charts.
	watchIdle = maxSamples * sampleInterval
)

// sample is the cluster's activity at one point in time.
type sample struct {
	TimeMs int64 `json:"time_ms"`
	// Written is the records produced per second since the previous sample. Lag is the total lag of all groups.
	Written float64 `json:"written_per_second"`
	Lag     float64 `json:"lag"`
	// WrittenIncomplete and LagIncomplete specify that the value is a lower bound, because partitions or groups were unavailable.
	WrittenIncomplete bool `json:"written_per_second_incomplete,omitempty"`
	LagIncomplete     bool `json:"lag_incomplete,omitempty"`
	// AnswerMs is a broker's latency for a trivial request.
	AnswerMs float64 `json:"answer_ms"`
	// Node is set if a node hosts the console.
	Node *nodeSample `json:"node,omitempty"`
}

// chartHistory holds the samples of the last hours, oldest first.
type chartHistory struct {
	mu      sync.Mutex
	last    *groups.Totals
	served  *Served // node statistics at the time of last
	samples []sample
}

// add records a sample from the cluster's totals and, if s is not nil, the node's statistics. The first call only sets the baseline.
func (p *chartHistory) add(l *groups.Totals, s *Served) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, served := p.last, p.served
	p.last, p.served = l, s
	if before == nil || !l.Time.After(before.Time) {
		return
	}
	took := l.Time.Sub(before.Time)
	m := sample{
		TimeMs: l.Time.UnixMilli(), Written: float64(written(before, l)) / took.Seconds(), Lag: float64(l.Lag),
		AnswerMs: float64(l.Answer.Microseconds()) / 1000, LagIncomplete: l.LagIncomplete,
		WrittenIncomplete: before.UnavailablePartitions > 0 || l.UnavailablePartitions > 0,
	}
	if s != nil && served != nil {
		m.Node = s.since(served, took)
	}
	if len(p.samples) == maxSamples {
		p.samples = append(p.samples[:0], p.samples[1:]...)
	}
	p.samples = append(p.samples, m)
}

// written returns the number of records produced between two samples.
func written(before, now *groups.Totals) (n int64) {
	if now.UnavailablePartitions < before.UnavailablePartitions {
		return 0 // The whole log of a partition that has come back would count as new records.
	}
	for topic, end := range now.Ends {
		if was, exists := before.Ends[topic]; exists { // A new or restored topic has no baseline.
			n += max(0, end-was)
		}
	}
	return n
}

func (p *chartHistory) all() []sample {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]sample{}, p.samples...)
}

// Watch samples the cluster's activity until ctx is done, as long as the console was viewed within watchIdle. It connects with Access or, if Login is
// set, with Watcher. When ctx is done, Watch also ends the update streams of open pages.
func (c *Console) Watch(ctx context.Context) {
	defer c.livePages.end()
	access := func() admin.Access { return c.withCurrentBrokers(c.options.Access) }
	if len(c.options.Login) > 0 {
		if c.options.Watcher == nil {
			<-ctx.Done()
			return
		}
		access = func() admin.Access { return *c.options.Watcher }
	}
	for {
		select {
		case <-c.viewed:
		case <-ctx.Done():
			return
		}
		for last := time.Now(); time.Since(last) < watchIdle; {
			start := time.Now()
			c.collectSample(ctx, access())
			if !clock.Sleep(ctx, min(max(sampleInterval, sampleCostFactor*time.Since(start)), maxSampleInterval)) {
				return
			}
			select {
			case <-c.viewed:
				last = time.Now()
			default:
			}
		}
	}
}

// collectSample adds a sample to the history. If the cluster does not respond, the history has a gap.
func (c *Console) collectSample(ctx context.Context, access admin.Access) {
	cluster, err := admin.Connect(ctx, access)
	if err != nil {
		return
	}
	defer cluster.Close()
	l, err := groups.SumOffsets(ctx, cluster)
	if err != nil {
		return
	}
	var served *Served
	if c.options.Served != nil {
		s := c.options.Served()
		served = &s
	}
	c.lagHistory.Record(l.Time.UnixMilli(), l.Groups, !l.LagIncomplete)
	l.Groups = nil // The chart history retains l as its baseline.
	c.chartHistory.add(l, served)
}

// visibleSamples returns the samples that the user may see. If Login is set, that requires the DESCRIBE permission on the cluster.
func visibleSamples(v *web.Request) []sample {
	if len(consoleOf(v).options.Login) > 0 {
		if may, err := security.May(v.Ctx, v.Cluster, kmsg.ACLOperationDescribe); err != nil || !may {
			return []sample{}
		}
	}
	return consoleOf(v).chartHistory.all()
}

// loadSamples returns the samples after ?since=, a Unix time in milliseconds. Open charts use it to fetch only new samples.
func loadSamples(v *web.Request) ([]sample, error) {
	return samplesSince(v, visibleSamples(v), func(m sample) int64 { return m.TimeMs })
}

// samplesSince removes the samples up to ?since=.
func samplesSince[T any](v *web.Request, all []T, timeMs func(T) int64) ([]T, error) {
	text := v.URL.Query().Get("since")
	if text == "" {
		return all, nil
	}
	since, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return nil, web.BadRequest(fmt.Errorf("invalid since=%q: must be a Unix time in milliseconds", text))
	}
	return slices.DeleteFunc(all, func(m T) bool { return timeMs(m) <= since }), nil
}

// graphsOf returns the graphs that the samples have values for.
func graphsOf(all []sample) []graph {
	if len(all) == 0 || slices.ContainsFunc(all, func(m sample) bool { return m.Node == nil }) {
		return graphs
	}
	return slices.Concat(graphs, nodeGraphs)
}

// sortPrecision scales a fractional value to the integer by which a table sorts it.
const sortPrecision = 1000

func showSamples(v *web.Request, all []sample) markup.Part {
	shown := graphsOf(all)
	var lines [][]markup.Part
	for i := len(all) - 1; i >= 0; i-- {
		line := []markup.Part{markup.Text(widget.Time(all[i].TimeMs))}
		for _, g := range shown {
			value, incomplete := g.value(&all[i])
			line = append(line, web.Partial(widget.Quantity{Text: markup.Text(formatValue(value)), Value: int64(value * sortPrecision)}, incomplete))
		}
		lines = append(lines, line)
	}
	columns := widget.TextColumns("Time (UTC)")
	for _, g := range shown {
		columns = append(columns, widget.NumberColumns(g.name+", "+g.unit)...)
	}
	return v.Paging("").Table("Cluster activity", "No samples yet. Sampling starts with the first page view. If login is required, only a console on a "+
		"node collects samples, and viewing them requires the DESCRIBE permission on the cluster.", columns, lines)
}
