//go:build linux

package workload

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/site"
	"kvorum/internal/clock"
)

// Protocol is a rebalance protocol.
type Protocol string

// The protocols of consumer groups. Consumer is KIP-848.
const (
	Classic  Protocol = "classic"
	Consumer Protocol = "consumer"
)

const (
	requestTimeout = 10 * time.Second
	// retryTime is shorter than every request timeout, so a faster request has left no copy that could take effect later.
	retryTime = 2 * time.Second
	// After one in restRate commits, a partition gets no further commit until the next audit. Otherwise, the next commit would hide a loss.
	restRate = 25
)

func (p Protocol) options(group string, t *Topic) []kgo.Opt {
	options := []kgo.Opt{
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(t.Name), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(time.Second),
		kgo.SessionTimeout(site.SessionTimeout), kgo.RebalanceTimeout(site.SessionTimeout), kgo.HeartbeatInterval(time.Second),
	}
	if p == Consumer {
		options = append(options, kgo.ServerSideBalancer())
	}
	return options
}

// Polls yields the fetches until the context ends. It pauses to save CPU time, unless the consumer lags: a fetch returns only one small segment.
func Polls(ctx context.Context, client *kgo.Client) iter.Seq[kgo.Fetches] {
	return func(yield func(kgo.Fetches) bool) {
		for ctx.Err() == nil {
			fetches := client.PollFetches(ctx)
			lags := slices.ContainsFunc(fetches.Records(), func(r *kgo.Record) bool { return time.Since(r.Timestamp) > segmentAge })
			if !yield(fetches) || !lags && !clock.Sleep(ctx, pollInterval) {
				return
			}
		}
	}
}

// Named returns a topic that is not disposable.
func (ts *Topics) Named(name string) *Topic {
	return ts.Where(func(t *Topic) bool { return t.Name == name })[0]
}

// offsetsMayHaveExpired takes the time at which a group last sent a commit that was acknowledged.
func offsetsMayHaveExpired(c *site.Cluster, active time.Time) bool {
	return time.Since(active) >= age.Week-c.EarlyExpiry(active)
}

// Group is a consumer group whose members come and go. Together, they must skip no record, and the cluster must lose none of their commits.
type Group struct {
	Topics   *Topics
	Topic    *Topic
	Protocol Protocol

	commits atomic.Int64

	mu         sync.Mutex
	partitions []groupPartition
	active     time.Time
}

type groupPartition struct {
	history.Commits
	next    history.Offset // follows the records that any member has received
	resting bool
}

// NewGroup returns a group that consumes a topic.
func NewGroup(ts *Topics, t *Topic, p Protocol) *Group {
	return &Group{Topics: ts, Topic: t, Protocol: p, partitions: make([]groupPartition, t.Partitions)}
}

func (w *Group) name() string { return string(w.Protocol) + "-group" }

// Run implements Workload.
func (w *Group) Run(ctx context.Context) {
	defer site.Background(ctx, Sessions(w.Topics.NewRand(), w.member), Sessions(w.Topics.NewRand(), w.member))()
	<-ctx.Done()
}

func (w *Group) member(ctx context.Context, r *rand.Rand) {
	client := w.Topic.Cluster.NewClient(append(w.Protocol.options(w.name(), w.Topic), kgo.BlockRebalanceOnPoll())...)
	defer client.CloseAllowingRebalance()
	for fetches := range Polls(ctx, client) {
		last, sent := w.received(fetches.Records()), time.Now()
		if len(last) > 0 && client.CommitRecords(ctx, last...) == nil {
			w.committed(last, sent, r)
		}
		client.AllowRebalance()
	}
}

// received checks the records, and returns the ones to commit.
func (w *Group) received(records []*kgo.Record) (last []*kgo.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	latest, partitions := map[int32]*kgo.Record{}, w.Topic.Model.Partitions()
	for _, r := range records {
		p, state, record := partitions[r.Partition], &w.partitions[r.Partition], RecordOf(r)
		p.Consumed(w.name(), record)
		CheckSkipped(w.Topic.Cluster, p, w.name(), state.next, record.Offset)
		state.next, latest[r.Partition] = max(state.next, record.Offset+1), r
	}
	for i, r := range latest {
		if state := &w.partitions[i]; !state.resting && state.Committing(history.Offset(r.Offset+1)) {
			last = append(last, r)
		}
	}
	return last
}

func (w *Group) committed(last []*kgo.Record, sent time.Time, r *rand.Rand) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.allowExpiry()
	w.active = sent
	for _, record := range last {
		state := &w.partitions[record.Partition]
		state.Committed(history.Offset(record.Offset+1), time.Since(sent) > retryTime)
		state.resting = record.Partition > 0 && r.IntN(restRate) == 0 // The first partition proves that the group is active.
	}
	w.commits.Add(1)
}

func (w *Group) allowExpiry() {
	if offsetsMayHaveExpired(w.Topic.Cluster, w.active) {
		for i := range w.partitions {
			w.partitions[i].Expiring()
		}
	}
}

// Audit implements Workload.
func (w *Group) Audit(ctx context.Context) {
	c := w.Topic.Cluster
	client := c.NewClient()
	defer client.Close()
	// A coordinator that has just been replaced can return stale offsets.
	if err := site.RetryFor(ctx, ProgressTimeout, func(ctx context.Context) error { return w.checkOffsets(ctx, client) }); err != nil {
		c.Site.Timeline.Fail(history.LostCommit, "%s: %v", w.name(), err)
	}
	w.mu.Lock()
	for i := range w.partitions {
		w.partitions[i].resting = false
	}
	w.mu.Unlock()
	for _, p := range w.Topic.Model.Partitions() {
		AwaitProgress(ctx, c, fmt.Sprintf("offsets of %v consumed by %s", p, w.name()), func() int64 {
			w.mu.Lock()
			defer w.mu.Unlock()
			return int64(w.partitions[p.Index].next)
		})
	}
	AwaitProgress(ctx, c, "commits of "+w.name(), w.commits.Load)
}

func (w *Group) checkOffsets(ctx context.Context, client *kgo.Client) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	fetched, err := kadm.NewClient(client).FetchOffsets(ctx, w.name())
	if err := cmp.Or(err, fetched.Error()); err != nil {
		return err
	}
	w.allowExpiry()
	for _, p := range w.Topic.Model.Partitions() {
		if err := w.partitions[p.Index].Check(history.Offset(fetched[w.Topic.Name][p.Index].At)); err != nil {
			return fmt.Errorf("%v: %w", p, err)
		}
	}
	return nil
}
