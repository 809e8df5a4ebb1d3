//go:build processes

package console

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"kvorum/integration/kit/cluster"
)

// The size of the large cluster. Each topic has one partition.
const manyTopics, manyGroups = 10_000, 1_000

// largePages lists the pages that BenchmarkLargeCluster measures, each with a text that shows that its data has arrived.
var largePages = []struct{ path, want string }{
	{"", "healthy"}, {"load", "Cluster activity"},
	{"topics", "topic-00001"}, {"topics?q=99", "topic-00099"}, {"topics?sort=-records", "topic-00001"}, {"topics?sort=-size", "topic-00"},
	{"topics?sort=retention", "topic-00001"}, {"topics/topic-00001", "group-0001"}, {"topics/topic-00001/records", "first record"},
	{"topics/topic-00001/records?q=first", "first record"}, {"topics/topic-00001/records/0/0", "first record"},
	{"topics/topic-00001/change", "Delete"}, {"deleted", "Deleted topics"},
	{"groups", "group-0001"}, {"groups?sort=-lag", "group-0001"}, {"groups/group-0001", "topic-00001"}, {"groups/group-0001/lag", "Lag history"},
	{"groups/group-0001/seek", "Preview reset"},
	{"quorum", "Controllers"}, {"quorum/changes", "Changes"},
	{"quorum/changes?node=/topics/topic-00001", "topic-00001"}, {"quorum/changes?q=topic-00001", "topic-00001"},
	{"quorum/diff?node=/topics/topic-00001", "topic-00001"}, {"quorum/diff?before=now", "same at both positions"},
	{"brokers", "Brokers up"}, {"brokers/ID", "topic-00"}, {"brokers/ID/configs", "Kafka default"}, {"brokers/ID/change", "Dynamic configs"},
	{"reassignments", "No partitions"}, {"transactions", "Hanging transactions"}, {"create-topic", "retention.ms"}, {"security/users", "SCRAM users"},
	{"security", "Quotas"}, {"migration", "ZooKeeper"},
}

// contentPainted evaluates to the time from the start of the navigation until the page's data is on the screen. A slow page paints its header first, so
// the first paint alone would be too early: the result is also no earlier than the end of the document and the paint of the largest element.
const contentPainted = `new Promise(done => new PerformanceObserver(seen => {
	const parsed = performance.getEntriesByType("navigation")[0].domInteractive;
	done(Math.max(parsed, ...seen.getEntries().map(e => e.startTime)));
}).observe({type: "largest-contentful-paint", buffered: true}))`

// watchPartialContent sets partialPainted to the end of the first frame that shows the Cluster page's brokers while its health check is pending.
const watchPartialContent = `if (location.pathname === "/") new MutationObserver((_, observer) => {
	const table = document.querySelector("div.waiting table");
	if (!table) return;
	observer.disconnect();
	requestAnimationFrame(() => table.checkVisibility() && setTimeout(() => window.partialPainted = performance.now()));
}).observe(document, {childList: true, subtree: true})`

// BenchmarkLargeCluster opens every page on a single plaintext node, and on three brokers with TLS and SCRAM. It reports the median time until the first
// data is painted (ms-content) and until all data is painted (ms-complete), which differ only for the Cluster page. It also reports the mean CPU time of
// the console and the nodes (ms-cpu).
func BenchmarkLargeCluster(b *testing.B) {
	browser := launch(b)
	b.Run("plaintext", func(b *testing.B) {
		node := cluster.FormatSingleKvorum(b.Context(), b, nil)
		node.StartReady(b.Context(), b)
		client := cluster.NewClient(b, kgo.SeedBrokers(node.Bootstrap))
		defer client.Close()
		fillCluster(b, client)
		measurePages(b, browser, &shop{TB: b, ctx: b.Context(), brokers: []*cluster.Node{node.Server.(*cluster.Node)}})
	})
	b.Run("secured", func(b *testing.B) {
		s := openShop(b)
		fillCluster(b, s.client)
		measurePages(b, browser, s)
	})
}

