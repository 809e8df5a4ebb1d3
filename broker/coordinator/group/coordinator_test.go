package group

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

func TestMain(m *testing.M) { testleak.Main(m) }

var testClient = core.Client{ID: "c", Host: "/127.0.0.1"}

// newGroups returns a coordinator with one partition that is backed by m.
func newGroups(t testing.TB, m *memlog.Log, change ...func(*Config)) *Groups {
	c := Config{Group: core.Defaults, Random: rand.Reader}
	for _, f := range change {
		f(&c)
	}
	g := New(c)
	t.Cleanup(g.Close)
	g.SetPartitions(1)
	g.elect(m)
	return g
}

func (g *Groups) elect(m *memlog.Log) {
	l := m.Lead()
	g.Elect(0, l.Epoch, l)
}

// commit commits an offset without being a member of the group.
func (g *Groups) commit(id, topic string, partition int32, offset int64) errcode.Code {
	q := commitRequest(id, topic, partition, offset)
	return errcode.Code(g.OffsetCommit(context.Background(), testClient, q).Topics[0].Partitions[0].ErrorCode)
}

func (g *Groups) fetchOffset(id, topic string, partition int32, stable bool) (int64, errcode.Code) {
	q := kmsg.NewPtrOffsetFetchRequest()
	q.Version, q.RequireStable = 9, stable
	q.Groups = []kmsg.OffsetFetchRequestGroup{{Group: id, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: topic, Partitions: []int32{partition}}}}}
	r := g.OffsetFetch(context.Background(), testClient, q).Groups[0]
	if r.ErrorCode != 0 {
		return -1, errcode.Code(r.ErrorCode)
	}
	p := r.Topics[0].Partitions[0]
	return p.Offset, errcode.Code(p.ErrorCode)
}

// rebalanceTimeoutMs is the rebalance timeout of the test members.
var rebalanceTimeoutMs int32 = 4_000

func joinRequest(id, member string) *kmsg.JoinGroupRequest {
	q := kmsg.NewPtrJoinGroupRequest()
	q.Version, q.Group, q.MemberID = 9, id, member
	q.SessionTimeoutMillis, q.RebalanceTimeoutMillis, q.ProtocolType = 10_000, rebalanceTimeoutMs, "consumer"
	q.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte{0, 0, 0, 0, 0, 0}}}
	return q
}

// join joins like a consumer, which first obtains a member ID.
func (g *Groups) join(ctx context.Context, id, member string) *kmsg.JoinGroupResponse {
	a := g.JoinGroup(ctx, testClient, joinRequest(id, member))
	if errcode.Code(a.ErrorCode) == errcode.MemberIDRequired {
		a = g.JoinGroup(ctx, testClient, joinRequest(id, a.MemberID))
	}
	return a
}

// sync sends SyncGroup. The leader uses each member's ID as its assignment.
func (g *Groups) sync(ctx context.Context, id string, j *kmsg.JoinGroupResponse) *kmsg.SyncGroupResponse {
	q := kmsg.NewPtrSyncGroupRequest()
	q.Version, q.Group, q.MemberID, q.Generation = 5, id, j.MemberID, j.Generation
	for _, m := range j.Members {
		q.GroupAssignment = append(q.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: []byte(m.MemberID)})
	}
	return g.SyncGroup(ctx, testClient, q)
}

func (g *Groups) heartbeat(id string, j *kmsg.JoinGroupResponse) errcode.Code {
	q := kmsg.NewPtrHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.Generation = 4, id, j.MemberID, j.Generation
	return errcode.Code(g.Heartbeat(context.Background(), testClient, q).ErrorCode)
}

func (g *Groups) state(id string) string {
	q := &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{id}}
	d := g.DescribeGroups(context.Background(), q).Groups[0]
	return fmt.Sprintf("%s %d %v", d.State, len(d.Members), errcode.Code(d.ErrorCode))
}

