package kvorumtest_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/broker/remote/catalog"
	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

var first, second = storedIn(0), storedIn(1)

func TestAppendIsVisibleOnEveryBroker(t *testing.T) {
	w := newWorld(t, 1)
	w.tiered = false
	a := w.join()
	if a.Version(first) != 0 || a.segments(first) != -1 || w.images.Load().TopicByName(catalog.Topic) != nil {
		t.Fatal("the catalog is loaded although no topic is tiered")
	}
	w.tiered = true
	w.must(w.refresh())
	a.wantComplete(first, 0)
	a.wantComplete(second, 0)
	before, otherBefore := a.Version(first), a.Version(second)
	w.must(a.Append(w.ctx, catalogCopied(first, 0, 1)...))
	if a.segments(first) != 2 || a.Version(first) == before || a.Version(second) != otherBefore || otherBefore == 0 {
		t.Errorf("got %d segments and versions %d and %d, which were %d and %d", a.segments(first), a.Version(first), a.Version(second), before, otherBefore)
	}
	// The partition count of the existing topic overrides the config.
	b := w.join(func(c *catalog.Config) { c.NewTopic.Partitions = 7 })
	b.wantComplete(first, 2)
	if got := b.Partitions(0); !slices.Equal(got, []core.Partition{first}) || b.Partitions(1) != nil || b.Partitions(7) != nil || len(b.Problems()) > 0 {
		t.Errorf("got partitions %v and problems %v", got, b.Problems())
	}
	if a.Append(w.ctx, core.Record{Partition: first}) == nil || a.Append(w.ctx, append(catalogCopied(first, 2), catalogCopied(second, 0)...)...) == nil {
		t.Error("Append accepted an invalid record or records of two partitions")
	}
	b.wantComplete(first, 2)
}

func TestConcurrentCallsShareRequests(t *testing.T) {
	const partitions = 2000
	w := newWorld(t, 1)
	m := w.join()
	m.wantComplete(first, 0)
	// The delay lets the calls accumulate behind the first requests.
	requests := w.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Produce, kmsg.ListOffsets}, Delay: 50 * time.Millisecond})
	var calls sync.WaitGroup
	for i := range partitions {
		calls.Go(func() {
			err := errors.Join(m.Append(w.ctx, catalogCopied(orders(i), 0, 1, 2, 3, 4, 5, 6, 7)...), m.Sync(w.ctx, orders(i)))
			if err != nil || m.segments(orders(i)) != 8 {
				t.Errorf("partition %d has %d segments: %v", i, m.segments(orders(i)), err)
			}
		})
	}
	calls.Wait()
	if requests.Count() > partitions/4 {
		t.Errorf("%d calls sent %d requests", 2*partitions, requests.Count())
	}
	many := make([]int, 10_000) // more than max.message.bytes
	for i := range many {
		many[i] = i
	}
	requests.Remove()
	w.must(m.Append(w.ctx, catalogCopied(first, many...)...))
	m.wantComplete(first, len(many))
}

func TestOnlyTheFirstFetchDoesNotWait(t *testing.T) {
	w := newWorld(t, 1)
	m := w.join()
	m.wantComplete(first, 0)
	m.stop()
	isPoll := func(r kmsg.Request) bool { return r.(*kmsg.FetchRequest).MaxWaitMillis < 5000 }
	polls := w.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Fetch}, Match: isPoll})
	m.start()
	for i := range 5 {
		w.must(m.Append(w.ctx, catalogCopied(first, i)...))
		m.wantComplete(second, 0)
		w.must(w.refresh())
	}
	if polls.Count() != 1 {
		t.Errorf("%d fetches were not long polls, want 1", polls.Count())
	}
}

func TestRetriesAndDenials(t *testing.T) {
	w := newWorld(t, 1)
	m := w.join()
	m.wantComplete(first, 0)
	w.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Produce}, Times: 1, Error: kerr.NotEnoughReplicas})
	w.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Produce}, Times: 1, DropAnswer: true})
	w.must(m.Append(w.ctx, catalogCopied(first, 0)...))

	// A new leader responds to fetches with its stale high watermark, but rejects ListOffsets.
	stale := w.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.ListOffsets}, Error: kerr.OffsetNotAvailable})
	synced := make(chan error, 1)
	go func() { synced <- m.Sync(w.ctx, first) }()
	w.await("a retry", func() bool { return stale.Count() >= 3 || len(synced) > 0 })
	if len(synced) > 0 {
		t.Error("Sync returned while the high watermark was stale")
	}
	stale.Remove()
	w.must(<-synced)

	for _, key := range []kmsg.Key{kmsg.Produce, kmsg.Fetch} {
		m.stop()
		denial := w.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{key}, Error: kerr.TopicAuthorizationFailed})
		m.start()
		err := m.Append(w.ctx, catalogCopied(first, 1)...)
		if errcode.CodeOf(err) != errcode.TopicAuthorizationFailed || m.reports("super.users") != (key == kmsg.Fetch) ||
			key == kmsg.Produce && !strings.Contains(err.Error(), "super.users") {
			t.Errorf("%s is denied, but Append returned %v with problems %v", key.Name(), err, m.Problems())
		}
		denial.Remove()
		w.await("the recovery", func() bool { return m.Append(w.ctx, catalogCopied(first, 1)...) == nil && len(m.Problems()) == 0 })
	}
	m.wantComplete(first, 2)

	// The broker may never write to this partition again, so a rejection must leave no problem.
	w.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Produce}, Times: 1, Error: kerr.InvalidTimestamp})
	if err := m.Append(w.ctx, catalogCopied(first, 2)...); errcode.CodeOf(err) != errcode.InvalidTimestamp || len(m.Problems()) > 0 {
		t.Errorf("the write is rejected, but Append returned %v with problems %v", err, m.Problems())
	}
}

