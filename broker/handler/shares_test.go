package handler

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica"
	"kvorum/broker/share"
	"kvorum/broker/share/core"
	"kvorum/config/configdef"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// memStore is an in-memory share coordinator.
type memStore struct {
	mu          sync.Mutex
	states      map[share.Key]*storedState
	fails       error         // the error that writes return
	hold        chan struct{} // if not nil, writes block on it
	deadLetters []string
}

type storedState struct {
	start   kafka.Offset
	leader  kafka.LeaderEpoch
	records map[kafka.Offset]core.Batch
}

func (k *memStore) Read(_ context.Context, key share.Key, leader kafka.LeaderEpoch) (share.State, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.states[key]
	if s == nil {
		s = &storedState{start: -1, records: map[kafka.Offset]core.Batch{}}
		k.states[key] = s
	}
	s.leader = leader
	out := share.State{Stored: core.Stored{Start: s.start}}
	for _, b := range s.records {
		out.Batches = append(out.Batches, b)
	}
	return out, nil
}

func (k *memStore) Write(ctx context.Context, key share.Key, leader kafka.LeaderEpoch, state share.State) error {
	k.mu.Lock()
	hold, fails := k.hold, k.fails
	k.mu.Unlock()
	if hold != nil {
		select {
		case <-hold:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if fails != nil {
		return fails
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.states[key]
	if leader < s.leader {
		return errcode.NotLeaderOrFollower.Err()
	}
	s.start = max(s.start, state.Start)
	for _, b := range state.Batches {
		for at := max(b.First, s.start); at <= b.Last; at++ {
			s.records[at] = core.Batch{Range: core.Range{First: at, Last: at}, State: b.State, Deliveries: b.Deliveries}
		}
	}
	for at := range s.records {
		if at < s.start {
			delete(s.records, at)
		}
	}
	return nil
}

func (k *memStore) Reset(_ context.Context, key share.Key, _ int32, start kafka.Offset) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.states[key].start = start
	clear(k.states[key].records)
	return nil
}

// start returns a group's start offset in partition 0 of "jobs".
func (k *memStore) start(group string) kafka.Offset {
	k.mu.Lock()
	defer k.mu.Unlock()
	if s := k.states[share.Key{Group: group, Topic: topicID("jobs")}]; s != nil {
		return s.start
	}
	return -1
}

func (k *memStore) fail(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.fails = err
}

func (k *memStore) WriteDeadLetter(_ context.Context, key share.Key, p kafka.TopicPartition, d core.DeadLetter) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.deadLetters = append(k.deadLetters, fmt.Sprintf("%s %v %+v", key.Group, p, d))
}

// newShares returns a fixture with share groups enabled and a topic "jobs" whose partitions this broker leads.
func newShares(t testing.TB, partitions int, change ...func(*share.Settings)) (*fixture, *memStore) {
	k := &memStore{states: map[share.Key]*storedState{}}
	settings := share.Settings{
		Rules: core.Rules{MaxLocks: 2000, MaxDeliveries: 5, LockMs: 30_000, Renew: true}, Reset: configdef.OffsetReset{Earliest: true},
	}
	for _, f := range change {
		f(&settings)
	}
	var shares *share.Shares
	w := newFixture(t, func(c *Config) {
		shares = share.New(share.Config{
			Replicas: c.Replicas.(*replica.Partitions), Persister: k, DeadLetterWriter: k, Settings: func(string) share.Settings { return settings },
			Clock: clock.System, Logger: slog.New(slog.DiscardHandler),
		})
		c.Shares, c.ShareSessions = shares, share.NewSessions(3)
	})
	t.Cleanup(shares.Close)
	w.shares = shares
	w.publish(&record.FeatureLevelRecord{Name: image.FeatureShareVersion, FeatureLevel: 1}, topic("jobs"))
	for p := range partitions {
		w.publish(partition("jobs", p, self))
	}
	return w, k
}

// consumer is a member of a share group.
type consumer struct {
	w      *fixture
	group  string
	member string
	epoch  int32
	wait   time.Duration
	max    int32
	strict bool
}

func (c *consumer) fetch(acks ...kmsg.ShareFetchRequestTopicPartition) *kmsg.ShareFetchResponse {
	c.w.t.Helper()
	req := kmsg.NewPtrShareFetchRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &c.group, &c.member, c.epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(c.wait.Milliseconds()), 1, 1<<20
	req.MaxRecords, req.BatchSize = max(c.max, 1), 100
	if c.strict {
		req.ShareAcquireMode = 1
	}
	if c.epoch == 0 {
		for id := range c.w.image.Load().TopicByName("jobs").Partitions() {
			acks = append(acks, kmsg.ShareFetchRequestTopicPartition{Partition: int32(id)})
		}
	}
	if len(acks) > 0 {
		req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: topicID("jobs"), Partitions: acks}}
	}
	res := send[*kmsg.ShareFetchResponse](c.w, 2, req)
	if res.ErrorCode == 0 {
		c.epoch++
	}
	return res
}