// Two consumers form a group, the coordinator fails over, one consumer dies, and the other continues.
func TestGroupLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := context.Background()
		m := memlog.New(t)
		g := newGroups(t, m)
		synctest.Wait()
		var joined [2]*kmsg.JoinGroupResponse
		start := time.Now()
		runConcurrently(2, func(i int) { joined[i] = g.join(ctx, "g", "") })
		if d := time.Since(start); d < 3*time.Second || d > 6*time.Second {
			t.Errorf("the first rebalance took %v", d)
		}
		runConcurrently(2, func(i int) {
			s := g.sync(ctx, "g", joined[i])
			if joined[i].ErrorCode != 0 || joined[i].Generation != 1 || s.ErrorCode != 0 || string(s.MemberAssignment) != joined[i].MemberID {
				t.Errorf("%+v %+v", joined[i], s)
			}
		})
		if s := g.state("g"); s != "Stable 2 NONE" {
			t.Error(s)
		}
		// A new partition leader loads the group and waits for heartbeats.
		g.elect(m)
		synctest.Wait()
		if s := g.state("g"); s != "Stable 2 NONE" {
			t.Error(s)
		}
		time.Sleep(9 * time.Second)
		if code := g.heartbeat("g", joined[0]); code != errcode.None {
			t.Error(code)
		}
		time.Sleep(2 * time.Second) // the other member's session expires
		if code := g.heartbeat("g", joined[0]); code != errcode.RebalanceInProgress {
			t.Error(code)
		}
		again := g.join(ctx, "g", joined[0].MemberID)
		if again.Generation != 2 || len(again.Members) != 1 || g.sync(ctx, "g", again).ErrorCode != 0 {
			t.Errorf("%+v", again)
		}
		if s := g.state("g"); s != "Stable 1 NONE" {
			t.Error(s)
		}
		time.Sleep(11 * time.Second)
		if s := g.state("g"); s != "Empty 0 NONE" {
			t.Error(s)
		}
		// The group has no committed offsets, so it expires at the next check.
		time.Sleep(10 * time.Minute)
		if s := g.state("g"); s != "Dead 0 NONE" {
			t.Error(s)
		}
		g.Close()
	})
}

func runConcurrently(n int, f func(int)) {
	var w sync.WaitGroup
	for i := range n {
		w.Go(func() { f(i) })
	}
	w.Wait()
}

// All requests that arrive during an append are written as one batch.
func TestConcurrentCommitsShareBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memlog.New(t)
		m.Entered, m.Gate = make(chan struct{}, 100), make(chan struct{})
		g := newGroups(t, m)
		synctest.Wait()
		var w sync.WaitGroup
		commit := func(i int) {
			w.Go(func() {
				if code := g.commit("g", "t", int32(i), int64(i)); code != errcode.None {
					t.Error(code)
				}
			})
		}
		commit(0)
		<-m.Entered
		for i := 1; i <= 100; i++ {
			commit(i)
		}
		synctest.Wait()
		m.Gate <- struct{}{}
		<-m.Entered
		m.Gate <- struct{}{}
		w.Wait()
		if batches, records := m.Count(); batches != 2 || records != 101 {
			t.Errorf("got %d batches with %d records, want 2 with 101", batches, records)
		}
		if n := g.Metrics().Commits.Load(); n != 101 {
			t.Errorf("commit counter is %d, want 101", n)
		}
		g.Close()
	})
}

// A failed append leaves no state behind, and the next append starts at the same offset.
func TestFailedAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memlog.New(t)
		g := newGroups(t, m)
		synctest.Wait()
		if code := g.commit("g", "t", 0, 1); code != errcode.None {
			t.Fatal(code)
		}
		m.Fail(errcode.NotEnoughReplicas.Err())
		if code := g.commit("g", "t", 0, 2); code != errcode.CoordinatorNotAvailable {
			t.Error(code)
		}
		if code := g.commit("new", "t", 0, 2); code != errcode.CoordinatorNotAvailable {
			t.Error(code)
		}
		if s := g.state("new"); s != "Dead 0 NONE" {
			t.Error(s)
		}
		m.Fail(nil)
		if o, _ := g.fetchOffset("g", "t", 0, true); o != 1 {
			t.Errorf("got offset %d, want 1", o)
		}
		if code := g.commit("g", "t", 0, 3); code != errcode.None {
			t.Error(code)
		}
		g.elect(m)
		synctest.Wait()
		if o, _ := g.fetchOffset("g", "t", 0, false); o != 3 {
			t.Errorf("got offset %d, want 3", o)
		}
		g.Close()
	})
}

// If the removal of an expired member cannot be written, it is retried.
func TestTimerRetriesAfterFailedAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memlog.New(t)
		g := newGroups(t, m)
		synctest.Wait()
		j := g.join(t.Context(), "g", "")
		g.sync(t.Context(), "g", j)
		m.Fail(errcode.NotEnoughReplicas.Err())
		time.Sleep(11 * time.Second)
		if s := g.state("g"); s != "Stable 1 NONE" {
			t.Error(s)
		}
		m.Fail(nil)
		time.Sleep(time.Second)
		if s := g.state("g"); s != "Empty 0 NONE" {
			t.Error(s)
		}
		g.Close()
	})
}

