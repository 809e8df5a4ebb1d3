package handler

import (
	"reflect"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// The broker reports its log end offset regardless of which broker leads, along with the latest leader epoch that it knows.
func TestGetReplicaLogInfo(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self, other), partition("a", 1, other))
	written := produceTo("a", 0, records("x", "y"))
	written.Acks = 1
	w.produce(9, written)
	w.publish(&record.PartitionChangeRecord{TopicID: topicID("a"), Leader: kafka.NoLeader, ISR: []kafka.BrokerID{}, LeaderRecoveryState: -1})

	req := &protocol.GetReplicaLogInfoRequest{Topics: []protocol.GetReplicaLogInfoRequestTopic{
		{TopicID: topicID("a"), Partitions: []int32{0, 1}}, {TopicID: topicID("b"), Partitions: []int32{0}},
	}}
	type partitions = []protocol.GetReplicaLogInfoResponseTopicPartition
	want := []protocol.GetReplicaLogInfoResponseTopic{
		{TopicID: topicID("a"), Partitions: partitions{
			{CurrentLeaderEpoch: 1, LogEndOffset: 2, Epochs: []kafka.EpochStart{{}}},
			{Partition: 1, ErrorCode: int16(errcode.NotLeaderOrFollower)},
		}},
		{TopicID: topicID("b"), Partitions: partitions{{ErrorCode: int16(errcode.UnknownTopicID)}}},
	}
	got := send[*protocol.GetReplicaLogInfoResponse](w, 0, req)
	if got.BrokerEpoch != int64(epochOf(self)) || !reflect.DeepEqual(got.Topics, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	denied := newFixture(t, func(c *Config) { c.Authorizer = denyAll{} })
	if got := send[*protocol.GetReplicaLogInfoResponse](denied, 0, req).Topics[0].Partitions[0]; code(got.ErrorCode) !=
		errcode.ClusterAuthorizationFailed {
		t.Errorf("without CLUSTER_ACTION: %+v", got)
	}
}

// TestGetReplicaLogInfoRequiresReplicaPermission checks that a client listener serves the request only to principals that may replicate.
func TestGetReplicaLogInfoRequiresReplicaPermission(t *testing.T) {
	for _, c := range []struct {
		authorizer Authorizer
		code       errcode.Code
	}{{nil, errcode.ClusterAuthorizationFailed}, {openToAll{}, errcode.ClusterAuthorizationFailed}, {nodesOnly(), errcode.None}} {
		w := newFixture(t, func(cfg *Config) { cfg.Authorizer = c.authorizer })
		w.publish(topic("a"), partition("a", 0, self))
		req := &protocol.GetReplicaLogInfoRequest{Topics: []protocol.GetReplicaLogInfoRequestTopic{{TopicID: topicID("a"), Partitions: []int32{0}}}}
		res := sendAs[*protocol.GetReplicaLogInfoResponse](w, "OUTSIDE", "controller", 0, req)
		if got := code(res.Topics[0].Partitions[0].ErrorCode); got != c.code {
			t.Errorf("%T: got %v, want %v", c.authorizer, got, c.code)
		}
	}
}