func TestRestartReadsOnlyTheTail(t *testing.T) {
	w := newWorld(t, 1)
	m := w.join()
	w.must(m.Append(w.ctx, catalogCopied(first, 0, 1)...))
	var lowest atomic.Int64
	restart := func(whileStopped func()) int64 {
		m.stop()
		whileStopped()
		lowest.Store(1 << 30)
		f := w.cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Fetch}, Match: func(r kmsg.Request) bool {
			lowest.Store(min(lowest.Load(), r.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset))
			return false
		}})
		defer f.Remove()
		m.start()
		m.wantComplete(first, 3)
		return lowest.Load()
	}
	if from := restart(func() { w.produce(0, nil, catalogCopied(first, 2)[0].Append(nil)) }); from != 4 {
		t.Errorf("fetched from offset %d, want 4", from)
	}
	if from := restart(func() { w.must(os.Truncate(filepath.Join(m.cfg.Dir, "kvorum-remote-catalog.0"), 100)) }); from != 0 {
		t.Errorf("fetched from offset %d with a corrupt checkpoint, want 0", from)
	}
}

func TestSkippedRecords(t *testing.T) {
	valid := catalogCopied(first, 5)[0].Append(nil)
	for reason, value := range map[string][]byte{
		"unsupported": {1, 9, 0}, "corrupt": valid[:20], "belongs in partition 1": catalogCopied(second, 0)[0].Append(nil),
	} {
		t.Run(reason, func(t *testing.T) {
			w := newWorld(t, 1)
			m := w.join()
			w.must(m.Append(w.ctx, catalogCopied(first, 0)...))
			w.produce(0, []byte(strings.Repeat("key", 100)), nil, catalogCopied(first, 1)[0].Append(nil))
			m.wantComplete(first, 2)
			w.produce(0, nil, value, valid)
			for range 2 {
				m.wantIncomplete(first, reason)
				w.await("the following record", func() bool { return m.segments(first) == 3 })
				if strings.HasPrefix(reason, "belongs") {
					w.await("the other partition", func() bool { return errors.Is(m.Sync(w.ctx, second), catalog.ErrIncomplete) })
				} else {
					m.wantComplete(second, 0)
				}
				m.restart()
			}
			m.wantIncomplete(first, reason)
			w.await("the last record", func() bool { return m.segments(first) == 3 })
			m.recover()
			m.restart()
			m.wantComplete(first, 3)
		})
	}
}

func TestRecordsDeletedBeforeTheyWereRead(t *testing.T) {
	w := newWorld(t, 1)
	a := w.join()
	w.must(a.Append(w.ctx, catalogCopied(first, 0, 1)...))
	w.must(a.Append(w.ctx, catalogCopied(first, 2)...))
	var offsets kadm.Offsets
	offsets.AddOffset(catalog.Topic, 0, 2, -1)
	deleted, err := w.admin.DeleteRecords(w.ctx, offsets)
	w.must(errors.Join(err, deleted.Error()))
	a.restart()
	a.wantComplete(first, 3)

	b := w.join()
	b.wantIncomplete(first, "offsets 0 to 1 were deleted")
	w.await("the remaining records", func() bool { return b.segments(first) == 2 })
	b.restart()
	b.wantIncomplete(first, "offsets 0 to 1 were deleted")
	b.wantComplete(second, 0)
	b.recover()
	b.wantComplete(first, 2)
}