// Until the high watermark advances, writes get no response and are not visible. Previously committed state remains readable.
func TestUncommittedWritesAreInvisible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memlog.New(t)
		g := newGroups(t, m)
		synctest.Wait()
		g.commit("g", "t", 0, 1)
		m.Hold(true)
		var codes [3]errcode.Code
		var stable int64
		var w sync.WaitGroup
		w.Go(func() { codes[0] = g.commit("g", "t", 0, 2) })
		synctest.Wait()
		w.Go(func() { codes[1] = g.commit("g", "t", 0, 3) })
		w.Go(func() { stable, codes[2] = g.fetchOffset("g", "t", 0, true) })
		synctest.Wait()
		if o, _ := g.fetchOffset("g", "t", 0, false); o != 1 {
			t.Errorf("fetched offset %d, want 1", o)
		}
		time.Sleep(time.Second)
		m.Hold(false)
		w.Wait()
		if codes != [3]errcode.Code{} || stable < 2 {
			t.Errorf("error codes %v, stable offset %d; want no errors and an offset of at least 2", codes, stable)
		}
		if o, _ := g.fetchOffset("g", "t", 0, false); o != 3 {
			t.Errorf("fetched offset %d, want 3", o)
		}
		m.Hold(true)
		start := time.Now()
		if code := g.commit("g", "t", 0, 4); code != errcode.CoordinatorNotAvailable || time.Since(start) != 5*time.Second {
			t.Errorf("got %v after %v, want COORDINATOR_NOT_AVAILABLE after 5s", code, time.Since(start))
		}
		if o, _ := g.fetchOffset("g", "t", 0, false); o != 3 {
			t.Errorf("fetched offset %d, want 3", o)
		}
		g.Close()
	})
}

// Records above the high watermark at load time must not be visible before they are committed, but they may already have been acknowledged. No
// offsets are therefore served until they are committed.
func TestLoadAboveHighWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memlog.New(t)
		g := newGroups(t, m)
		synctest.Wait()
		g.commit("g", "t", 0, 1)
		m.Hold(true)
		g.commit("g", "t", 0, 2) // times out
		g.elect(m)
		synctest.Wait()
		for _, stable := range []bool{false, true} { // consumers before 3.9 do not handle COORDINATOR_NOT_AVAILABLE here
			if o, code := g.fetchOffset("g", "t", 0, stable); code != errcode.NotCoordinator {
				t.Errorf("fetched offset %d (%v), want NOT_COORDINATOR", o, code)
			}
		}
		var o int64
		var w sync.WaitGroup
		w.Go(func() { o, _ = g.fetchOffset("g", "t", 0, false) })
		synctest.Wait()
		m.Hold(false)
		if w.Wait(); o != 2 {
			t.Errorf("fetched offset %d, want 2", o)
		}
		if o, _ := g.fetchOffset("g", "t", 0, true); o != 2 {
			t.Errorf("fetched stable offset %d, want 2", o)
		}
		g.Close()
	})
}

func TestLoadingAndResigned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := context.Background()
		m := memlog.New(t)
		g := newGroups(t, m)
		synctest.Wait()
		g.commit("g", "t", 0, 1)
		m.Loading = make(chan struct{})
		g.elect(m)
		synctest.Wait()
		if code := g.commit("g", "t", 0, 2); code != errcode.CoordinatorLoadInProgress {
			t.Error(code)
		}
		if a := g.ListGroups(ctx, &kmsg.ListGroupsRequest{}); errcode.Code(a.ErrorCode) != errcode.CoordinatorLoadInProgress {
			t.Errorf("%+v", a)
		}
		if code := g.heartbeat("g", &kmsg.JoinGroupResponse{}); code != errcode.None {
			t.Error(code)
		}
		if c, complete := g.Count(ctx); !complete || c.ClassicGroups() != 0 || c.Offsets != 0 {
			t.Errorf("counts while loading: %+v, %t", c, complete)
		}
		close(m.Loading)
		synctest.Wait()
		if c, complete := g.Count(ctx); !complete || c.ClassicGroups() != 1 || c.Offsets != 1 {
			t.Errorf("counts after loading: %+v, %t", c, complete)
		}
		if a := g.ListGroups(ctx, &kmsg.ListGroupsRequest{}); len(a.Groups) != 1 || a.Groups[0].GroupState != "Empty" {
			t.Errorf("%+v", a)
		}
		// A pending JoinGroup fails when the broker loses the partition.
		response := make(chan *kmsg.JoinGroupResponse, 1)
		go func() { response <- g.join(ctx, "h", "") }()
		synctest.Wait()
		m.Lead()
		g.Resign(0, 2)
		if a := <-response; errcode.Code(a.ErrorCode) != errcode.NotCoordinator {
			t.Errorf("%+v", a)
		}
		if code := g.commit("g", "t", 0, 2); code != errcode.NotCoordinator {
			t.Error(code)
		}
		g.SetPartitions(0)
		if code := g.commit("g", "t", 0, 2); code != errcode.NotCoordinator {
			t.Error(code)
		}
		if c, complete := g.Count(ctx); !complete || c.ClassicGroups() != 0 {
			t.Errorf("counts after resigning: %+v, %t", c, complete)
		}
		g.Close()
	})
}

