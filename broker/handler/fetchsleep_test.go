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
)

const third = kafka.BrokerID(3)

// sleepyWorld leads the partitions of topic a for two followers. No sleeping partition ever has its turn.
func sleepyWorld(t testing.TB, partitions int) *world {
	w := newWorld(t)
	w.handlers.sessions.roundMs = math.MaxInt64
	made := []record.Record{broker(third), topic("a")}
	for p := range partitions {
		made = append(made, partition("a", p, self, other, third))
	}
	w.publish(made...)
	return w
}

func (w *world) add(p int) {
	req := produceTo("a", int32(p), records("x"))
	req.Acks = 1
	w.produce(9, req)
}

// trim deletes what is committed, and waits for nobody.
func (w *world) trim(p int) {
	w.replicas.DeleteRecords(w.t.Context(), 0, []replica.DeleteRecordsPartition{
		{TopicPartition: kafka.TopicPartition{Topic: "a", Partition: kafka.PartitionID(p)}, Offset: replica.ToHighWatermark},
	}, nil)
}

// elect has a broker lead; below -1 the leader stays.
func (w *world) elect(p int, leader kafka.BrokerID, isr ...kafka.BrokerID) {
	w.publish(&record.PartitionChangeRecord{
		TopicID: topicID("a"), PartitionID: kafka.PartitionID(p), Leader: leader, LeaderRecoveryState: -1, ISR: isr,
	})
}

// following is a follower's side of a session: it names only what it wants anew.
type following struct {
	w       *world
	version int16
	req     *kmsg.FetchRequest
	named   []kmsg.FetchRequestTopicPartition
}

func (w *world) follow(id kafka.BrokerID, version int16, partitions int) *following {
	f := &following{w: w, version: version, req: kmsg.NewPtrFetchRequest()}
	f.req.ReplicaID, f.req.ReplicaState.ID, f.req.SessionEpoch = int32(id), int32(id), initialEpoch
	f.req.MinBytes, f.req.MaxBytes = 1, 1<<20
	for p := range partitions {
		f.name(int32(p), 0)
	}
	return f
}

func (f *following) name(partition int32, offset int64) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	f.named = append(f.named, p)
}

// fetch returns what the answer says, by partitions.
func (f *following) fetch(wait time.Duration) map[int32]string {
	f.req.MaxWaitMillis = int32(wait.Milliseconds())
	f.req.Topics, f.named = []kmsg.FetchRequestTopic{{Topic: "a", TopicID: topicID("a"), Partitions: f.named}}, nil
	res := ask[*kmsg.FetchResponse](f.w, f.version, f.req)
	if res.ErrorCode != 0 || res.SessionID == 0 {
		f.w.t.Errorf("the session has ended with error %d", res.ErrorCode)
	}
	f.req.SessionID, f.req.SessionEpoch = res.SessionID, f.req.SessionEpoch+1
	told := map[int32]string{}
	for _, t := range res.Topics {
		for _, p := range t.Partitions {
			n, end := 0, kafka.Offset(0)
			for v, rest, err := batch.Next(p.RecordBatches); err == nil; v, rest, err = batch.Next(rest) {
				n, end = n+1, v.EndOffset()
			}
			if n > 0 {
				f.name(p.Partition, int64(end))
			}
			told[p.Partition] += fmt.Sprintf("error %d, %d batches, committed %d to %d", p.ErrorCode, n, p.LogStartOffset, p.HighWatermark)
		}
	}
	return told
}

func (f *following) session() *session { return f.w.handlers.sessions.find(f.req.SessionID) }

// settle has followers fetch until they know everything.
func settle(all ...*following) {
	for range 4 {
		for _, f := range all {
			f.fetch(0)
		}
	}
}

func TestAFollowersFetchReadsOnlyWhereSomethingHappens(t *testing.T) {
	w := sleepyWorld(t, 100)
	f, g := w.follow(other, 15, 100), w.follow(third, 15, 100)
	settle(f, g)
	before := w.replicas.Counts().FetchRequests
	w.add(7)
	settle(f, g)
	if read := w.replicas.Counts().FetchRequests - before; read > 8 {
		t.Errorf("8 fetches have read %d partitions", read)
	}
	if left := len(f.session().awake()) + len(g.session().awake()); left > 0 {
		t.Errorf("%d partitions have not gone back to sleep", left)
	}
}

