//go:build processes

package bench

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// TestCommitsGroups compares classic consumer groups with the baseline: members join, commit offsets and leave. It fails on a statistically
// significant increase in CPU time or decrease in commit throughput.
func TestCommitsGroups(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_COMMIT")
	before, now := baselineBinary(t), cluster.Binary(t)
	nodes := map[string]target{}
	for which, binary := range map[string]string{"before": before, "now": now} {
		properties := propertiesOf(t, binary)
		properties["group.initial.rebalance.delay.ms"] = "200"
		nodes[which] = startOneWith(t, binary, properties)
		createOn(t, nodes[which].bootstrap, "classic", int32(sizes.classicMembers), 1)
	}
	cpu, rate := map[string][]float64{}, map[string][]float64{}
	alternate(sizes.pairs+1, "now", "before", func(pair int, which string) {
		seconds, commits := nodes[which].classic(t, fmt.Sprint("classic-", pair))
		if pair > 0 { // the first pair is a warm-up
			cpu[which], rate[which] = append(cpu[which], max(1e-9, seconds)), append(rate[which], commits)
		}
	})
	compareTimes(t, "classic groups, CPU time", cpu["now"], cpu["before"])
	low, middle, high := interval(rate["now"], rate["before"])
	t.Logf("classic groups, offset commit throughput: ratio %.3f (95%% CI %.3f to %.3f)", middle, low, high)
	if full && high < minRatio {
		t.Error("classic groups commit offsets more slowly than in the baseline")
	}
}

// classic runs a group with one member per partition, in which every member commits offsets. It returns the node's CPU time and the number of commits
// per second.
func (l target) classic(t *testing.T, group string) (cpuSeconds, commits float64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	before := l.cpuSeconds(t)
	var settled atomic.Int32 // number of members that own exactly one partition
	all := make(chan struct{})
	clients := make([]*kgo.Client, sizes.classicMembers)
	for i := range clients {
		client, err := kgo.NewClient(kgo.SeedBrokers(l.bootstrap), kgo.ConsumerGroup(group), kgo.ConsumeTopics("classic"),
			kgo.Balancers(kgo.RangeBalancer()), kgo.DisableAutoCommit(),
			kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, given map[string][]int32) {
				if len(given["classic"]) == 1 && settled.Add(1) == int32(len(clients)) {
					close(all)
				}
			}),
			kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, taken map[string][]int32) {
				if len(taken["classic"]) == 1 {
					settled.Add(-1)
				}
			}))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		clients[i] = client
	}
	select {
	case <-all:
	case <-ctx.Done():
		t.Fatalf("%d of %d members have a partition", settled.Load(), len(clients))
	}
	started := time.Now()
	var committing errgroup.Group
	for i, client := range clients {
		committing.Go(func() (failed error) {
			for offset := range int64(sizes.classicCommits) {
				client.CommitOffsetsSync(ctx, map[string]map[int32]kgo.EpochOffset{"classic": {int32(i): {Epoch: -1, Offset: offset}}},
					func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, _ *kmsg.OffsetCommitResponse, err error) {
						failed = err
					})
				if failed != nil {
					return failed
				}
			}
			return nil
		})
	}
	if err := committing.Wait(); err != nil {
		t.Fatal(err)
	}
	commits = float64(len(clients)*sizes.classicCommits) / time.Since(started).Seconds()
	return l.cpuSeconds(t) - before, commits
}