// A deposed coordinator learns that it lost leadership when its append fails, and it returns no successful response.
func TestDeposedCoordinatorFailsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memlog.New(t)
		g := newGroups(t, m)
		synctest.Wait()
		response := make(chan *kmsg.JoinGroupResponse, 1)
		go func() { response <- g.join(context.Background(), "h", "") }()
		synctest.Wait()
		m.Lead()
		if code := g.commit("g", "t", 0, 2); code != errcode.NotCoordinator {
			t.Error(code)
		}
		if a := <-response; errcode.Code(a.ErrorCode) != errcode.NotCoordinator {
			t.Errorf("%+v", a)
		}
		g.Close()
	})
}

// Transactional offsets take effect when the transaction marker is written.
func TestTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := context.Background()
		m := memlog.New(t)
		g := newGroups(t, m)
		synctest.Wait()
		q := kmsg.NewPtrTxnOffsetCommitRequest()
		q.Version, q.Group, q.ProducerID, q.ProducerEpoch = 2, "g", 7, 3
		q.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 5}}}}
		if a := g.TxnOffsetCommit(ctx, testClient, q, 0); a.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Fatalf("%+v", a)
		}
		if v, _ := m.Last(); !v.Transactional() || v.ProducerID() != 7 || v.ProducerEpoch() != 3 {
			t.Errorf("batch has producer ID %d and epoch %d, want a transactional batch with 7 and 3", v.ProducerID(), v.ProducerEpoch())
		}
		g.elect(m)
		synctest.Wait()
		if _, code := g.fetchOffset("g", "t", 0, true); code != errcode.UnstableOffsetCommit {
			t.Error(code)
		}
		if err := g.EndTransaction(ctx, 0, batch.EndTxn{ProducerID: 7, ProducerEpoch: 3, CoordinatorEpoch: 1, Commit: true}, 2, nil); err != nil {
			t.Error(err)
		}
		if _, last := m.Last(); last != 2 {
			t.Errorf("marker was appended with transaction version %d, want 2", last)
		}
		if o, code := g.fetchOffset("g", "t", 0, true); o != 5 || code != errcode.None {
			t.Errorf("%d %v", o, code)
		}
		g.elect(m)
		synctest.Wait()
		if o, code := g.fetchOffset("g", "t", 0, true); o != 5 || code != errcode.None {
			t.Errorf("%d %v", o, code)
		}
		g.Close()
	})
}

// Deleting a topic removes its offsets and leaves the offsets of other topics alone.
func TestTopicsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memlog.New(t)
		m.MaxBytes = 300
		g := newGroups(t, m)
		synctest.Wait()
		for i := range int32(30) {
			g.commit("g", "gone", i, 1)
		}
		g.commit("g", "kept", 0, 1)
		g.TopicsDeleted(map[string]kafka.TopicID{"gone": {1}, "never": {2}}, 0)
		synctest.Wait()
		for range 2 {
			for i := range int32(30) {
				if o, _ := g.fetchOffset("g", "gone", i, false); o != -1 {
					t.Errorf("partition %d has offset %d, want -1", i, o)
				}
			}
			if o, _ := g.fetchOffset("g", "kept", 0, false); o != 1 {
				t.Errorf("remaining topic has offset %d, want 1", o)
			}
			g.elect(m)
			synctest.Wait()
		}
		g.Close()
	})
}

