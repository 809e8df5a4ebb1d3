package group

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/coordinator/group/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// scriptedLeader is the leader of a partition in states that a real cluster passes through too quickly for a test. Every epoch ends at end.
type scriptedLeader struct {
	state                                 image.Partition
	topic                                 kafka.TopicID
	end                                   kafka.Offset
	flushed, mirrored, hangs, unconfirmed bool
}

func (l *scriptedLeader) Partition(_ kafka.TopicPartition, topic kafka.TopicID) (*image.Partition, bool) {
	if topic != l.topic {
		return nil, false
	}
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

// The offset has neither evidence nor a topic ID, and the log has grown past it again.
func TestOffsetAfterARecordedLossIsNeverReturned(t *testing.T) {
	type world struct {
		*Groups
		log    *memlog.Log
		leader *scriptedLeader
		record func()
	}
	full := errcode.NotEnoughReplicas.Err()
	for name, story := range map[string]func(world){
		"the evidence is not stored yet": func(w world) {
			w.Configure(func(c *core.Config) { c.LostTails = recordedLoss() })
		},
		"the offset is committed again before the evidence is stored": func(w world) {
			w.Configure(func(c *core.Config) { c.LostTails = recordedLoss() })
			time.Sleep(time.Second)
			q := commitRequest("g", "events", 0, 200)
			q.Topics[0].TopicID = w.leader.topic
			w.OffsetCommit(context.Background(), testClient, q)
		},
		"the loss is cleared, and the coordinator fails over": func(w world) {
			w.record()
			w.SetLostTails(nil)
			w.elect(w.log)
		},
		"the event is rolled back with a commit, and the loss is cleared": func(w world) {
			release := make(chan struct{})
			go w.read(context.Background(), 0, func(*core.State) any { return <-release })
			synctest.Wait()
			w.log.Fail(full)
			go w.commit("other", "events", 0, 1)
			w.record()
			close(release)
			synctest.Wait()
			w.log.Fail(nil)
			time.Sleep(time.Minute)
			w.SetLostTails(nil)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := world{log: memlog.New(t), leader: &scriptedLeader{state: image.Partition{Leader: 1, LeaderEpoch: 3}, topic: kafka.UUID{1}, flushed: true}}
			w.Groups = newGroups(t, w.log, func(c *Config) { c.Leaders = w.leader })
			w.record = func() {
				w.SetLostTails(recordedLoss())
				synctest.Wait()
			}
			synctest.Wait()
			if code := w.commit("g", "events", 0, 200); code != errcode.None {
				t.Fatal(code)
			}
			story(w)
			synctest.Wait()
			fetch := func(stage string, want int64) {
				for _, stable := range []bool{false, true} {
					if got, code := w.fetchOffset("g", "events", 0, stable); got != want {
						t.Errorf("%s, %s, stable=%t: got offset %d and %v, want offset %d", name, stage, stable, got, code, want)
					}
				}
			}
			w.leader.end = 100
			fetch("before the election", -1)
			w.leader.state.LeaderEpoch, w.leader.hangs = 4, true
			fetch("hanging leader", -1)
			w.leader.hangs = false
			fetch("working leader", 100)
		})
	}
}

func recordedLoss() core.LostTails {
	return core.LostTails{{Topic: "events"}: {{TopicID: kafka.UUID{1}, From: 100, LastMs: time.Now().UnixMilli(), LeaderEpoch: 3}}}
}
