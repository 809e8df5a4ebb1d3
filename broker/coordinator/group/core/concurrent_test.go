package core

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"kvorum/broker/coordinator/group/core/share"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// concurrent sends a population's requests through the real core, several per turn.
type concurrent struct {
	*population
	driver *memlog.Driver
	events []logcore.Event // events for the next turn
	open   []*memlog.Call
}

// requestEvent wraps a request in an event, as the shell does.
func (w *harness) requestEvent(clientID string, q kmsg.Request) ClientRequest {
	w.ids++
	a := ClientRequest{Client: Client{ID: clientID, Host: "/127.0.0.1"}, Body: q}
	binary.BigEndian.PutUint64(a.Random[8:], w.ids)
	return a
}

// text draws a string that is usually short, and otherwise is at a length limit or just over it.
func (c *concurrent) text(label string) string {
	const short = 30 // number of draws that yield a short string; long strings make state comparison slow
	if n := rapid.IntRange(0, short+2).Draw(c.rt, label); n >= short {
		return strings.Repeat("x", []int{maxIDPrefix, maxString, maxIDPrefix + 1}[n-short])
	}
	return "x"
}

func (c *concurrent) add(q kmsg.Request) {
	if commit, ok := q.(*kmsg.OffsetCommitRequest); ok {
		commit.Topics[0].TopicID = kafka.TopicID{1} // the handler adds it
	}
	c.events = append(c.events, c.requestEvent("client", q))
}

// joinNew adds a member whose client ID or instance ID may be long.
func (c *concurrent) joinNew() {
	q := joinAs(c.pick("group", groupNames), "")
	if id := c.text("instance ID"); len(id) > 1 {
		q.InstanceID = &id
	}
	c.events = append(c.events, c.requestEvent(c.text("client ID"), q))
}

// cooperate lets all members of a classic group take the next step of a rebalance. The leader's assignment may be too large.
func (c *concurrent) cooperate() {
	g, ok := c.state.groups.Get(c.pick("group", groupNames))
	if !ok {
		return
	}
	for _, m := range g.all() {
		switch {
		case g.phase == CompletingRebalance && rapid.IntRange(0, 3).Draw(c.rt, "prompt") > 0:
			c.add(syncAs(g.id, m.id, g.generation, make([]byte, rapid.SampledFrom([]int{5, 5, 150_000}).Draw(c.rt, "assignment"))))
		case g.phase == PreparingRebalance && m.join == 0:
			c.add(joinAs(g.id, m.id))
		}
	}
}

// otherProtocol adds the heartbeat of a consumer, share or streams group member that joins, leaves or has a wrong epoch.
func (c *concurrent) otherProtocol() {
	member, epoch := c.text("member ID"), rapid.SampledFrom([]int32{0, 0, -1, 2}).Draw(c.rt, "epoch")
	switch id := c.pick("group", []string{"g", "consumers", "share", "streams"}); id {
	case "share":
		c.add(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: id, MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: []string{"t"}})
	case "streams":
		c.add(streamsHeartbeat(id, member, epoch))
	default:
		q := consumerHeartbeat(member, epoch)
		q.Group = id
		c.add(q)
	}
}

// rejectedTransaction adds a TxnOffsetCommit from a consumer that is not a member.
func (c *concurrent) rejectedTransaction() {
	c.add(transactionalCommit(c.pick("group", groupNames), "non-member", 7))
}

func (c *concurrent) endTransaction() {
	c.events = append(c.events, &logcore.Marker{EndTxn: batch.EndTxn{
		ProducerID: kafka.ProducerID(rapid.Int64Range(1, 3).Draw(c.rt, "producer")), Commit: rapid.Bool().Draw(c.rt, "commit"),
	}})
}

