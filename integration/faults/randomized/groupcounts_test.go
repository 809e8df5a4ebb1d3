//go:build processes

package randomized

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testrepo"
)

const (
	countedTopic = "counted"
	countsTopic  = "counts-of-keys"
	countsGroup  = "counts" // application.id
	countedKeys  = 40
	// countsInstances is the number of application processes.
	countsInstances = 2
)

// counts is an exactly-once Kafka Streams application that emits the running count of each record's key. The counts of a key are 1, 2, 3 and so on,
// unless two instances owned its task at the same time or a committed offset was lost.
type counts struct {
	*groups
	instances []*peer.Running
	dirs      []string

	mu    sync.Mutex
	last  map[string]int
	wrong []string
}

// count starts the application and a consumer of its output.
func (g *groups) count(ctx context.Context) *counts {
	g.t.Helper()
	c := &counts{groups: g, last: map[string]int{}, instances: make([]*peer.Running, countsInstances)}
	for i := range countsInstances {
		c.dirs = append(c.dirs, g.t.TempDir())
		c.start(i)
	}
	g.running.Go(func() { c.follow(ctx) })
	return c
}

func (c *counts) start(i int) {
	c.t.Helper()
	arguments := []string{strings.Join(c.bootstrap, ","), countedTopic, countsTopic, c.dirs[i], "streams", fmt.Sprint("replication.factor=", c.replicas)}
	c.instances[i] = peer.StartStreams(c.t, peer.V44, testrepo.Path("integration/compat/clients/programs/Streams.java"), append(arguments, c.java...)...)
}

// restart kills an instance and restarts it.
func (c *counts) restart(n int) {
	c.t.Helper()
	c.instances[n%countsInstances].Kill()
	c.start(n % countsInstances)
}

// follow consumes and checks the counts continuously.
func (c *counts) follow(ctx context.Context) {
	client := c.client(kgo.ConsumeTopics(countsTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))
	defer client.Close()
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(c.take)
	}
}

func (c *counts) take(r *kgo.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := string(r.Key)
	n, err := strconv.Atoi(string(r.Value))
	if want := c.last[key] + 1; err != nil || n != want {
		c.wrong = append(c.wrong, fmt.Sprintf("miscount: %s is counted as %q after %d, at offset %d of partition %d", key, r.Value, want-1, r.Offset, r.Partition))
	}
	c.last[key] = n
}

// total returns the number of records counted.
func (c *counts) total() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, of := range c.last {
		n += of
	}
	return n
}

// check consumes all counts again, waits until every record is counted, and returns the violations.
func (c *counts) check() []string {
	c.t.Helper()
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	again := &counts{groups: c.groups, last: map[string]int{}}
	var reading sync.WaitGroup
	reading.Go(func() { again.follow(ctx) })
	c.await("all records are counted", func(ctx context.Context) error {
		ends, err := c.admin.ListEndOffsets(ctx, countedTopic)
		if err != nil {
			return err
		}
		want := 0
		ends.Each(func(o kadm.ListedOffset) { want += int(o.Offset) })
		if got := again.total(); got < want {
			return fmt.Errorf("%d of %d", got, want)
		}
		return nil
	})
	cancel()
	reading.Wait()
	return slices.Concat(c.wrong, again.wrong)
}
