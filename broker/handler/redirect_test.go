package handler

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/redirect"
	redirectcore "kvorum/broker/redirect/core"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

type fixedRedirects struct{ state redirect.State }

func (r *fixedRedirects) State() *redirect.State                    { return &r.state }
func (r *fixedRedirects) RecordFetch(kafka.BrokerID, time.Duration) {}

// newIsolatedFixture returns a broker without a lease that cannot reach the broker other. Broker 3 still follows the topic "followed", and reports that it
// leads the topic "moved".
func newIsolatedFixture(t *testing.T) (*fixture, *redirect.State) {
	var r fixedRedirects
	w := newFixture(t, func(c *Config) { c.Redirects = &r })
	w.publish(broker(3), topic("followed"), partition("followed", 0, self, other, 3), topic("single"), partition("single", 0, self))
	for _, name := range []string{"abandoned", "moved", kafka.OffsetsTopic, kafka.TransactionsTopic} {
		w.publish(topic(name), partition(name, 0, self, other))
	}
	tracker := redirectcore.Tracker{Self: self}
	o := redirectcore.Observation{Image: w.image.Load(), LeaseExpired: true, Unreachable: []kafka.BrokerID{other}}
	tracker.Observe(o)
	moved := redirectcore.PartitionKey{Topic: topicID("moved")}
	tracker.RecordResponse([]redirectcore.PartitionState{{PartitionKey: moved, Leader: redirectcore.Leader{ID: 3, Epoch: 1}, ISR: []kafka.BrokerID{3}}}, 0)
	r.state = redirect.State{View: tracker.Observe(o).View, Since: time.Now()}
	return w, &r.state
}

func TestRedirectedPartitions(t *testing.T) {
	w, _ := newIsolatedFixture(t)
	const notLeader = errcode.NotLeaderOrFollower
	for name, want := range map[string]struct {
		produce, fetch, list errcode.Code
		leader               int32
	}{
		"abandoned": {notLeader, notLeader, notLeader, -1},
		"moved":     {notLeader, notLeader, notLeader, 3},
		"followed":  {errcode.RequestTimedOut, notLeader, errcode.None, 1},
		"single":    {errcode.None, errcode.None, errcode.None, 1},
	} {
		produce, fetch := produceTo(name, 0, records("x")), fetchOf(name, 0)
		produce.TimeoutMillis, fetch.MaxWaitMillis = 1, 1
		produced, fetched := w.produce(13, produce), send[*kmsg.FetchResponse](w, 16, fetch).Topics[0].Partitions[0]
		listed := send[*kmsg.ListOffsetsResponse](w, 7, listOf(name, -2)).Topics[0].Partitions[0]
		if code(produced.ErrorCode) != want.produce || code(fetched.ErrorCode) != want.fetch || code(listed.ErrorCode) != want.list {
			t.Errorf("%s: got the errors %d, %d and %d, want %+v", name, produced.ErrorCode, fetched.ErrorCode, listed.ErrorCode, want)
		}
		if want.produce == notLeader && (produced.CurrentLeader.LeaderID != want.leader || fetched.CurrentLeader.LeaderID != want.leader) {
			t.Errorf("%s: got the hints %+v and %+v", name, produced.CurrentLeader, fetched.CurrentLeader)
		}
		res := sendAs[*kmsg.MetadataResponse](w, "CLIENTS", "client", 12, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}})
		if got := res.Topics[0].Partitions[0].Leader; got != want.leader || len(res.Brokers) != 3 {
			t.Errorf("%s: got leader %d and %d brokers, want leader %d and all brokers", name, got, len(res.Brokers), want.leader)
		}
		isr := res.Topics[0].Partitions[0].ISR
		if name == "moved" && !slices.Equal(isr, []int32{3}) || name != "moved" && !slices.Contains(isr, int32(self)) {
			t.Errorf("%s: got the ISR %v", name, isr)
		}
		describe := &kmsg.DescribeTopicPartitionsRequest{Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: name}}}
		described := sendAs[*kmsg.DescribeTopicPartitionsResponse](w, "CLIENTS", "client", 0, describe).Topics[0].Partitions[0]
		if described.LeaderID != want.leader || !slices.Equal(described.ISR, isr) {
			t.Errorf("%s: DescribeTopicPartitions disagrees with Metadata: %+v", name, described)
		}
	}
}