// finishTasks reports that the share coordinator has initialized the partitions.
func (c *concurrent) finishTasks() {
	for _, task := range c.driver.Tasks {
		if task, ok := task.(share.Initialize); ok {
			done, _ := task.Outcome(func(kafka.TopicID, int32) bool { return false })
			c.events = append(c.events, GroupEvent{Group: task.Group, Event: done})
		}
	}
	c.driver.Tasks = nil
}

// turn submits the collected requests and compares the state with the log.
func (c *concurrent) turn() {
	calls := append(c.open, c.driver.Turn(c.events...)...)
	c.events, c.open, c.responses = nil, nil, nil
	for _, call := range calls {
		if call.Answered {
			c.responses = append(c.responses, logcore.Reply{Response: call.Response})
		} else {
			c.open = append(c.open, call)
		}
	}
	c.learn()
	c.state = c.driver.Live().(*Core).State
	rest := c.state.settledGroups()
	if live, reloaded := c.describe(c.state, rest), c.describe(c.driver.Reloaded().(*Core).State, rest); live != reloaded {
		c.rt.Fatalf("in memory:\n%s\nreloaded:\n%s", live, reloaded)
	}
}

func (c *concurrent) describe(s *State, rest map[string]bool) string {
	shared, streams := s.DescribeShare(&c.config, "share"), s.DescribeStreams("streams", false)
	return fmt.Sprint(s.describe(rest), s.SharePartitions("share"), text(shared), streams.Epoch, streams.AssignmentEpoch, len(streams.Members))
}

// Under concurrent requests of every kind, including rejected ones and failed appends, the log always loads and yields the in-memory
// state, and every request receives exactly one response.
func TestReloadYieldsLiveStateUnderConcurrentRequests(t *testing.T) {
	rollbacks := 0
	rapid.Check(t, func(rt *rapid.T) {
		s := newShareHarness(t)
		s.topic("t", kafka.TopicID{1}, 0, 3)
		s.topic("orders", kafka.TopicID{2}, 0, 2)
		log := memlog.New(t)
		log.MaxBytes = 150_000
		c := &concurrent{population: &population{harness: s.harness, rt: rt, ids: map[string][]string{"g": nil, "h": nil}}}
		c.driver = memlog.NewDriver(rt, log, NewCore, &s.config, batch.None.Default())
		c.collect = c.add
		requests := []func(){
			c.commit, c.rejectedTransaction, c.cooperate, c.joinNew, c.otherProtocol, c.cooperate, c.commitInTransaction, c.endTransaction,
			c.join, c.sync, c.heartbeat, c.leave, c.deleteOffsets, c.deleteGroups, c.finishTasks,
		}
		sendRequests := func(rt *rapid.T) {
			for range rapid.IntRange(1, 6).Draw(rt, "requests") {
				requests[rapid.IntRange(0, len(requests)-1).Draw(rt, "request")]()
			}
		}
		rt.Repeat(map[string]func(*rapid.T){
			"request": sendRequests, "request again": sendRequests,
			"wait":    func(rt *rapid.T) { c.driver.Advance(rapid.Int64Range(2000, 8000).Draw(rt, "ms")) },
			"disturb": func(rt *rapid.T) { c.driver.Disturb(rapid.IntRange(0, memlog.Disturbances-1).Draw(rt, "fault")) },
			"":        func(*rapid.T) { c.turn() },
		})
		c.driver.Heal()
		for range 5 {
			c.driver.Advance(600_000)
			c.turn()
		}
		if len(c.open) > 0 {
			rt.Fatalf("%d requests never receive a response", len(c.open))
		}
		rollbacks += c.driver.Notes[logcore.AppendFailed]
	})
	if rollbacks == 0 {
		t.Error("no append failed, so rollback was not tested")
	}
}

func joinAs(id, member string) *kmsg.JoinGroupRequest {
	q := kmsg.NewPtrJoinGroupRequest()
	q.Version, q.Group, q.MemberID, q.ProtocolType = 3, id, member, consumerType
	q.SessionTimeoutMillis, q.RebalanceTimeoutMillis = 30_000, 60_000
	q.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription("t")}}
	return q
}

