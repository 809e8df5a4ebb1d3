package console

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"kvorum/integration/kit/cluster"
)

// The size of the large cluster. Each topic has one partition.
const manyTopics, manyGroups = 10_000, 1_000

// BenchmarkLargeCluster reports, for each page, the median time to the first contentful paint and to the end of the response.
func BenchmarkLargeCluster(b *testing.B) {
	browser := launch(b)
	node := cluster.FormatSingleKvorum(b.Context(), b, nil)
	node.StartReady(b.Context(), b)
	fillCluster(b, node.Bootstrap)
	s := &shop{TB: b, ctx: b.Context(), brokers: []*cluster.Node{node.Server.(*cluster.Node)}}
	address := s.console("--read-only=false")
	host, _, _ := strings.Cut(address, "?")
	p := browser.tab(b)
	p.visit(address)
	for _, path := range []string{"", "topics", "topics/topic-00001", "topics/topic-00001/records", "deleted", "groups", "groups/group-0001", "quorum",
		"quorum/changes?node=/topics/topic-00001", "security", "migration"} {
		b.Run("/"+path, func(b *testing.B) {
			var first, whole []float64
			for b.Loop() {
				p.visit(host + path)
				var took [2]float64
				p.value(`new Promise(done => new PerformanceObserver(seen => {
					const first = seen.getEntriesByName("first-contentful-paint")[0];
					if (first) done([first.startTime, performance.getEntriesByType("navigation")[0].responseEnd]);
				}).observe({type: "paint", buffered: true}))`, &took)
				first, whole = append(first, took[0]), append(whole, took[1])
			}
			b.ReportMetric(median(first), "ms-first")
			b.ReportMetric(median(whole), "ms-whole")
			b.ReportMetric(0, "ns/op")
		})
	}
	p.checkNoErrors(host)
}

func median(all []float64) float64 {
	slices.Sort(all)
	return all[len(all)/2]
}

func fillCluster(b *testing.B, address string) {
	b.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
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
