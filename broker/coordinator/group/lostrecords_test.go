package group

import (
	"context"
	"testing"
	"testing/synctest"

	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// scriptedLeader is the leader of a partition in states that a real cluster passes through too quickly for a test. Every epoch ends at end.
type scriptedLeader struct {
	state                                 image.Partition
	end                                   kafka.Offset
	flushed, mirrored, hangs, unconfirmed bool
}

func (l *scriptedLeader) Partition(kafka.TopicPartition, kafka.TopicID) (*image.Partition, bool) {
	return &l.state, l.flushed
}

func (l *scriptedLeader) Mirrored(kafka.TopicID, kafka.PartitionID, kafka.LeaderEpoch) bool {
	return l.mirrored
}

func (l *scriptedLeader) HighWatermarks(ctx context.Context, queries []LeaderQuery) map[LeaderQuery]kafka.EpochOffset {
	return l.EpochEnds(ctx, queries)
}

func (l *scriptedLeader) EpochEnds(ctx context.Context, queries []LeaderQuery) map[LeaderQuery]kafka.EpochOffset {
	results := map[LeaderQuery]kafka.EpochOffset{}
	for _, q := range queries {
		if l.hangs {
			<-ctx.Done()
		} else if !l.unconfirmed || q.Wanted <= q.Current {
			results[q] = kafka.EpochOffset{Offset: l.end, Epoch: l.state.LeaderEpoch}
		}
	}
	return results
}

func TestOffsetIsLoweredOnlyOnAFinalResult(t *testing.T) {
	const withheld = -1
	for name, c := range map[string]struct {
		change func(*scriptedLeader)
		want   int64
	}{
		"new leader":              {func(*scriptedLeader) {}, 100},
		"nothing lost":            {func(l *scriptedLeader) { l.end = 200 }, 200},
		"mirror topic":            {func(l *scriptedLeader) { l.mirrored = true }, 200},
		"still in the old epoch":  {func(l *scriptedLeader) { l.state.LeaderEpoch = 3 }, withheld},
		"stale coordinator":       {func(l *scriptedLeader) { l.state.LeaderEpoch = 2 }, withheld},
		"unconfirmed leader":      {func(l *scriptedLeader) { l.unconfirmed = true }, withheld},
		"unconfirmed and flushed": {func(l *scriptedLeader) { l.unconfirmed, l.flushed = true, true }, withheld},
		"hanging leader":          {func(l *scriptedLeader) { l.hangs = true }, withheld},
		"hanging and flushed":     {func(l *scriptedLeader) { l.hangs, l.flushed = true, true }, 200},
	} {
		synctest.Test(t, func(t *testing.T) {
			leader := &scriptedLeader{state: image.Partition{Leader: 1, LeaderEpoch: 3}, end: 200}
			g := newGroups(t, memlog.New(t), func(c *Config) { c.Leaders = leader })
			synctest.Wait()
			if code := g.commit("g", "events", 0, 200); code != errcode.None {
				t.Fatal(code)
			}
			leader.state.LeaderEpoch, leader.end = 4, 100
			c.change(leader)
			for stable, retriable := range map[bool]errcode.Code{true: errcode.UnstableOffsetCommit, false: errcode.CoordinatorLoadInProgress} {
				if got, code := g.fetchOffset("g", "events", 0, stable); got != c.want || (code == retriable) != (c.want == withheld) {
					t.Errorf("%s, stable=%t: got offset %d and %v, want offset %d", name, stable, got, code, c.want)
				}
			}
			if code := g.commit("g", "events", 0, 50); code != errcode.None {
				t.Errorf("%s: a commit failed with %v", name, code)
			}
		})
	}
}