func measurePages(b *testing.B, browser *chromium, s *shop) {
	address := s.console("--read-only=false")
	host, _, _ := strings.Cut(address, "?")
	p := browser.tab(b)
	p.visit(address)
	p.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": watchPartialContent}, nil)
	for _, page := range largePages {
		b.Run(cmp.Or(page.path, "cluster"), func(b *testing.B) {
			var content, complete []float64
			cpu := serverCPU(b)
			for b.Loop() {
				p.visit(host + strings.Replace(page.path, "ID", fmt.Sprint(s.brokers[0].ID), 1))
				var painted, first float64
				p.value(`new Promise(done => requestAnimationFrame(() => setTimeout(done))).then(() => `+contentPainted+`)`, &painted)
				p.value(fmt.Sprintf("window.partialPainted ?? %g", painted), &first)
				content, complete = append(content, min(first, painted)), append(complete, painted)
			}
			b.ReportMetric(float64((serverCPU(b)-cpu).Milliseconds())/float64(len(content)), "ms-cpu")
			b.ReportMetric(median(content), "ms-content")
			b.ReportMetric(median(complete), "ms-complete")
			b.ReportMetric(0, "ns/op")
			if text := p.text(`document.querySelector("main [role=alert]") ? "" : document.querySelector("main").textContent`); !strings.Contains(text, page.want) {
				b.Errorf("the page has an error or lacks %q: %.1000s", page.want, p.text("document.body.innerText"))
			}
		})
	}
	p.checkNoErrors(host)
}

// serverCPU returns the CPU time of this process's children other than the browser, which are the nodes and the console. It requires Linux.
func serverCPU(b *testing.B) (total time.Duration) {
	const tick = 10 * time.Millisecond // USER_HZ
	files, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		b.Fatal(err)
	}
	for _, file := range files {
		text, _ := os.ReadFile(file) // The process may have exited.
		name, rest, _ := strings.Cut(string(text), ") ")
		fields := strings.Fields(rest) // state, ppid, ..., utime and stime at 11 and 12
		if len(fields) < 13 || fields[1] != strconv.Itoa(os.Getpid()) || strings.Contains(name, "chrom") {
			continue
		}
		for _, field := range fields[11:13] {
			ticks, _ := strconv.Atoi(field) // The kernel writes a number.
			total += time.Duration(ticks) * tick
		}
	}
	return total
}

func median(all []float64) float64 {
	slices.Sort(all)
	return all[len(all)/2]
}

// fillCluster creates the topics and groups. Each group has a lag of one record.
func fillCluster(b *testing.B, client *kgo.Client) {
	b.Helper()
	admin := kadm.NewClient(client)
	for from := 0; from < manyTopics; from += 1000 {
		var names []string
		for i := range 1000 {
			names = append(names, fmt.Sprintf("topic-%05d", from+i))
		}
		responses, err := admin.CreateTopics(b.Context(), 1, 1, nil, names...)
		if err == nil {
			err = responses.Error()
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	var records []*kgo.Record
	for i := range manyGroups {
		records = append(records, &kgo.Record{Topic: fmt.Sprintf("topic-%05d", i), Value: []byte("first record")})
	}
	if err := client.ProduceSync(b.Context(), records...).FirstErr(); err != nil {
		b.Fatal(err)
	}
	committing, ctx := errgroup.WithContext(b.Context())
	committing.SetLimit(16)
	for i := range manyGroups {
		committing.Go(func() error { return commit(ctx, admin, i) })
	}
	if err := committing.Wait(); err != nil {
		b.Fatal(err)
	}
}

func commit(ctx context.Context, admin *kadm.Client, i int) error {
	var offsets kadm.Offsets
	offsets.AddOffset(fmt.Sprintf("topic-%05d", i), 0, 0, -1)
	return admin.CommitAllOffsets(ctx, fmt.Sprintf("group-%04d", i), offsets)
}
