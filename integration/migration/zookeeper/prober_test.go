//go:build processes

package zookeeper

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// probers is the number of concurrent probes. A broker may hold one request for a long time but respond to another client immediately.
const probers = 3

// prober continuously sends validate-only CreateTopics requests and records the time of each success.
type prober struct {
	stop context.CancelFunc
	done sync.WaitGroup

	mu        sync.Mutex
	successes []time.Time
}

func startProber(t *testing.T, c *Cluster) *prober {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	p := &prober{stop: cancel, successes: []time.Time{time.Now()}}
	for range probers {
		p.done.Go(func() {
			try(ctx, c, func(ctx context.Context, adm *kadm.Client) bool {
				responses, err := adm.ValidateCreateTopics(ctx, 1, 2, nil, "probed")
				if err == nil && responses.Error() == nil {
					p.note()
					return true
				}
				return false
			})
		})
	}
	t.Cleanup(p.end)
	return p
}

// try repeats a request, with a timeout of one second, until the context ends. After a failure it uses a new client, so that the next request does
// not queue behind a stalled request.
func try(ctx context.Context, c *Cluster, request func(context.Context, *kadm.Client) (good bool)) {
	var seeds []string
	for _, b := range c.Brokers {
		seeds = append(seeds, b.Listener)
	}
	for ctx.Err() == nil {
		client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(50*time.Millisecond), kgo.RetryTimeout(time.Second))
		if err != nil {
			panic(err) // cannot happen: the options are constant
		}
		adm := kadm.NewClient(client)
		adm.SetTimeoutMillis(1000)
		for good := true; good && ctx.Err() == nil; {
			requestCtx, cancel := context.WithTimeout(ctx, time.Second)
			good = request(requestCtx, adm)
			cancel()
			time.Sleep(50 * time.Millisecond) // rate limit
		}
		client.Close()
	}
}

func (p *prober) note() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.successes = append(p.successes, time.Now())
}

// gap returns the longest interval without a success among the intervals that end after since, including the current interval.
func (p *prober) gap(since time.Time) (longest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, at := range p.successes[1:] {
		if at.After(since) {
			longest = max(longest, at.Sub(p.successes[i]))
		}
	}
	return max(longest, time.Since(p.successes[len(p.successes)-1]))
}

// awaitSuccess waits for a successful probe after the given time.
func (p *prober) awaitSuccess(t *testing.T, after time.Time) {
	t.Helper()
	waitUntil(t, "CreateTopics to succeed", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return slices.ContainsFunc(p.successes[max(0, len(p.successes)-1):], after.Before)
	})
}

// end stops the probes.
func (p *prober) end() {
	p.stop()
	p.done.Wait()
}
