package handler

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

const third = kafka.BrokerID(3)

// idleFixture returns a broker that leads the partitions of topic a, with two followers. The periodic refresh of idle partitions is disabled.
func idleFixture(t testing.TB, partitions int) *fixture {
	w := newFixture(t)
	w.handlers.sessions.refreshMs = math.MaxInt64
	created := []record.Record{broker(third), topic("a")}
	for p := range partitions {
		created = append(created, partition("a", p, self, other, third))
	}
	w.publish(created...)
	return w
}

func (w *fixture) add(p int) {
	req := produceTo("a", int32(p), records("x"))
	req.Acks = 1
	w.produce(9, req)
}

// trim deletes all committed records without waiting for followers.
func (w *fixture) trim(p int) {
	w.replicas.DeleteRecords(w.t.Context(), 0, []replica.DeleteRecordsPartition{
		{TopicPartition: kafka.TopicPartition{Topic: "a", Partition: kafka.PartitionID(p)}, Offset: replica.ToHighWatermark},
	}, nil)
}

// elect changes the leader and ISR of a partition. A leader below -1 keeps the current leader.
func (w *fixture) elect(p int, leader kafka.BrokerID, isr ...kafka.BrokerID) {
	w.publish(&record.PartitionChangeRecord{
		TopicID: topicID("a"), PartitionID: kafka.PartitionID(p), Leader: leader, LeaderRecoveryState: -1, ISR: isr,
	})
}

// testFollower is the follower's side of a fetch session. Each request lists only the partitions whose fetch offset has changed.
type testFollower struct {
	w       *fixture
	version int16
	req     *kmsg.FetchRequest
	named   []kmsg.FetchRequestTopicPartition
}

func (w *fixture) follow(id kafka.BrokerID, version int16, partitions int) *testFollower {
	f := &testFollower{w: w, version: version, req: kmsg.NewPtrFetchRequest()}
	f.req.ReplicaID, f.req.ReplicaState.ID, f.req.SessionEpoch = int32(id), int32(id), initialEpoch
	f.req.MinBytes, f.req.MaxBytes = 1, 1<<20
	for p := range partitions {
		f.name(int32(p), 0)
	}
	return f
}

func (f *testFollower) name(partition int32, offset int64) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	f.named = append(f.named, p)
}

// fetch sends the next request and returns a summary of the response for each partition.
func (f *testFollower) fetch(wait time.Duration) map[int32]string {
	f.req.MaxWaitMillis = int32(wait.Milliseconds())
	f.req.Topics, f.named = []kmsg.FetchRequestTopic{{Topic: "a", TopicID: topicID("a"), Partitions: f.named}}, nil
	res := send[*kmsg.FetchResponse](f.w, f.version, f.req)
	if res.ErrorCode != 0 || res.SessionID == 0 {
		f.w.t.Errorf("session ended with error %d", res.ErrorCode)
	}
	f.req.SessionID, f.req.SessionEpoch = res.SessionID, f.req.SessionEpoch+1
	summary := map[int32]string{}
	for _, t := range res.Topics {
		for _, p := range t.Partitions {
			n, end := 0, kafka.Offset(0)
			for v, rest, err := batch.Next(p.RecordBatches); err == nil; v, rest, err = batch.Next(rest) {
				n, end = n+1, v.EndOffset()
			}
			if n > 0 {
				f.name(p.Partition, int64(end))
			}
			summary[p.Partition] += fmt.Sprintf("error %d, %d batches, committed %d to %d", p.ErrorCode, n, p.LogStartOffset, p.HighWatermark)
		}
	}
	return summary
}

func (f *testFollower) session() *session { return f.w.handlers.sessions.find(f.req.SessionID) }

// settle runs fetches until the followers are up to date.
func settle(all ...*testFollower) {
	for range 4 {
		for _, f := range all {
			f.fetch(0)
		}
	}
}

func TestFollowerFetchSkipsIdlePartitions(t *testing.T) {
	w := idleFixture(t, 100)
	f, g := w.follow(other, 15, 100), w.follow(third, 15, 100)
	settle(f, g)
	reads := &w.handlers.topics.of("a", w.handlers.cfg.Image()).FetchRequests
	before := reads.Load()
	w.add(7)
	settle(f, g)
	if read := reads.Load() - before; read == 0 || read > 8 {
		t.Errorf("8 fetches read %d partitions, want 1 to 8", read)
	}
	if left := len(f.session().active()) + len(g.session().active()); left > 0 {
		t.Errorf("%d partitions did not become idle again", left)
	}
}