// got summarizes a response as its errors and its acquired offset ranges with their delivery counts.
func got(res *kmsg.ShareFetchResponse) string {
	var all []string
	for _, t := range res.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 || p.AcknowledgeErrorCode != 0 {
				all = append(all, fmt.Sprint(code(p.ErrorCode), " ", code(p.AcknowledgeErrorCode)))
			}
			for _, r := range p.AcquiredRecords {
				all = append(all, fmt.Sprintf("%d-%d*%d", r.FirstOffset, r.LastOffset, r.DeliveryCount))
			}
		}
	}
	return strings.Join(all, " ")
}

func ackOf(first, last int64, types ...int8) kmsg.ShareFetchRequestTopicPartition {
	return kmsg.ShareFetchRequestTopicPartition{AcknowledgementBatches: []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
		{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types},
	}}
}

func produceJobs(w *fixture, p int32, values ...string) {
	w.t.Helper()
	if res := w.produce(9, produceTo("jobs", p, records(values...))); res.ErrorCode != 0 {
		w.t.Fatalf("produce: %v", code(res.ErrorCode))
	}
}

func TestShareFetch(t *testing.T) {
	w, _ := newShares(t, 1)
	produceJobs(w, 0, "a", "b", "c", "d")
	produceJobs(w, 0, "e", "f")
	ada, bea := consumer{w: w, group: "g", member: "ada", wait: maxWait}, consumer{w: w, group: "g", member: "bea", wait: maxWait}
	first := ada.fetch()
	if got(first) != "0-3*1" || first.AcquisitionLockTimeoutMillis != 30_000 || len(first.Topics[0].Partitions[0].Records) == 0 {
		t.Errorf("first member got %s: %+v", got(first), first)
	}
	if s := got(bea.fetch()); s != "4-5*1" {
		t.Errorf("second member got %s", s)
	}
	ada.wait = 0
	if s := got(ada.fetch(ackOf(0, 3, 1, 2, 1, 3))); s != "" && s != "1-1*2" {
		t.Errorf("after releasing one record: got %s", s)
	}
	bea.wait = 0
	if s := got(bea.fetch(ackOf(2, 2, 1))); !strings.HasPrefix(s, "NONE INVALID_RECORD_STATE") {
		t.Errorf("acknowledging another member's record: got %s", s)
	}
	cyd := consumer{w: w, group: "other", member: "cyd", wait: maxWait, max: 100}
	if s := got(cyd.fetch()); s != "0-5*1" {
		t.Errorf("another group got %s", s)
	}
}

// TestShareFetchWaits checks that a waiting fetch returns both new records and records that another member releases.
func TestShareFetchWaits(t *testing.T) {
	w, _ := newShares(t, 2)
	ada, bea := consumer{w: w, group: "g", member: "ada", wait: maxWait}, consumer{w: w, group: "g", member: "bea", wait: maxWait}
	waited := make(chan string)
	go func() { waited <- got(ada.fetch()) }()
	time.Sleep(20 * time.Millisecond) // usually enough for the fetch to start waiting
	produceJobs(w, 1, "a", "b")
	if s := <-waited; s != "0-1*1" {
		t.Errorf("waiting for new records: got %s", s)
	}
	go func() { waited <- got(bea.fetch()) }()
	time.Sleep(20 * time.Millisecond)
	ack := kmsg.NewPtrShareAcknowledgeRequest()
	ack.GroupID, ack.MemberID, ack.ShareSessionEpoch = &ada.group, &ada.member, ada.epoch
	ack.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: topicID("jobs"), Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
		Partition: 1, AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
			{LastOffset: 1, AcknowledgeTypes: []int8{2}},
		},
	}}}}
	if res := send[*kmsg.ShareAcknowledgeResponse](w, 1, ack); res.ErrorCode != 0 || res.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Errorf("%+v", res)
	}
	if s := <-waited; s != "0-1*2" {
		t.Errorf("waiting for released records: got %s", s)
	}
}

