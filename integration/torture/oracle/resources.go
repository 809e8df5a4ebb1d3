//go:build linux

package oracle

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/admin/health"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
	"kvorum/internal/clock"
)

// The checks of a whole run.
const (
	Grows       timeline.Check = "unbounded-growth"
	TaskNotDone timeline.Check = "periodic-task"
)

const scrapeInterval, scrapesPerWalk = 10 * time.Second, 3

// processMetrics are the resources of a process, with the increase that a change of its roles and replicas can explain.
var processMetrics = map[string]float64{"go_goroutines": 150, "process_open_fds": 200, "go_memstats_heap_alloc_bytes": 32 << 20}

// The other resources can increase by these amounts.
const seriesSlack, fileSlack, byteSlack = 300, 200, 128 << 10

// Resources samples the metrics and the disks of all nodes.
type Resources struct {
	Site *site.Site
	// Table receives each sample as a line with the seconds since the start, the resource and the value.
	Table io.Writer

	mu     sync.Mutex
	trends map[string]*trend
	tasks  age.Tasks
	// blocked has the partitions whose retention a fast clock has blocked, according to health. The guarantee lets them grow.
	blocked map[*site.Cluster][]string
}

// Run takes samples until the context ends.
func (r *Resources) Run(ctx context.Context) {
	for i := 0; clock.Sleep(ctx, scrapeInterval); i++ {
		if r.scrapeAll(ctx); i%scrapesPerWalk == 0 {
			r.walkDisks()
		}
	}
}

// Audit takes a sample while all nodes are running.
func (r *Resources) Audit(ctx context.Context) {
	r.scrapeAll(ctx)
	if slices.ContainsFunc(r.Site.Clusters(), hadFastClock) { // A mirror copies the timestamps to the other cluster.
		for _, c := range r.Site.Clusters() {
			r.recordBlocked(c, c.Health(ctx))
		}
	}
}

func hadFastClock(c *site.Cluster) bool {
	_, fast := c.ClockErrors(time.Time{})
	return fast > time.Hour
}

func (r *Resources) recordBlocked(c *site.Cluster, h site.Health) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.blocked == nil {
		r.blocked = map[*site.Cluster][]string{}
	}
	if i := slices.IndexFunc(h.Warnings, func(f health.Finding) bool { return f.Kind == "future-timestamps" }); i >= 0 {
		r.blocked[c] = h.Warnings[i].Partitions
	} else if h.Healthy { // Otherwise a broker may not have reported.
		delete(r.blocked, c)
	}
}

var liveSegmentFile = regexp.MustCompile(`/([^_/][^/]*)/\d{20}\.[a-z]+$`)

func (r *Resources) isBlockedSegment(c *site.Cluster, path string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	match := liveSegmentFile.FindStringSubmatch(path)
	return match != nil && slices.Contains(r.blocked[c], match[1])
}

func (r *Resources) scrapeAll(ctx context.Context) {
	for _, n := range r.Site.Nodes() {
		series, err := scrape(ctx, n.MetricsAddress())
		if err != nil {
			continue // The node has a fault.
		}
		process := fmt.Sprintf("%v (started at %s)", n, time.Unix(int64(series["process_start_time_seconds"]), 0).Format(time.TimeOnly))
		for name, slack := range processMetrics {
			r.add(name+" of "+process, series[name], slack)
		}
		r.add("metric series of "+process, countSeries(series), seriesSlack)
		r.mu.Lock()
		r.tasks.Observe(series)
		r.mu.Unlock()
	}
}

// countSeries omits the series of request types. There are 200 for each type that a node has served, so a new role adds thousands at one time.
func countSeries(series map[string]float64) (count float64) {
	for name := range series {
		if !strings.Contains(name, `request="`) {
			count++
		}
	}
	return count
}

var scraper = http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true}}

func scrape(ctx context.Context, address string) (map[string]float64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	response, err := scraper.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("scrape %s: %s", address, response.Status)
	}
	series, lines := map[string]float64{}, bufio.NewScanner(response.Body)
	for lines.Scan() {
		if line := lines.Text(); line != "" && line[0] != '#' {
			i := strings.LastIndexByte(line, ' ')
			if series[line[:max(i, 0)]], err = strconv.ParseFloat(line[i+1:], 64); err != nil {
				return nil, err
			}
		}
	}
	return series, lines.Err()
}

var internalSegment = regexp.MustCompile(`/(__[a-z_]+)-\d+/\d+\.log$`)

var userSegmentFile = regexp.MustCompile(`/[^_/][^/]*/\d{20}\.[^/]+$`)

// retainedByWorkload reports whether a file belongs to a recent segment of a workload's topic. The number of those follows the retention that the steps
// set, so it can double late in a run. The topics are trimmed after each round, so a file that is never deleted counts once it is older.
func retainedByWorkload(path string, fileAge time.Duration) bool {
	return fileAge < 4*age.Week && userSegmentFile.MatchString(path)
}

// walkDisks counts the files, and the bytes of each internal topic. It sums them over a cluster, because replicas move.
func (r *Resources) walkDisks() {
	for _, c := range r.Site.Clusters() {
		files, bytes := 0.0, map[string]float64{}
		for _, n := range c.Nodes() {
			n.WalkFiles(func(path string, info fs.FileInfo) {
				if strings.Contains(path, site.CatalogTopic) || retainedByWorkload(path, time.Since(info.ModTime())) || r.isBlockedSegment(c, path) {
					return
				}
				files++
				if match := internalSegment.FindStringSubmatch(path); match != nil {
					bytes[match[1]] += float64(info.Size())
				}
			})
		}
		r.add("files of "+c.Name, files, fileSlack)
		for topic, size := range bytes {
			r.add(fmt.Sprintf("bytes in %s of %s", topic, c.Name), size, byteSlack)
		}
	}
}

func (r *Resources) add(resource string, value, slack float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.trends == nil {
		r.trends = map[string]*trend{}
	}
	if r.trends[resource] == nil {
		r.trends[resource] = &trend{slack: slack}
	}
	t, at := r.trends[resource], r.Site.Timeline.Elapsed()
	t.samples = append(t.samples, sample{at, value})
	fmt.Fprintf(r.Table, "%.0f\t%s\t%.0f\n", at.Seconds(), resource, value)
}

// Conclude reports the resources that have not leveled off, and the periodic tasks that have never completed.
func (r *Resources) Conclude(features age.Features) {
	r.mu.Lock()
	defer r.mu.Unlock()
	events := r.Site.Timeline
	for _, resource := range slices.Sorted(maps.Keys(r.trends)) {
		if err := r.trends[resource].levelsOff(); err != nil {
			events.Fail(Grows, "%s: %v", resource, err)
		}
	}
	if tasks := r.tasks.Incomplete(features, events.Elapsed()); len(tasks) > 0 {
		events.Fail(TaskNotDone, "these tasks have never completed: %s", strings.Join(tasks, ", "))
	}
}