func TestAWaitingFollowerHearsOfPartitionsThatSlept(t *testing.T) {
	for _, c := range []struct {
		name   string
		happen func(*world)
		want   string
	}{
		{"a record", func(w *world) { w.add(1) }, "error 0, 1 batches, committed 0 to 1"},
		{"records are deleted", func(w *world) { w.trim(1) }, "error 0, 0 batches, committed 1 to 1"},
		{"another one leads", func(w *world) { w.elect(1, other) }, "error 6, 0 batches, committed -1 to -1"},
	} {
		for _, version := range []int16{12, 15} { // topics by name, and by id
			t.Run(fmt.Sprint(c.name, ", v", version), func(t *testing.T) {
				w := sleepyWorld(t, 3)
				f := w.follow(other, version, 3)
				w.add(1)
				settle(f, w.follow(third, version, 3))
				s, epoch, told := f.session(), f.req.SessionEpoch, make(chan map[int32]string)
				go func() { told <- f.fetch(time.Hour) }()
				for begun := false; !begun; time.Sleep(time.Millisecond) {
					s.mu.Lock()
					begun = s.epoch != epoch
					s.mu.Unlock()
				}
				c.happen(w)
				if got := <-told; !maps.Equal(got, map[int32]string{1: c.want}) {
					t.Errorf("it is told %v, want %s of partition 1", got, c.want)
				}
			})
		}
	}
}

// Whatever happens, followers are told the same, and the leader knows the same of them, as where every partition is read each time.
func TestSleepChangesNoAnswer(t *testing.T) {
	const partitions = 3
	rapid.Check(t, func(r *rapid.T) {
		worlds := []*world{sleepyWorld(t, partitions), sleepyWorld(t, partitions)}
		followers := map[kafka.BrokerID][]*following{}
		begin := func(id kafka.BrokerID) {
			followers[id] = []*following{worlds[0].follow(id, 15, partitions), worlds[1].follow(id, 15, partitions)}
			for i, f := range followers[id] {
				if f.fetch(0); i == 1 {
					f.session().sleepers = nil
				}
			}
		}
		begin(other)
		begin(third)
		for range rapid.IntRange(1, 60).Draw(r, "steps") {
			id, p := rapid.SampledFrom([]kafka.BrokerID{other, third}).Draw(r, "follower"), rapid.IntRange(0, partitions-1).Draw(r, "partition")
			changes := []func(*world){
				func(w *world) { w.add(p) },
				func(w *world) { w.trim(p) },
				func(w *world) { w.elect(p, -2, self, id) },
				func(w *world) { w.elect(p, self, self, other, third) },
				func(w *world) { w.elect(p, id, self, other, third) },
			}
			if step := rapid.IntRange(0, 19).Draw(r, "step"); step < len(changes) {
				changes[step](worlds[0])
				changes[step](worlds[1])
			} else if got, want := followers[id][0].fetch(0), followers[id][1].fetch(0); !maps.Equal(got, want) {
				r.Fatalf("broker %d is told %v, want %v", id, got, want)
			}
			if got, want := worlds[0].committed(), worlds[1].committed(); !maps.Equal(got, want) {
				r.Fatalf("committed are %v, want %v", got, want)
			}
		}
	})
}

func (w *world) committed() map[kafka.TopicPartition]kafka.Offset {
	all := map[kafka.TopicPartition]kafka.Offset{}
	for _, p := range w.replicas.Hosted() {
		all[p.Name()] = p.HighWatermark()
	}
	return all
}

// A leader goes by the time of a partition's last fetch when its next record comes.
func TestEachSleepingPartitionHasItsTurnInARound(t *testing.T) {
	w := sleepyWorld(t, 30)
	f := w.follow(other, 15, 30)
	settle(f)
	s, round := f.session(), roundOf(30*time.Second)
	var read []kafka.PartitionID
	for began, step := s.turnMs, int64(1); step <= 6; step++ {
		s.wakeInTurn(began+step*round/6, round)
		if n := len(s.awake()); n != 5 {
			t.Errorf("a sixth of a round wakes %d of 30 partitions", n)
		}
		for _, p := range s.awake() {
			read = append(read, p.key.partition)
		}
		f.fetch(0)
	}
	if slices.Sort(read); len(slices.Compact(read)) != 30 {
		t.Errorf("a round reads only %v", slices.Compact(read))
	}
}

func TestTheEarlierSessionOfAFollowerIsNotLeftAsleep(t *testing.T) {
	w := sleepyWorld(t, 1)
	earlier, later := w.follow(other, 15, 1), w.follow(other, 15, 1)
	settle(earlier, later)
	w.add(0)
	if a, b := earlier.fetch(0), later.fetch(0); len(a) != 1 || len(b) != 1 {
		t.Errorf("the sessions are told %v and %v", a, b)
	}
}