func TestShareSessions(t *testing.T) {
	w, _ := newShares(t, 1)
	produceJobs(w, 0, "a")
	ada := consumer{w: w, group: "g", member: "ada"}
	fetchAt := func(c consumer, epoch int32, acks ...kmsg.ShareFetchRequestTopicPartition) errcode.Code {
		c.epoch = epoch
		return code(c.fetch(acks...).ErrorCode)
	}
	tests := []struct {
		name string
		got  func() errcode.Code
		want errcode.Code
	}{
		{"no session", func() errcode.Code { return fetchAt(ada, 1) }, errcode.ShareSessionNotFound},
		{"close without a session", func() errcode.Code { return fetchAt(ada, -1) }, errcode.ShareSessionNotFound},
		{"acknowledgements in the initial fetch", func() errcode.Code { return fetchAt(ada, 0, ackOf(0, 0, 1)) }, errcode.InvalidRequest},
		{"open", func() errcode.Code { return fetchAt(ada, 0) }, errcode.None},
		{"wrong epoch", func() errcode.Code { return fetchAt(ada, 2) }, errcode.InvalidShareSessionEpoch},
		{"next epoch", func() errcode.Code { return fetchAt(ada, 1) }, errcode.None},
		{"close", func() errcode.Code { return fetchAt(ada, -1) }, errcode.None},
		{"fetch after close", func() errcode.Code { return fetchAt(ada, 2) }, errcode.ShareSessionNotFound},
		{"empty member ID", func() errcode.Code { return fetchAt(consumer{w: w, group: "g"}, 0) }, errcode.InvalidRequest},
		{"member ID too long", func() errcode.Code {
			return fetchAt(consumer{w: w, group: "g", member: strings.Repeat("x", 37)}, 0)
		}, errcode.InvalidRequest},
		{"three sessions are allowed", func() errcode.Code {
			for _, m := range []string{"1", "2", "3"} {
				if c := fetchAt(consumer{w: w, group: "g", member: m}, 0); c != errcode.None {
					return c
				}
			}
			return errcode.None
		}, errcode.None},
		{"fourth session exceeds the limit", func() errcode.Code { return fetchAt(ada, 0) }, errcode.ShareSessionLimitReached},
	}
	for _, test := range tests {
		if got := test.got(); got != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
	}
}

// skippingClock calls during instead of letting the time of a timer pass.
type skippingClock struct {
	clock.Clock
	during func()
}

func (c skippingClock) NewTimer(time.Duration) clock.Timer {
	c.during()
	return c.Clock.NewTimer(0)
}

func TestShareFetchTakesASessionFreedDuringItsDelay(t *testing.T) {
	w, _ := newShares(t, 1)
	w.handlers.cfg.Clock = skippingClock{clock.System, func() { w.handlers.cfg.ShareSessions.End("g", "1") }}
	for _, member := range []string{"1", "2", "3"} {
		(&consumer{w: w, group: "g", member: member}).fetch()
	}
	ada := consumer{w: w, group: "g", member: "ada", wait: time.Hour} // the test times out if the request waits a second time
	if got := code(ada.fetch().ErrorCode); got != errcode.None {
		t.Errorf("got %v, want a new session", got)
	}
}

// TestShareSessionEndsWithItsConnection checks that a disconnected member's records are available to other members immediately.
func TestShareSessionEndsWithItsConnection(t *testing.T) {
	w, _ := newShares(t, 1)
	produceJobs(w, 0, "a")
	sessions := w.handlers.cfg.ShareSessions
	ada, bea := consumer{w: w, group: "g", member: "ada"}, consumer{w: w, group: "g", member: "bea", wait: maxWait}
	for s := ""; s == ""; s = got(ada.fetch()) {
		ada.epoch = 0
	}
	for conn := range uint64(100_000) {
		for _, lost := range sessions.Disconnected(conn) {
			w.shares.Leave(lost)
		}
	}
	if s := got(bea.fetch()); s != "0-0*2" {
		t.Errorf("next member got %s", s)
	}
	if n := sessions.Counts(); n != (share.SessionCounts{Sessions: 1, Partitions: 1, Lost: 1}) {
		t.Errorf("unexpected session counts %+v", n)
	}
}

// TestAcknowledgementsCountWhenStored checks that if the share coordinator fails to store acknowledgements, the member gets an error and still holds
// its records.
func TestAcknowledgementsCountWhenStored(t *testing.T) {
	w, k := newShares(t, 1)
	produceJobs(w, 0, "a", "b")
	ada := consumer{w: w, group: "g", member: "ada", wait: maxWait}
	ada.fetch()
	ada.wait = 0
	k.fail(errcode.CoordinatorNotAvailable.Err())
	if s := got(ada.fetch(ackOf(0, 1, 1))); s != "NONE COORDINATOR_NOT_AVAILABLE" {
		t.Errorf("acknowledgement that was not stored: got %s", s)
	}
	k.fail(nil)
	if s := got(ada.fetch(ackOf(0, 1, 1))); s != "" {
		t.Errorf("second attempt: got %s", s)
	}
	if s := got(ada.fetch(ackOf(0, 1, 2))); s != "" {
		t.Errorf("acknowledgement of finished records: got %s", s)
	}
}

