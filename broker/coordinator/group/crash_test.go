package group

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/testkit/testseeds"
	"kvorum/protocol/errcode"
)

// rounds is the number of crashes in each crash test.
const rounds = 25

// ledger records the requests and responses that clients have seen.
type ledger struct {
	mu sync.Mutex
	// acknowledged and sent hold the highest offset for each group and partition. Clients commit increasing offsets.
	acknowledged, sent map[string]int64
	// generations holds each group's generation at its last successful SyncGroup. The records of that generation are committed.
	generations map[string]int32
}

func (l *ledger) committing(key string, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent[key] = max(l.sent[key], offset)
}

func (l *ledger) committed(key string, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acknowledged[key] = max(l.acknowledged[key], offset)
}

func (l *ledger) synced(t *testing.T, group string, generation int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if generation < l.generations[group] {
		t.Errorf("group %s went back from generation %d to %d", group, l.generations[group], generation)
	}
	l.generations[group] = generation
}

// committer commits increasing offsets until ctx is done.
func committer(ctx context.Context, g *Groups, l *ledger, name string, partition int32) {
	key := fmt.Sprint(name, partition)
	for ctx.Err() == nil {
		l.mu.Lock()
		next := l.sent[key] + 1
		l.mu.Unlock()
		l.committing(key, next)
		if g.commit(name, "t", partition, next) == errcode.None {
			l.committed(key, next)
		}
		time.Sleep(time.Duration(testseeds.Shared.IntN(20)) * time.Millisecond)
	}
}

// runMember runs a member that joins, syncs and sends heartbeats until ctx is done.
func runMember(ctx context.Context, t *testing.T, g *Groups, l *ledger, name string) {
	member := ""
	for ctx.Err() == nil {
		j := g.join(ctx, name, member)
		switch errcode.Code(j.ErrorCode) {
		case errcode.None:
		case errcode.UnknownMemberID:
			member = ""
			continue
		default:
			time.Sleep(time.Duration(1+testseeds.Shared.IntN(50)) * time.Millisecond)
			continue
		}
		member = j.MemberID
		if s := g.sync(ctx, name, j); s.ErrorCode == 0 {
			l.synced(t, name, j.Generation)
		} else {
			time.Sleep(time.Duration(1+testseeds.Shared.IntN(50)) * time.Millisecond) // the client's retry backoff
		}
		for ctx.Err() == nil && g.heartbeat(name, j) == errcode.None {
			time.Sleep(time.Duration(testseeds.Shared.IntN(1000)) * time.Millisecond)
			if testseeds.Shared.IntN(30) == 0 {
				break // rejoin to trigger a rebalance
			}
		}
	}
}

// The broker crashes repeatedly during commits and rebalances, and loses a random part of the uncommitted log. Appends fail occasionally, and the
// high watermark lags. No acknowledged offset may be lost, no offset may appear that was never sent, and a generation that a member has synced in may
// not go backward.
func TestAcknowledgedOffsetsSurviveCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memlog.New(t)
		l := &ledger{acknowledged: map[string]int64{}, sent: map[string]int64{}, generations: map[string]int32{}}
		for round := range rounds {
			g := newGroups(t, m)
			ctx, cancel := context.WithCancel(context.Background())
			var w sync.WaitGroup
			for i := range 4 {
				w.Go(func() { committer(ctx, g, l, "simple", int32(i)) })
				w.Go(func() { runMember(ctx, t, g, l, "members") })
			}
			w.Go(func() { faults(ctx, m) })
			time.Sleep(time.Duration(testseeds.Shared.IntN(15_000)) * time.Millisecond)
			m.Lead() // fences the old coordinator's appends
			cancel()
			g.Close()
			w.Wait()
			m.Fail(nil)
			m.Lose(testseeds.Shared.IntN(4))
			checkOffsets(t, m, l, round)
		}
	})
}

// faults randomly fails appends and holds back the high watermark.
func faults(ctx context.Context, m *memlog.Log) {
	for ctx.Err() == nil {
		time.Sleep(time.Duration(testseeds.Shared.IntN(1500)) * time.Millisecond)
		switch testseeds.Shared.IntN(3) {
		case 0:
			m.Fail(errcode.NotEnoughReplicas.Err())
		case 1:
			m.Fail(nil)
			m.Hold(false)
		case 2:
			m.Hold(true)
		}
	}
}

func checkOffsets(t *testing.T, m *memlog.Log, l *ledger, round int) {
	t.Helper()
	g := newGroups(t, m)
	defer g.Close()
	synctest.Wait()
	for key, acked := range l.acknowledged {
		name, partition := key[:len(key)-1], int32(key[len(key)-1]-'0')
		o, code := g.fetchOffset(name, "t", partition, true)
		if code != errcode.None || o < acked || o > l.sent[key] {
			t.Fatalf("round %d: %s: got offset %d (%v), want between %d (acknowledged) and %d (sent)", round, key, o, code, acked, l.sent[key])
		}
	}
	if round == rounds-1 && (len(l.acknowledged) == 0 || l.generations["members"] < 3) {
		t.Errorf("clients made too little progress: offsets %v, generations %v", l.acknowledged, l.generations)
	}
}

func commitRequest(id, topic string, partition int32, offset int64) *kmsg.OffsetCommitRequest {
	q := kmsg.NewPtrOffsetCommitRequest()
	q.Version, q.Group, q.Generation = 9, id, -1
	committed := kmsg.OffsetCommitRequestTopicPartition{Partition: partition, Offset: offset, LeaderEpoch: -1}
	q.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{committed}}}
	return q
}