func TestLeaderChanges(t *testing.T) {
	w := newWorld(t, 3)
	w.assignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Partition: 0, Replicas: []int32{2, 3}}, {Partition: 1, Replicas: []int32{1, 2}}}
	m := w.join()
	w.must(m.Append(w.ctx, catalogCopied(first, 0)...))

	// A clean election loses nothing.
	w.cluster.Stop(2)
	w.awaitLeader(0, 3)
	w.must(m.Append(w.ctx, catalogCopied(first, 1)...))
	m.wantComplete(first, 2)
	offline := w.join()
	offline.wantComplete(first, 2)
	offline.stop()

	// A partition without a leader affects only its own catalogs.
	w.cluster.Stop(3)
	w.awaitLeader(0, kafka.NoLeader)
	w.must(m.Append(w.ctx, catalogCopied(second, 0)...))
	m.wantComplete(second, 1)
	brief, cancel := context.WithTimeout(w.ctx, 10*time.Millisecond)
	defer cancel()
	if err := m.Sync(brief, first); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "no leader") || m.segments(first) != 2 {
		t.Fatalf("Sync without a leader returned %v, and View has %d segments", err, m.segments(first))
	}

	// An unclean election loses segment 1, and other records take its offsets before the catalogs notice.
	w.must(w.cluster.Start(w.ctx, 2))
	w.await("the unclean election", func() bool {
		results, err := w.admin.ElectLeaders(w.ctx, kadm.ElectLiveReplica, kadm.TopicsSet{catalog.Topic: {0: {}}})
		return err == nil && (results[catalog.Topic][0].Err == nil || errors.Is(results[catalog.Topic][0].Err, kerr.ElectionNotNeeded))
	})
	replacements := catalogCopied(first, 2)
	w.produce(0, nil, replacements[0].Append(nil), replacements[1].Append(nil))
	w.awaitLeader(0, 2)
	offline.start()
	for _, m := range []*member{m, offline} {
		m.wantIncomplete(first, "truncated")
		w.await("the new records", func() bool { return m.segments(first) == 3 })
	}
}

func TestTopicIsDeletedAndCreatedAgain(t *testing.T) {
	w := newWorld(t, 1)
	m := w.join()
	w.must(m.Append(w.ctx, catalogCopied(first, 0)...))
	_, err := w.admin.DeleteTopic(w.ctx, catalog.Topic)
	w.must(errors.Join(err, w.refresh()))
	m.wantIncomplete(first, "was deleted")
	m.restart()
	w.await("the checkpoint", func() bool { return m.segments(first) == 1 })
	m.wantIncomplete(first, "was deleted")

	w.must(w.create(w.ctx, kmsg.CreateTopicsRequestTopic{Topic: catalog.Topic, NumPartitions: 5, ReplicationFactor: 1}))
	for range 2 {
		m.wantIncomplete(first, "created again")
		m.wantIncomplete(second, "created again")
		m.restart()
	}
	m.wantIncomplete(first, "created again")
	m.recover()
	w.must(m.Append(w.ctx, catalogCopied(first, 1)...))
	m.wantComplete(first, 2)
}

func TestPartitionCountChanges(t *testing.T) {
	w := newWorld(t, 1)
	m := w.join()
	w.must(m.Append(w.ctx, catalogCopied(first, 0)...))
	_, err := w.admin.CreatePartitions(w.ctx, 5, catalog.Topic)
	w.must(errors.Join(err, w.refresh()))
	m.restart()
	m.wantIncomplete(first, "changed from 2 to 7")
	if err := m.Append(w.ctx, catalogCopied(first, 1)...); !errors.Is(err, catalog.ErrIncomplete) || m.segments(first) != 1 {
		t.Errorf("Append returned %v, and View has %d segments", err, m.segments(first))
	}
}

func TestTopicProblems(t *testing.T) {
	w := newWorld(t, 1)
	m := w.join(func(c *catalog.Config) { c.NewTopic.ReplicationFactor = 3 })
	w.await("the failed creation", func() bool { return m.reports("start at least 3 brokers") })
	expiring := w.join(func(c *catalog.Config) {
		c.LogConfig = func() storage.LogConfig {
			return storage.LogConfig{Delete: true, RetentionMs: -1, RetentionBytes: 1 << 30}
		}
	})
	m.wantComplete(first, 0)
	if len(m.Problems()) > 0 || !expiring.reports("can delete records") {
		t.Errorf("got problems %v and %v, want only a warning about retention", m.Problems(), expiring.Problems())
	}
}

func TestSizeLimit(t *testing.T) {
	w := newWorld(t, 1)
	small, large := w.join(func(c *catalog.Config) { c.MaxBytes = 2000 }), w.join()
	n, warned := 0, false
	for ; small.Append(w.ctx, catalogCopied(first, n)...) == nil; n++ {
		warned = warned || small.reports("more than 60 %")
	}
	if !warned || len(large.Problems()) > 0 {
		t.Errorf("got an early warning from the small catalog: %t, and from the large one: %v", warned, large.Problems())
	}
	if small.wantComplete(first, n); !small.reports("close to its size limit") {
		t.Errorf("got problems %v", small.Problems())
	}
	w.must(large.Append(w.ctx, catalogCopied(first, 20, 21, 22)...))
	small.wantIncomplete(first, "exceeds the catalog's size limit")
}