func TestWaitingFetchReturnsChangedIdlePartitions(t *testing.T) {
	for _, c := range []struct {
		name  string
		event func(*fixture)
		want  string
	}{
		{"record appended", func(w *fixture) { w.add(1) }, "error 0, 1 batches, committed 0 to 1"},
		{"records deleted", func(w *fixture) { w.trim(1) }, "error 0, 0 batches, committed 1 to 1"},
		{"leader changed", func(w *fixture) { w.elect(1, other) }, "error 6, 0 batches, committed -1 to -1"},
	} {
		for _, version := range []int16{12, 15} { // topics by name and by ID
			t.Run(fmt.Sprint(c.name, ", v", version), func(t *testing.T) {
				w := idleFixture(t, 3)
				f := w.follow(other, version, 3)
				w.add(1)
				settle(f, w.follow(third, version, 3))
				s, epoch, summary := f.session(), f.req.SessionEpoch, make(chan map[int32]string)
				go func() { summary <- f.fetch(time.Hour) }()
				for begun := false; !begun; time.Sleep(time.Millisecond) {
					s.mu.Lock()
					begun = s.epoch != epoch
					s.mu.Unlock()
				}
				c.event(w)
				if got := <-summary; !maps.Equal(got, map[int32]string{1: c.want}) {
					t.Errorf("got %v, want %s for partition 1", got, c.want)
				}
			})
		}
	}
}

// For any sequence of events, skipping idle partitions gives the same responses and high watermarks as reading every partition in every fetch.
func TestSkippingIdlePartitionsChangesNoResponse(t *testing.T) {
	const partitions = 3
	rapid.Check(t, func(r *rapid.T) {
		fixtures := []*fixture{idleFixture(t, partitions), idleFixture(t, partitions)}
		followers := map[kafka.BrokerID][]*testFollower{}
		begin := func(id kafka.BrokerID) {
			followers[id] = []*testFollower{fixtures[0].follow(id, 15, partitions), fixtures[1].follow(id, 15, partitions)}
			for i, f := range followers[id] {
				if f.fetch(0); i == 1 {
					f.session().idleSet = nil
				}
			}
		}
		begin(other)
		begin(third)
		for range rapid.IntRange(1, 60).Draw(r, "steps") {
			id, p := rapid.SampledFrom([]kafka.BrokerID{other, third}).Draw(r, "follower"), rapid.IntRange(0, partitions-1).Draw(r, "partition")
			changes := []func(*fixture){
				func(w *fixture) { w.add(p) },
				func(w *fixture) { w.trim(p) },
				func(w *fixture) { w.elect(p, -2, self, id) },
				func(w *fixture) { w.elect(p, self, self, other, third) },
				func(w *fixture) { w.elect(p, id, self, other, third) },
			}
			if step := rapid.IntRange(0, 19).Draw(r, "step"); step < len(changes) {
				changes[step](fixtures[0])
				changes[step](fixtures[1])
			} else if got, want := followers[id][0].fetch(0), followers[id][1].fetch(0); !maps.Equal(got, want) {
				r.Fatalf("broker %d got %v, want %v", id, got, want)
			}
			if got, want := fixtures[0].committed(), fixtures[1].committed(); !maps.Equal(got, want) {
				r.Fatalf("got high watermarks %v, want %v", got, want)
			}
		}
	})
}

func (w *fixture) committed() map[kafka.TopicPartition]kafka.Offset {
	all := map[kafka.TopicPartition]kafka.Offset{}
	for _, p := range w.replicas.Hosted() {
		all[p.Name()] = p.HighWatermark()
	}
	return all
}

// Idle partitions must be refreshed, because the leader relies on the time of a partition's last fetch when the next record arrives.
func TestIdlePartitionsAreRefreshedEachInterval(t *testing.T) {
	w := idleFixture(t, 30)
	f := w.follow(other, 15, 30)
	settle(f)
	s, round := f.session(), refreshIntervalOf(30*time.Second)
	var read []kafka.PartitionID
	for began, step := s.lastRefreshMs, int64(1); step <= 6; step++ {
		s.activateDue(began+step*round/6, round)
		if n := len(s.active()); n != 5 {
			t.Errorf("a sixth of the interval activated %d of 30 partitions, want 5", n)
		}
		for _, p := range s.active() {
			read = append(read, p.key.partition)
		}
		f.fetch(0)
	}
	if slices.Sort(read); len(slices.Compact(read)) != 30 {
		t.Errorf("one interval read only partitions %v", slices.Compact(read))
	}
}

func TestChangeActivatesAllSessionsOfAFollower(t *testing.T) {
	w := idleFixture(t, 1)
	earlier, later := w.follow(other, 15, 1), w.follow(other, 15, 1)
	settle(earlier, later)
	w.add(0)
	if a, b := earlier.fetch(0), later.fetch(0); len(a) != 1 || len(b) != 1 {
		t.Errorf("the sessions got %v and %v, want one partition each", a, b)
	}
}

// TestFollowerLearnsOfAnUnknownTopicImmediately covers a follower whose metadata is ahead of the leader's. The first records of the new topic would
// otherwise wait until the fetch of the other partitions has expired.
func TestFollowerLearnsOfAnUnknownTopicImmediately(t *testing.T) {
	f := idleFixture(t, 1).follow(other, 17, 1)
	f.req.MaxWaitMillis = int32(time.Hour.Milliseconds())
	f.req.Topics = []kmsg.FetchRequestTopic{{TopicID: topicID("a"), Partitions: f.named}, {TopicID: topicID("new"), Partitions: f.named}}
	res := send[*kmsg.FetchResponse](f.w, f.version, f.req)
	if len(res.Topics) != 2 || code(res.Topics[1].Partitions[0].ErrorCode) != errcode.UnknownTopicID {
		t.Errorf("got %+v, want UNKNOWN_TOPIC_ID for the second topic", res.Topics)
	}
}