func TestCommandsAreRedirectedOnlyByAReplacedBroker(t *testing.T) {
	w, state := newIsolatedFixture(t)
	check := func(wantLeader int32, wantCode errcode.Code) {
		t.Helper()
		lookup := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("moved")}}}
		leader := sendAs[*kmsg.MetadataResponse](w, "CLIENTS", commandClient, 12, lookup).Topics[0].Partitions[0].Leader
		listed := sendAs[*kmsg.ListOffsetsResponse](w, "CLIENTS", commandClient, 7, listOf("moved", -1)).Topics[0].Partitions[0]
		if leader != wantLeader || code(listed.ErrorCode) != wantCode {
			t.Errorf("got leader %d and %v, want leader %d and %v", leader, code(listed.ErrorCode), wantLeader, wantCode)
		}
	}
	check(3, errcode.NotLeaderOrFollower)
	// Without a report from another broker, this broker may be the only one left.
	tracker := redirectcore.Tracker{Self: self}
	state.View = tracker.Observe(redirectcore.Observation{Image: w.image.Load(), LeaseExpired: true, Unreachable: []kafka.BrokerID{other}}).View
	check(1, errcode.None)
}

func TestRedirectedCoordinators(t *testing.T) {
	w, _ := newIsolatedFixture(t)
	commit := &kmsg.OffsetCommitRequest{Topics: []kmsg.OffsetCommitRequestTopic{{Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}}
	codes := []int16{
		send[*kmsg.OffsetCommitResponse](w, 8, commit).Topics[0].Partitions[0].ErrorCode,
		send[*kmsg.OffsetFetchResponse](w, 8, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{}}}).Groups[0].ErrorCode,
		send[*kmsg.JoinGroupResponse](w, 5, &kmsg.JoinGroupRequest{}).ErrorCode,
		send[*kmsg.HeartbeatResponse](w, 4, &kmsg.HeartbeatRequest{}).ErrorCode,
		send[*kmsg.ConsumerGroupHeartbeatResponse](w, 1, &kmsg.ConsumerGroupHeartbeatRequest{}).ErrorCode,
		send[*kmsg.InitProducerIDResponse](w, 4, &kmsg.InitProducerIDRequest{TransactionalID: new("t")}).ErrorCode,
		send[*kmsg.EndTxnResponse](w, 5, &kmsg.EndTxnRequest{}).ErrorCode,
	}
	if slices.ContainsFunc(codes, func(c int16) bool { return code(c) != errcode.NotCoordinator }) {
		t.Errorf("got the errors %v, want NOT_COORDINATOR", codes)
	}
	if got := code(send[*kmsg.FindCoordinatorResponse](w, 3, &kmsg.FindCoordinatorRequest{}).ErrorCode); got != errcode.CoordinatorNotAvailable {
		t.Errorf("FindCoordinator returned %v", got)
	}
}

func TestPendingWriteIsProtectedWhileAFollowerFetches(t *testing.T) {
	w, state := newIsolatedFixture(t)
	mixed, replicaFetch := produceTo("abandoned", 0, nil), fetchOf("abandoned", 0)
	mixed.Topics, replicaFetch.ReplicaID = append(mixed.Topics, produceTo("followed", 0, nil).Topics...), 3
	withSingle, replicaList := produceTo("moved", 0, nil), listOf("abandoned", -1)
	withSingle.Topics, replicaList.ReplicaID = append(withSingle.Topics, produceTo("single", 0, nil).Topics...), 3
	for req, want := range map[kmsg.Request]listener.Disposition{
		produceTo("abandoned", 0, nil):  listener.Cancel,
		produceTo("followed", 0, nil):   listener.Protect,
		produceTo("single", 0, nil):     listener.Protect,
		withSingle:                      listener.CancelAndProtect,
		listOf("abandoned", -1):         listener.Cancel,
		listOf("followed", -1):          listener.Keep,
		replicaList:                     listener.Keep,
		&kmsg.ShareAcknowledgeRequest{}: listener.Keep,
		produceTo("unknown", 0, nil):    listener.Keep,
		mixed:                           listener.Protect,
		fetchOf("abandoned", 0):         listener.Cancel,
		replicaFetch:                    listener.Keep,
		&kmsg.EndTxnRequest{}:           listener.Cancel,
		&kmsg.DescribeGroupsRequest{}:   listener.Keep,
	} {
		if got := w.handlers.Disposition(state, &listener.Request{Request: &protocol.Request{Body: req}}); got != want {
			t.Errorf("got disposition %d for %+v, want %d", got, req, want)
		}
	}
}
