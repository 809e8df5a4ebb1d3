//go:build processes && linux

package failover

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
)

// A probe succeeds steadily if steadyCount operations started and succeeded within the last steadyPeriod, the latest of them within steadyGap.
const (
	steadyCount  = 4
	steadyPeriod = 6 * time.Second
	steadyGap    = time.Second
)

// noFailover is the outage of a probe that did not resume.
const noFailover = time.Duration(math.MaxInt64)

// probe records the results of a repeated operation on one partition, group or transactional ID.
type probe struct {
	kind      string    // the column in a table of results
	partition partition // its leader serves the operation

	mu        sync.Mutex
	successes []operation
	lastError string // empty after a success
	events    []string
}

type operation struct{ start, end time.Time }

func (p *probe) succeeded(start time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if took := time.Since(start); p.lastError != "" || took > produceTimeout {
		p.note("succeeded after " + seconds(took))
	}
	p.successes, p.lastError = append(p.successes, operation{start, time.Now()}), ""
}

func (p *probe) failed(message string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if message != p.lastError {
		p.note(message)
	}
	p.lastError = message
}

// note records an event. The caller holds p.mu.
func (p *probe) note(message string) {
	p.events = append(p.events, fmt.Sprintf("%s   %s (%v): %s", timestamp(time.Now()), p.kind, p.partition, message))
}

func (p *probe) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return fmt.Sprintf("%s (%v): %s", p.kind, p.partition, cmp.Or(p.lastError, "no error"))
}

// window is a period in which probes are observed.
type window struct {
	start          time.Time     // when the injection of the fault began
	minimum, limit time.Duration // bounds of the observation's duration
	maxLatency     time.Duration // if not 0, slower operations do not count as successes
}

// outcome is the result of an observation.
type outcome struct {
	outages map[string]time.Duration // the longest time without a success, by kind of probe
	stalled []string                 // descriptions of the probes that did not resume
}

// observe waits until all probes succeed steadily at the same time, or until the limit expires.
func (w window) observe(probes []*probe) outcome {
	injected := time.Now()
	for time.Sleep(w.minimum); ; time.Sleep(pollInterval) {
		o := outcome{outages: map[string]time.Duration{}}
		for _, p := range probes {
			outage := w.outage(p, injected, time.Now())
			o.outages[p.kind] = max(o.outages[p.kind], outage)
			if outage == noFailover {
				o.stalled = append(o.stalled, p.String())
			}
		}
		if len(o.stalled) == 0 || time.Since(injected) > w.limit {
			return o
		}
	}
}

// outage returns the probe's longest time without a success in the window. It returns noFailover unless the operations that started after the
// injection succeed steadily.
func (w window) outage(p *probe, injected, now time.Time) (longest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last, recent := w.start, 0
	for _, op := range p.successes {
		if op.end.Before(w.start) || w.maxLatency > 0 && op.end.Sub(op.start) >= w.maxLatency {
			continue
		}
		longest, last = max(longest, op.end.Sub(last)), op.end
		if op.start.After(injected) && now.Sub(op.start) < steadyPeriod {
			recent++
		}
	}
	if recent < steadyCount || now.Sub(last) > steadyGap {
		return noFailover
	}
	return longest
}

func (o outcome) String() string {
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(o.outages)) {
		parts = append(parts, kind+": "+seconds(o.outages[kind]))
	}
	return strings.Join(append([]string{strings.Join(parts, "; ")}, o.stalled...), "\n")
}

func seconds(d time.Duration) string {
	if d == noFailover {
		return "no failover"
	}
	return fmt.Sprintf("%.2f s", d.Seconds())
}