// Deleting a group may take many batches. A commit must fit in one batch. An oversized commit fails without affecting concurrent commits.
func TestBatchLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := context.Background()
		m := memlog.New(t)
		m.MaxBytes = 700
		g := newGroups(t, m)
		synctest.Wait()
		runConcurrently(60, func(i int) {
			if code := g.commit("g", "topic", int32(i), 1); code != errcode.None {
				t.Error(code)
			}
		})
		big := kmsg.NewPtrOffsetCommitRequest()
		big.Version, big.Group, big.Generation = 9, "g", -1
		big.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "u", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 50)}}
		runConcurrently(10, func(i int) {
			if i == 5 {
				if a := g.OffsetCommit(ctx, testClient, big); errcode.Code(a.Topics[0].Partitions[49].ErrorCode) != errcode.InvalidCommitOffsetSize {
					t.Errorf("%+v", a)
				}
			} else if code := g.commit("h", "topic", int32(i), 1); code != errcode.None {
				t.Error(code)
			}
		})
		a := g.DeleteGroups(ctx, testClient, &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{"g", "g", "none"}})
		if len(a.Groups) != 2 || a.Groups[0].ErrorCode != 0 || errcode.Code(a.Groups[1].ErrorCode) != errcode.GroupIDNotFound {
			t.Errorf("%+v", a)
		}
		g.elect(m)
		synctest.Wait()
		if l := g.ListGroups(ctx, &kmsg.ListGroupsRequest{}); len(l.Groups) != 1 || l.Groups[0].Group != "h" {
			t.Errorf("%+v", l)
		}
		g.Close()
	})
}

// Reads see every acknowledged commit, even if there is a backlog of uncommitted writes.
func TestAcknowledgedCommitsAreVisible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memlog.New(t)
		g := newGroups(t, m)
		synctest.Wait()
		m.Hold(true)
		const states = 64 // number of states that a core retains
		acknowledged := make([]bool, states+10)
		for i := range acknowledged {
			go func() { acknowledged[i] = g.commit("g", "t", 0, int64(i)) == errcode.None }()
			synctest.Wait()
		}
		m.SetHighWatermark(states + 5)
		synctest.Wait()
		if o, code := g.fetchOffset("g", "t", 0, false); code != errcode.None || o < states-2 || slices.Contains(acknowledged[o+1:], true) {
			t.Errorf("fetched offset %d (%v), acknowledged commits: %v", o, code, acknowledged)
		}
		m.Hold(false)
		synctest.Wait()
		if slices.Contains(acknowledged, false) {
			t.Errorf("some commits were not acknowledged: %v", acknowledged)
		}
		g.Close()
	})
}

// If a leader has since been a follower, the records below its high watermark come from another leader. That high watermark must not acknowledge its
// own earlier writes.
func TestHighWatermarkOfOtherEpochIsIgnored(t *testing.T) {
	m := memlog.New(t)
	env := logcore.Env{World: &core.Defaults}
	c := coreOf(m.Lead())
	for c.State() == nil {
		c.Turn(env, nil)
	}
	m.Hold(true)
	commit := pendingCommit{body: commitRequest("g", "t", 0, 7)}
	c.Turn(env, commit.request())
	if commit.response != nil {
		t.Fatal("got a response before the commit was replicated")
	}
	m.Lose(1)
	others := coreOf(m.Lead())
	for others.State() == nil {
		others.Turn(env, nil)
	}
	other := pendingCommit{body: commitRequest("g", "t", 0, 8)}
	if others.Turn(env, other.request()); other.code() != errcode.None {
		t.Fatalf("commit on the new leader failed: %+v", other.response)
	}
	c.Turn(env, nil)
	if commit.response == nil || commit.code() != errcode.NotCoordinator {
		t.Errorf("%+v", commit.response)
	}
}

func coreOf(l *memlog.Led) *logcore.Core {
	return logcore.New(logcore.Options{New: core.NewCore, NoopRecord: core.NoopRecord(), Log: l, Epoch: l.Epoch,
		CommitTimeoutMs: 5000, Notify: func(logcore.Note) {}})
}

// pendingCommit is a commit submitted to a core, with its response.
type pendingCommit struct {
	body     *kmsg.OffsetCommitRequest
	response kmsg.Response
}

func (a *pendingCommit) request() []*logcore.Request {
	r := Request(testClient, [16]byte{}, nil, a.body)
	r.From = a
	return []*logcore.Request{&r}
}

func (a *pendingCommit) Respond(response any, code errcode.Code) {
	a.response = Response(a.body, response, code)
}

func (a *pendingCommit) code() errcode.Code {
	return errcode.Code(a.response.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}
