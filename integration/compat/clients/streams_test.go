//go:build processes

package clients

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

// TestStreams counts records by key with Kafka Streams and exactly-once semantics while the node is killed and restarted. Each count of each key must
// appear exactly once, in order.
func TestStreams(t *testing.T) {
	testtier.Peers(t)
	for _, protocol := range []string{"classic", "streams"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel() // the subtests mostly wait
			countByStreams(t, protocol)
		})
	}
}

func countByStreams(t *testing.T, protocol string) {
	const keys, each = 5, 60
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	node := single(ctx, t)
	in, out := job{bootstrap: node.Bootstrap, topic: "in"}, job{bootstrap: node.Bootstrap, topic: "out"}
	if err := errors.Join(create(ctx, in), create(ctx, out)); err != nil {
		t.Fatal(err)
	}
	client := cluster.NewClient(t, kgo.SeedBrokers(node.Bootstrap), kgo.DefaultProduceTopic("in"), kgo.ConsumeTopics("out"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	write := func(n int) {
		for i := range n {
			cluster.Produce(ctx, t, client, kgo.KeyStringRecord(fmt.Sprint("key-", i%keys), "x"))
		}
	}
	peer.StartStreams(t, peer.V43, program(t, "Streams.java"), node.Bootstrap, "in", "out", t.TempDir(), protocol)
	last := map[string]int{}
	read := func(upTo int) {
		for n := 0; n < upTo; {
			fetches := client.PollFetches(ctx)
			if ctx.Err() != nil {
				t.Fatalf("after %v: %v", last, ctx.Err())
			}
			fetches.EachRecord(func(r *kgo.Record) {
				if last[string(r.Key)]++; string(r.Value) != fmt.Sprint(last[string(r.Key)]) {
					t.Errorf("record %d of %s has count %s", last[string(r.Key)], r.Key, r.Value)
				}
			})
			n = 0
			for _, of := range last {
				n += of
			}
		}
	}
	write(keys * each / 2)
	read(keys * each / 4)
	node.Kill()
	node.StartReady(ctx, t)
	write(keys * each / 2)
	read(keys * each)
}
