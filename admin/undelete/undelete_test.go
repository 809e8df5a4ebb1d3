package undelete

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
)

func TestHungBrokerDoesNotUseUpTheWaitForTheFsyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id, queries := kafka.TopicID{1}, 0
		held, err := awaitSynced(t.Context(), id, func() (*retainedTopics, error) {
			time.Sleep(retainedSyncTimeout + time.Second)
			queries++
			k := new(retainedTopics)
			k.add(1, []deletion.RetainedLog{{Topic: "a", TopicID: id, Partitions: 1, Synced: queries > 1}})
			return k, nil
		})
		if err != nil || !held.synced(id) || queries != 2 {
			t.Errorf("got %v after %d queries, want the fsynced log after 2", err, queries)
		}
	})
}

// TestRestoredISR checks that a replica rejoins the ISR only if it was in sync and its log is retained and fsynced.
func TestRestoredISR(t *testing.T) {
	id := kafka.TopicID{1}
	log := func(change func(*deletion.RetainedLog)) deletion.RetainedLog {
		k := deletion.RetainedLog{
			Topic: "a", TopicID: id, Partitions: 1, Replicas: []kafka.BrokerID{1, 2, 3}, ISR: []kafka.BrokerID{1, 2},
			LeaderEpoch: 4, PartitionEpoch: 7, LogEnd: 10, Synced: true,
		}
		change(&k)
		return k
	}
	whole := log(func(*deletion.RetainedLog) {})
	for _, c := range []struct {
		name       string
		kept       map[kafka.BrokerID]deletion.RetainedLog
		registered []kafka.BrokerID
		accept     bool
		replicas   []kafka.BrokerID
		isr        []kafka.BrokerID
		wantErr    string
	}{
		{"all", map[kafka.BrokerID]deletion.RetainedLog{1: whole, 2: whole, 3: whole}, []kafka.BrokerID{1, 2, 3}, false,
			[]kafka.BrokerID{1, 2, 3}, []kafka.BrokerID{1, 2}, ""},
		{"log not fsynced yet", map[kafka.BrokerID]deletion.RetainedLog{1: log(func(k *deletion.RetainedLog) { k.Synced = false }), 2: whole},
			[]kafka.BrokerID{1, 2, 3}, false, []kafka.BrokerID{1, 2, 3}, []kafka.BrokerID{2}, ""},
		{"broker unregistered", map[kafka.BrokerID]deletion.RetainedLog{1: whole}, []kafka.BrokerID{1, 3}, false,
			[]kafka.BrokerID{1, 3}, []kafka.BrokerID{1}, ""},
		{"only an out-of-sync replica", map[kafka.BrokerID]deletion.RetainedLog{3: whole}, []kafka.BrokerID{1, 2, 3}, false, nil, nil, "records may be missing"},
		{"only an out-of-sync replica, loss accepted", map[kafka.BrokerID]deletion.RetainedLog{3: whole}, []kafka.BrokerID{1, 2, 3}, true,
			[]kafka.BrokerID{1, 2, 3}, []kafka.BrokerID{3}, ""},
		{"longest log was never opened", map[kafka.BrokerID]deletion.RetainedLog{
			2: log(func(k *deletion.RetainedLog) { k.ISR = []kafka.BrokerID{1} }),
			3: log(func(k *deletion.RetainedLog) {
				k.ISR, k.LogEnd, k.RecoveryPoint = []kafka.BrokerID{1}, kafka.NoOffset, 50
			}),
		}, []kafka.BrokerID{1, 2, 3}, true, []kafka.BrokerID{1, 2, 3}, []kafka.BrokerID{3}, ""},
		{"stale partition epoch", map[kafka.BrokerID]deletion.RetainedLog{
			1: log(func(k *deletion.RetainedLog) { k.PartitionEpoch, k.ISR = 6, []kafka.BrokerID{1, 2, 3} }), 2: whole, 3: whole,
		}, []kafka.BrokerID{1, 2, 3}, false, []kafka.BrokerID{1, 2, 3}, []kafka.BrokerID{1, 2}, ""},
	} {
		k := &retainedTopics{registered: c.registered}
		for _, broker := range []kafka.BrokerID{1, 2, 3} {
			if kept, ok := c.kept[broker]; ok {
				k.add(broker, []deletion.RetainedLog{kept})
			}
		}
		found, err := k.find("a")
		if err != nil {
			t.Fatal(err)
		}
		got, err := k.restored(found, c.accept, false)
		if c.wantErr != "" {
			if err == nil || !strings.Contains(err.Error(), c.wantErr) {
				t.Errorf("%s: %v", c.name, err)
			}
			continue
		}
		if err != nil || got.TopicID != id || !slices.Equal(got.Partitions[0].Replicas, c.replicas) || !slices.Equal(got.Partitions[0].ISR, c.isr) {
			t.Errorf("%s: %+v, %v", c.name, got, err)
		}
	}
}

// TestRetainedAfterPurge checks which brokers still retain a log because they did not confirm the purge.
func TestRetainedAfterPurge(t *testing.T) {
	k := &retainedTopics{}
	for _, broker := range []kafka.BrokerID{1, 2} {
		k.add(broker,
			[]deletion.RetainedLog{{Topic: "a", TopicID: kafka.TopicID{1}, Partitions: 2}, {Topic: "a", TopicID: kafka.TopicID{1}, Partition: 1, Partitions: 2}})
	}
	if got := k.topics[0].retainedBy([]kafka.BrokerID{2, 3}); !slices.Equal(got, []kafka.BrokerID{1}) {
		t.Errorf("got brokers %v, want [1]", got)
	}
}

func TestReassignmentResumesOnlyWithAllOfItsTargets(t *testing.T) {
	type brokers = []kafka.BrokerID
	var l retainedLog
	l.Replicas, l.Adding, l.Removing = brokers{1, 2, 3}, brokers{2}, brokers{3}
	for _, c := range []struct{ registered, adding, removing brokers }{
		{brokers{1, 2, 3}, brokers{2}, brokers{3}}, {brokers{1, 2}, brokers{2}, nil}, {brokers{1, 3}, nil, nil}, {brokers{2, 3}, nil, nil},
	} {
		if adding, removing := resumedReassignment(&l, c.registered); !slices.Equal(adding, c.adding) || !slices.Equal(removing, c.removing) {
			t.Errorf("got adding %v and removing %v, want %+v", adding, removing, c)
		}
	}
}

func TestReassignmentComesFromTheLogThatRecordsIt(t *testing.T) {
	var earlier retainedLog
	earlier.broker, earlier.Replicas, earlier.ISR, earlier.Synced = 1, []kafka.BrokerID{2, 1}, []kafka.BrokerID{1}, true
	current := earlier
	current.broker, current.Adding, current.Removing = 2, []kafka.BrokerID{2}, []kafka.BrokerID{1}
	k := &retainedTopics{registered: earlier.Replicas}
	topic, err := k.restored(&DeletedTopic{logs: [][]retainedLog{{earlier, current}}}, false, false)
	if err != nil || !slices.Equal(topic.Partitions[0].Removing, current.Removing) {
		t.Errorf("got %+v and %v, want the reassignment", topic, err)
	}
	k.registered = current.Adding
	topic, err = k.restored(&DeletedTopic{logs: [][]retainedLog{{current}}}, true, false)
	if err != nil || len(topic.Partitions[0].Adding) > 0 {
		t.Errorf("got %+v and %v, want no reassignment, because only its target remains", topic, err)
	}
}
