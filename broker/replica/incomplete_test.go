package replica

import (
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

// dropUnconfirmed makes a replica delete its segments, as it would on a nearly full disk without a controller.
func (w *pair) dropUnconfirmed(t *testing.T, l *storage.Log) {
	t.Helper()
	config, now := l.Config(), w.leader.ps.clock.Now().UnixMilli()
	config.RetentionBytes = 0
	l.SetConfig(config)
	x, _, err := l.SelectExpired(now)
	if err == nil {
		_, err = l.Expire(x, deletion.Permit{NowMs: now})
	}
	if err != nil || l.LogStart() == 0 {
		t.Fatalf("the replica starts at offset %d: %v", l.LogStart(), err)
	}
	w.sync(t)
}

// removeReplica reassigns the partition to the given brokers, and reports whether a log has become a stray.
func (w *pair) removeReplica(t *testing.T, host *world, l *storage.Log, remaining ...kafka.BrokerID) bool {
	t.Helper()
	change := isr("orders", 0, remaining...).(*record.PartitionChangeRecord)
	change.Replicas, change.Leader = remaining, remaining[0]
	for _, id := range remaining {
		change.Directories = append(change.Directories, directoryOf(id))
	}
	host.publish(change)
	names, err := host.fs.List(host.fs.PathDir(l.Dir()))
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, "-stray") })
}

func TestReassignedReplicaKeepsRecordsThatAnotherWronglyLacks(t *testing.T) {
	for name, lacks := range map[string]bool{"complete": false, "incomplete": true} {
		t.Run(name+" leader", func(t *testing.T) {
			w := newPair(t)
			if lacks {
				w.dropUnconfirmed(t, w.leader.led("orders").Log())
			}
			l := w.replica(t).Log()
			if l.LogStart() != 0 {
				t.Fatalf("the follower has adopted offset %d", l.LogStart())
			}
			if kept := w.removeReplica(t, w.follower, l, other, third); kept != lacks {
				t.Errorf("the follower's log became a stray: %t", kept)
			}
		})
		t.Run(name+" follower", func(t *testing.T) {
			w := newPair(t)
			if lacks {
				w.dropUnconfirmed(t, w.replica(t).Log())
			}
			if kept := w.removeReplica(t, w.leader, w.leader.led("orders").Log(), self); kept != lacks {
				t.Errorf("the leader's log became a stray: %t", kept)
			}
		})
	}
}

func TestReassignedReplicaThatHasNotKeptUpBecomesAStray(t *testing.T) {
	for name, fallBehind := range map[string]func(*world){
		"out of sync":           func(w *world) { w.publish(isr("orders", 0, other, third)) },
		"no controller contact": func(w *world) { w.ps.started = w.ps.started.Add(-time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newPair(t)
			if fallBehind(w.follower); !w.removeReplica(t, w.follower, w.replica(t).Log(), other, third) {
				t.Error("the log was deleted")
			}
		})
	}
}

func TestCanceledReplicaIsDeletedOnlyIfItsLeaderHasMoreRecords(t *testing.T) {
	for name, test := range map[string]struct {
		highWatermarks []kafka.Offset // The log ends at offset 60.
		kept           bool
	}{
		"behind the leader":                   {[]kafka.Offset{70}, false},
		"no response from the leader":         {nil, true},
		"may have joined the ISR":             {[]kafka.Offset{60}, true},
		"may have joined the ISR, now behind": {[]kafka.Offset{60, 70}, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newPair(t)
			change := isr("orders", 0, other, third).(*record.PartitionChangeRecord)
			change.AddingReplicas, change.Leader = []kafka.BrokerID{self}, third
			w.follower.publish(change)
			p := w.replica(t)
			for _, highWatermark := range test.highWatermarks {
				q, _ := p.NextFetch()
				if _, err := p.ApplyResponse(q.FetchRequest, core.FetchResponse{Diverging: noDivergence, HighWatermark: highWatermark}, nil); err != nil {
					t.Fatal(err)
				}
			}
			if kept := w.removeReplica(t, w.follower, p.Log(), other, third); kept != test.kept {
				t.Errorf("the log became a stray: %t", kept)
			}
		})
	}
}

func TestCanceledInSyncReplicaBecomesAStray(t *testing.T) {
	w := newPair(t)
	change := isr("orders", 0, other, self).(*record.PartitionChangeRecord)
	change.AddingReplicas = []kafka.BrokerID{self}
	w.follower.publish(change)
	if !w.removeReplica(t, w.follower, w.replica(t).Log(), other, third) {
		t.Error("the log was deleted")
	}
}

func TestFollowerSetsAsideALogThatAnUnprovenStartReplaces(t *testing.T) {
	w := newPair(t)
	w.leader.mustProduce("orders", 10) // The third replica does not fetch these records, so they are not committed.
	w.sync(t)
	change := isr("orders", 0, other, self, third).(*record.PartitionChangeRecord)
	change.Leader = third
	w.follower.publish(change)
	p := w.replica(t)
	q, _ := p.NextFetch()
	response := core.FetchResponse{
		Diverging: kafka.EpochOffset{Epoch: kafka.NoEpoch}, LogStart: 70, HighWatermark: 70, Note: &deletion.Note{State: deletion.State{Start: 70}},
	}
	if _, err := p.ApplyResponse(q.FetchRequest, response, nil); err != nil || p.Log().LogStart() != 70 {
		t.Fatalf("the log starts at offset %d: %v", p.Log().LogStart(), err)
	}
	if copies := w.follower.ps.truncationGuard.List(); len(copies) != 1 || copies[0].StartOffset != 0 || copies[0].EndOffset != 70 {
		t.Errorf("got the copies %+v", copies)
	}
}