// TestShareLeaderMoves checks that the previous leader redirects the member to the new leader.
func TestShareLeaderMoves(t *testing.T) {
	w, _ := newShares(t, 1)
	produceJobs(w, 0, "a", "b", "c", "d")
	ada := consumer{w: w, group: "g", member: "ada", wait: maxWait}
	ada.fetch()
	ada.wait = 0
	ada.fetch(ackOf(0, 1, 1))
	move := func(to kafka.BrokerID) {
		only := []kafka.BrokerID{to}
		w.publish(&record.PartitionChangeRecord{TopicID: topicID("jobs"), Leader: to, ISR: only, Replicas: only, Directories: []kafka.UUID{{7}}})
	}
	move(other)
	res := ada.fetch(ackOf(2, 3, 1))
	p := res.Topics[0].Partitions[0]
	if got(res) != "NOT_LEADER_OR_FOLLOWER UNKNOWN_TOPIC_OR_PARTITION" || p.CurrentLeader.LeaderID != int32(other) ||
		len(res.NodeEndpoints) != 1 {
		t.Errorf("previous leader returned %s: %+v", got(res), res)
	}
}

// TestStartOffsetSurvivesLeaderChange checks that a group that starts at the log end offset keeps that offset across a leader change, even if no
// record has been delivered yet.
func TestStartOffsetSurvivesLeaderChange(t *testing.T) {
	w, k := newShares(t, 1, func(s *share.Settings) { s.Reset = configdef.OffsetReset{} })
	produceJobs(w, 0, "before")
	ada := consumer{w: w, group: "g", member: "ada", wait: time.Millisecond}
	for deadline := time.Now().Add(maxWait); k.start("g") != 1; {
		if ada.fetch(); time.Now().After(deadline) {
			t.Fatalf("got start offset %d, want 1", k.start("g"))
		}
	}
	only := []kafka.BrokerID{self}
	w.publish(&record.PartitionChangeRecord{TopicID: topicID("jobs"), Leader: self, ISR: only})
	produceJobs(w, 0, "meanwhile")
	ada.wait = maxWait
	if s := got(ada.fetch()); s != "1-1*1" {
		t.Errorf("new leader delivered %q", s)
	}
}

// TestManyShareConsumers runs concurrent members that release some of their records. Each record must be accepted exactly once.
func TestManyShareConsumers(t *testing.T) {
	const each, partitions, members = 300, 3, 3
	w, _ := newShares(t, partitions, func(s *share.Settings) { s.MaxLocks = 50 })
	var mu sync.Mutex
	accepted := map[string]int{}
	left := each * partitions
	var all sync.WaitGroup
	for m := range members {
		all.Go(func() {
			c := consumer{w: w, group: "g", member: fmt.Sprint("m", m), wait: 50 * time.Millisecond, max: 20, strict: m == 0}
			var acks []kmsg.ShareFetchRequestTopicPartition
			for deadline := time.Now().Add(maxWait); time.Now().Before(deadline); {
				res := c.fetch(acks...)
				mu.Lock()
				for _, a := range acks {
					for i, v := range a.AcknowledgementBatches[0].AcknowledgeTypes {
						if v == 1 {
							accepted[fmt.Sprint(a.Partition, "-", a.AcknowledgementBatches[0].FirstOffset+int64(i))]++
							left--
						}
					}
				}
				over := left <= 0
				mu.Unlock()
				if strings.Contains(got(res), "INVALID") {
					t.Errorf("%s got %s", c.member, got(res))
				}
				if over {
					return
				}
				acks = verdicts(res)
			}
			t.Errorf("%s timed out with %d records left", c.member, left)
		})
	}
	for i := range each {
		for p := range partitions {
			produceJobs(w, int32(p), fmt.Sprint(i))
		}
	}
	all.Wait()
	if len(accepted) != each*partitions {
		t.Errorf("%d records were accepted", len(accepted))
	}
	for at, n := range accepted {
		if n != 1 {
			t.Errorf("record %s was accepted %d times", at, n)
		}
	}
}

// verdicts returns acknowledgements that accept all delivered records, except that every seventh record is released on its first delivery.
func verdicts(res *kmsg.ShareFetchResponse) (acks []kmsg.ShareFetchRequestTopicPartition) {
	for _, t := range res.Topics {
		for _, p := range t.Partitions {
			for _, r := range p.AcquiredRecords {
				types := slices.Repeat([]int8{1}, int(r.LastOffset-r.FirstOffset+1))
				for i := range types {
					if (r.FirstOffset+int64(i))%7 == 0 && r.DeliveryCount == 1 {
						types[i] = 2
					}
				}
				a := ackOf(r.FirstOffset, r.LastOffset, types...)
				a.Partition = p.Partition
				acks = append(acks, a)
			}
		}
	}
	return acks
}
