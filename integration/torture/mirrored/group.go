//go:build linux

package mirrored

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
	"kvorum/integration/torture/workload"
)

// StaleOffsets is the check that the standby receives the group's offsets, and has the last ones after a promotion.
const StaleOffsets timeline.Check = "unmirrored-offsets"

const groupID = prefix + "group"

type offsets map[*history.Partition]history.Offset

// group is a consumer group that moves with the applications. It may process a record twice, but must not skip one.
type group struct {
	cluster    *site.Cluster
	partitions map[string][]*history.Partition // by topic

	mu sync.Mutex
	// processed follows the furthest record that the group has received, and committed has its last acknowledged commits.
	processed, committed offsets
	committedAt          time.Time
}

func newGroup(topics []*workload.Topic) *group {
	g := &group{partitions: map[string][]*history.Partition{}, processed: offsets{}, committed: offsets{}}
	for _, t := range topics {
		g.partitions[t.Name] = t.Model.Partitions()
	}
	return g
}

// consume ends with the first commit that fails. The next member has another ID, so a delayed commit cannot overwrite a later one.
func (g *group) consume(ctx context.Context, _ *rand.Rand) {
	client := g.cluster.NewClient(
		kgo.ConsumerGroup(groupID), kgo.ConsumeTopics(slices.Collect(maps.Keys(g.partitions))...), kgo.DisableAutoCommit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.SessionTimeout(6*time.Second), kgo.RebalanceTimeout(6*time.Second), kgo.HeartbeatInterval(time.Second),
	)
	defer client.Close()
	for fetches := range workload.Polls(ctx, client) {
		records := fetches.Records()
		if len(records) == 0 {
			continue
		}
		next, sent := g.process(records), time.Now()
		if client.CommitRecords(ctx, records...) != nil {
			return
		}
		g.mu.Lock()
		maps.Copy(g.committed, next)
		g.committedAt = sent
		g.mu.Unlock()
	}
}

// process returns the offsets to commit.
func (g *group) process(records []*kgo.Record) offsets {
	g.mu.Lock()
	defer g.mu.Unlock()
	reader, next := groupID+" on "+g.cluster.Name, offsets{}
	for _, r := range records {
		p, record := g.partitions[r.Topic][r.Partition], workload.RecordOf(r)
		p.Consumed(reader, record)
		workload.CheckSkipped(g.cluster, p, reader, g.processed[p], record.Offset)
		next[p] = record.Offset + 1
		// A lower commit can take effect even if it fails.
		g.processed[p], g.committed[p] = max(g.processed[p], next[p]), min(g.committed[p], next[p])
	}
	return next
}

// rewind requires the group to process the records that take the offsets of those that a failover has lost.
func (g *group) rewind(p *history.Partition, to history.Offset) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.processed[p], g.committed[p] = min(g.processed[p], to), 0
}

func (g *group) lastCommit() (offsets, time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.committed), g.committedAt
}

// awaitCommits waits until the group has committed all records that exist now.
func (g *group) awaitCommits(ctx context.Context) error {
	ends := offsets{}
	for _, partitions := range g.partitions {
		for _, p := range partitions {
			ends[p] = p.End()
		}
	}
	return site.Retry(ctx, func() error {
		committed, _ := g.lastCommit()
		return committed.reach(ends)
	})
}

func (o offsets) reach(required offsets) error {
	for p, want := range required {
		if o[p] < want {
			return fmt.Errorf("%s has offset %d in %v, but must reach %d", groupID, o[p], p, want)
		}
	}
	return nil
}

func (g *group) fetch(ctx context.Context, client *kgo.Client) (offsets, error) {
	fetched, err := kadm.NewClient(client).FetchOffsets(ctx, groupID)
	if errors.Is(err, kerr.GroupIDNotFound) {
		err = nil
	}
	stored := offsets{}
	fetched.Each(func(o kadm.OffsetResponse) { stored[g.partitions[o.Topic][o.Partition]] = history.Offset(o.At) })
	return stored, errors.Join(err, fetched.Error())
}

// audit waits until the group has advanced, and the standby has its offsets.
func (g *group) audit(ctx context.Context, standby *site.Cluster) {
	ctx, cancel := context.WithTimeout(ctx, workload.ProgressTimeout)
	defer cancel()
	committed, _ := g.lastCommit()
	if err := g.awaitCommits(ctx); err != nil {
		standby.Site.Timeline.Fail(workload.Stalled, "%s is healthy: %v", g.cluster.Name, err)
		return
	}
	client := standby.NewClient()
	defer client.Close()
	err := site.Retry(ctx, func() error {
		stored, err := g.fetch(ctx, client)
		return errors.Join(err, stored.reach(committed))
	})
	if err != nil {
		standby.Site.Timeline.Fail(StaleOffsets, "%s: %v", standby.Name, err)
	}
}

// checkPromoted requires the last commits of the stopped group, unless faults have delayed the promotion for so long that they may have expired.
// It retries, because a deposed coordinator can respond with old offsets. The mirror has ended, so waiting cannot hide a missing commit.
func (g *group) checkPromoted(ctx context.Context, promoted *site.Cluster) {
	committed, at := g.lastCommit()
	client := promoted.NewClient()
	defer client.Close()
	var stale error
	err := site.RetryFor(ctx, time.Until(at.Add(age.Week*3/4)), func(ctx context.Context) error {
		stored, err := g.fetch(ctx, client)
		if err == nil { // The deadline can interrupt the last attempt.
			stale = stored.reach(committed)
		}
		return errors.Join(err, stale)
	})
	if err != nil && stale != nil {
		promoted.Site.Timeline.Fail(StaleOffsets, "after the promotion of %s: %v", promoted.Name, stale)
	}
}