// syncAs returns a member's SyncGroup request. The assignment is for that member, and it takes effect only if the member is the leader.
func syncAs(id, member string, generation int32, assignment []byte) *kmsg.SyncGroupRequest {
	q := kmsg.NewPtrSyncGroupRequest()
	q.Group, q.MemberID, q.Generation = id, member, generation
	q.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: member, MemberAssignment: assignment}}
	return q
}

func transactionalCommit(id, member string, generation int32) *kmsg.TxnOffsetCommitRequest {
	q := kmsg.NewPtrTxnOffsetCommitRequest()
	q.Version, q.Group, q.MemberID, q.Generation, q.ProducerID = 3, id, member, generation, 1
	q.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1}}}}
	return q
}

func TestRejectedTransactionalCommitLeavesOtherCommitsOutsideItsTransaction(t *testing.T) {
	w := newHarness(t)
	d := memlog.NewDriver(t, memlog.New(t), NewCore, &w.config, batch.None.Default())
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Version, commit.Group, commit.Generation = 8, "other", -1
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 42}}}}
	calls := d.Turn(w.requestEvent("a", transactionalCommit("g", "non-member", 7)), w.requestEvent("b", commit))
	if code := errcode.Code(calls[0].Response.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode); code != errcode.IllegalGeneration {
		t.Fatalf("the transactional commit returned %v", code)
	}
	d.Turn(&logcore.Marker{EndTxn: batch.EndTxn{ProducerID: 1}})
	d.FailOver()
	topics := d.Live().(*Core).FetchOffsets(&kmsg.OffsetFetchRequestGroup{Group: "other"}, true).Topics
	if len(topics) != 1 || topics[0].Partitions[0].Offset != 42 {
		t.Errorf("after the abort and a failover, the other group has %+v", topics)
	}
}

// The leader's assignment is too large for the log, or inflates to more than earlier releases can load, or the ISR is too small.
func TestFailedAssignmentFailsWaitingMembersAndRebalances(t *testing.T) {
	for name, c := range map[string]struct {
		codec   batch.Codec
		bytes   int
		failure error
		want    errcode.Code
	}{
		"too large":              {batch.None, 2 << 20, nil, errcode.UnknownServerError},
		"too large uncompressed": {batch.LZ4, batch.DefaultInflateLimit, nil, errcode.UnknownServerError},
		"too few replicas":       {batch.None, 1, errcode.NotEnoughReplicas.Err(), errcode.CoordinatorNotAvailable},
	} {
		t.Run(name, func(t *testing.T) {
			w := newHarness(t)
			d := memlog.NewDriver(t, memlog.New(t), NewCore, &w.config, c.codec.Default())
			joins := d.Turn(w.requestEvent("a", joinAs("g", "")), w.requestEvent("b", joinAs("g", "")), w.requestEvent("c", joinAs("g", "")))
			for len(d.Waiting()) > 0 {
				d.Advance(3000)
				d.Turn()
			}
			sync := func(member, bytes int) *memlog.Call {
				j := joins[member].Response.(*kmsg.JoinGroupResponse)
				return d.Turn(w.requestEvent("", syncAs("g", j.MemberID, j.Generation, make([]byte, bytes))))[0]
			}
			follower := sync(1, 0)
			d.Log.Fail(c.failure)
			if leader := sync(0, c.bytes); leader.Code != c.want || follower.Code != c.want {
				t.Errorf("the leader received %v and the waiting member %v, want %v", leader.Code, follower.Code, c.want)
			}
			if late, _ := sync(2, 0).Response.(*kmsg.SyncGroupResponse); late == nil || errcode.Code(late.ErrorCode) != errcode.RebalanceInProgress {
				t.Errorf("a member that syncs later received %+v", late)
			}
			d.Reloaded()
		})
	}
}
