//go:build linux

package oracle

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
	"kvorum/internal/clock"
)

// The checks of `kvorum cluster health`.
const (
	FalselyHealthy timeline.Check = "healthy-while-broken"
	BadAdvice      timeline.Check = "recommended-command"
)

const healthInterval = 7 * time.Second

// HealthWatch checks that health reports each known problem, and collects the commands that it recommends.
type HealthWatch struct {
	Cluster *site.Cluster

	mu    sync.Mutex
	tried map[string]bool // by command line
}

// Run samples the health until the context ends.
func (w *HealthWatch) Run(ctx context.Context) {
	c, previous, lapses := w.Cluster, "", map[site.Problem]int{}
	for clock.Sleep(ctx, healthInterval) {
		asked := time.Now()
		h := c.Health(ctx)
		if outline := digits.ReplaceAllString(h.String(), ""); outline != previous && ctx.Err() == nil {
			previous = outline
			c.Site.Timeline.Note(c.Name, "%v", h)
		}
		for _, p := range c.Problems(asked) {
			if !h.Healthy || p.Warning != "" && h.Mentions(p.Warning) {
				delete(lapses, p)
			} else if lapses[p]++; lapses[p] > p.Lapses {
				c.Site.Timeline.Fail(FalselyHealthy, "health does not report that %s", p.Description)
			}
		}
		w.collect(h)
	}
}

var (
	digits = regexp.MustCompile(`\d+`)
	// A placeholder, such as TOPIC, is an argument that the operator must supply.
	placeholder = regexp.MustCompile(`\b[A-Z]{2,}\b`)
	// A report needs no arguments and changes nothing, so it must succeed at any time.
	report = regexp.MustCompile(`^[a-z -]+ (list|status|health|brokers|deleted|find-hanging)( -|$)`)
)

func (w *HealthWatch) collect(h site.Health) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.tried == nil {
		w.tried = map[string]bool{}
	}
	for _, f := range h.All() {
		for _, line := range site.Commands(f) {
			if !w.tried[line] {
				w.tried[line] = false
			}
		}
	}
}

// Audit tries each new command, with --dry-run if it has that flag. Its finding has ended, so the command may reject the state of the cluster, but
// not its own syntax. The commands for findings that last are run in earnest by steps.Converge.
func (w *HealthWatch) Audit(ctx context.Context) {
	c := w.Cluster
	for _, line := range w.takeUntried() {
		run := c.Run
		if strings.Contains(line, "server.properties") {
			run = c.Nodes()[0].Run
		}
		if strings.Contains(c.Query(ctx, "%s --help", line).Stdout, "  --dry-run ") {
			line += " --dry-run"
		}
		err := site.RetryFor(ctx, auditTimeout/3, func(ctx context.Context) error {
			result := run(ctx, "%s", line)
			if result.Unsupported() || result.Status == 1 && report.MatchString(line) && !placeholder.MatchString(line) {
				return result.Err()
			}
			return nil
		})
		if err != nil {
			c.Site.Timeline.Fail(BadAdvice, "%v", err)
		}
	}
}

func (w *HealthWatch) takeUntried() (lines []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, line := range slices.Sorted(maps.Keys(w.tried)) {
		if !w.tried[line] {
			w.tried[line], lines = true, append(lines, line)
		}
	}
	return lines
}
