//go:build processes

package replication

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// group is a consumer in the group g that commits what it has consumed until it is stopped. The test fails on a fetch error that the client does not
// retry, and on a commit that still fails after the retry timeout.
type group struct {
	t      *testing.T
	client *kgo.Client
	stop   context.CancelFunc
	work   sync.WaitGroup

	mu      sync.Mutex
	commits int
	gap     time.Duration
}

// startGroup starts the consumer.
func startGroup(t *testing.T, seeds []string, topic string) *group {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	g := &group{t: t, stop: cancel}
	g.client = newClient(t, kgo.SeedBrokers(seeds...), kgo.ConsumerGroup("g"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.RequestTimeoutOverhead(10*time.Second), kgo.RetryTimeout(cluster.WaitTimeout))
	g.work.Go(func() { g.run(ctx) })
	return g
}

func (g *group) run(ctx context.Context) {
	for ctx.Err() == nil {
		fetches := g.client.PollRecords(ctx, 200)
		if session := new(kgo.ErrGroupSession); errors.As(fetches.Err0(), &session) {
			g.t.Logf("the consumer is rejoining its group: %v", session.Err) // The coordinator's broker is down.
			continue
		}
		if err := fetches.Err0(); err != nil && ctx.Err() == nil {
			g.t.Errorf("consume: %v", err)
			return
		}
		for _, e := range fetches.Errors() {
			if ctx.Err() == nil {
				g.t.Errorf("consume partition %d: %v", e.Partition, e.Err)
			}
		}
		if fetches.NumRecords() == 0 {
			continue
		}
		start := time.Now()
		if err := g.client.CommitUncommittedOffsets(context.WithoutCancel(ctx)); err != nil {
			g.t.Errorf("commit offsets: %v", err)
			return
		}
		g.mu.Lock()
		g.commits++
		g.gap = max(g.gap, time.Since(start))
		g.mu.Unlock()
	}
}

// done returns the number of successful commits.
func (g *group) done() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.commits
}

// more waits for n more commits.
func (g *group) more(ctx context.Context, n int) {
	g.t.Helper()
	from := g.done()
	cluster.Eventually(ctx, g.t, "more commits", func(context.Context) error {
		if now := g.done(); now < from+n && !g.t.Failed() {
			return fmt.Errorf("%d of %d more commits succeeded", now-from, n)
		}
		return nil
	})
}

// finish stops the consumer.
func (g *group) finish() {
	g.stop()
	g.work.Wait()
	g.t.Logf("%d commits, maximum latency %v", g.done(), g.gap.Round(time.Millisecond))
}
