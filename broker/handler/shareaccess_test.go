package handler

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	groupcore "kvorum/broker/coordinator/group/core"
	members "kvorum/broker/coordinator/group/core/share"
	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/broker/replica"
	"kvorum/broker/share"
	"kvorum/broker/share/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// idleShares is a fake coordinator whose share groups are all empty.
type idleShares struct{}

func (idleShares) ShareGroupHeartbeat(_ context.Context, _ groupcore.Client, q *kmsg.ShareGroupHeartbeatRequest) *kmsg.ShareGroupHeartbeatResponse {
	return q.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
}

func (idleShares) ShareGroupDescribe(_ context.Context, q *kmsg.ShareGroupDescribeRequest) *kmsg.ShareGroupDescribeResponse {
	return q.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
}

func (idleShares) AlterShareGroupOffsets(
	_ context.Context, _ groupcore.Client, q *kmsg.AlterShareGroupOffsetsRequest,
) *kmsg.AlterShareGroupOffsetsResponse {
	return q.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
}

func (idleShares) DeleteShareGroupOffsets(
	_ context.Context, _ groupcore.Client, q *kmsg.DeleteShareGroupOffsetsRequest,
) *kmsg.DeleteShareGroupOffsetsResponse {
	return q.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
}

func (idleShares) SharePartitions(context.Context, string) (members.Parts, errcode.Code) {
	return nil, errcode.None
}

func (idleShares) Handle(_ context.Context, q kmsg.Request) kmsg.Response { return q.ResponseKind() }

func (idleShares) Ask(_ context.Context, q []sharestate.Op) []sharestate.Result {
	return make([]sharestate.Result, len(q))
}

func (idleShares) EndOffsets(_ context.Context, all []kafka.TopicPartition) ([]kafka.Offset, []error) {
	return make([]kafka.Offset, len(all)), make([]error, len(all))
}

// withIdleShares configures c to serve empty share groups.
func withIdleShares(t testing.TB, c *Config) {
	k := &memStore{states: map[share.Key]*storedState{}}
	shares := share.New(share.Config{
		Replicas: c.Replicas.(*replica.Partitions), Persister: k, DeadLetterWriter: k, Clock: clock.System, Logger: slog.New(slog.DiscardHandler),
		Settings: func(string) share.Settings {
			return share.Settings{Rules: core.Rules{MaxLocks: 100, MaxDeliveries: 5, LockMs: 1000}}
		},
	})
	t.Cleanup(shares.Close)
	c.Shares, c.ShareSessions = shares, share.NewSessions(10)
	c.ShareGroups, c.ShareStates, c.ShareSummaries, c.EndOffsets = idleShares{}, idleShares{}, idleShares{}, idleShares{}
}

// shareAccesses returns the test cases for share groups. A member's topic permissions are checked when its session starts.
func shareAccesses() (rows []access) {
	topics := func(operation string) []string { return []string{operation + " TOPIC a", operation + " TOPIC none"} }
	group := func(operation string, more ...string) []string {
		return append([]string{operation + " GROUP g"}, more...)
	}
	for _, req := range []kmsg.Request{
		&kmsg.InitializeShareGroupStateRequest{GroupID: "g", Topics: []kmsg.InitializeShareGroupStateRequestTopic{
			{Partitions: make([]kmsg.InitializeShareGroupStateRequestTopicPartition, 1)}}},
		&kmsg.ReadShareGroupStateRequest{GroupID: "g", Topics: []kmsg.ReadShareGroupStateRequestTopic{
			{Partitions: make([]kmsg.ReadShareGroupStateRequestTopicPartition, 1)}}},
		&kmsg.WriteShareGroupStateRequest{GroupID: "g", Topics: []kmsg.WriteShareGroupStateRequestTopic{
			{Partitions: make([]kmsg.WriteShareGroupStateRequestTopicPartition, 1)}}},
		&kmsg.DeleteShareGroupStateRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupStateRequestTopic{
			{Partitions: make([]kmsg.DeleteShareGroupStateRequestTopicPartition, 1)}}},
		&kmsg.ReadShareGroupStateSummaryRequest{GroupID: "g", Topics: []kmsg.ReadShareGroupStateSummaryRequestTopic{
			{Partitions: make([]kmsg.ReadShareGroupStateSummaryRequestTopicPartition, 1)}}},
	} {
		rows = append(rows, access{"", 0, req, []string{"CLUSTER_ACTION CLUSTER " + kafka.ClusterResource}, errcode.ClusterAuthorizationFailed})
	}
	return slices.Concat(rows, []access{
		{"", 1, &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "m", SubscribedTopicNames: []string{"a", "none"}},
			group("READ", topics("DESCRIBE")...), errcode.GroupAuthorizationFailed},
		{"", 1, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{"g", "h"}}, group("DESCRIBE", "DESCRIBE GROUP h"), errcode.GroupAuthorizationFailed},
		{"", 2, &kmsg.ShareFetchRequest{GroupID: ref("g"), MemberID: ref("m"), Topics: []kmsg.ShareFetchRequestTopic{
			{TopicID: topicID("a"), Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}}}, group("READ", "READ TOPIC a"),
			errcode.GroupAuthorizationFailed},
		{"", 2, &kmsg.ShareAcknowledgeRequest{GroupID: ref("g"), MemberID: ref("m")}, group("READ"), errcode.GroupAuthorizationFailed},
		{"", 1, &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g",
			Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "a", Partitions: []int32{0}}, {Topic: "none", Partitions: []int32{0}}}}}},
			group("DESCRIBE", topics("DESCRIBE")...), errcode.GroupAuthorizationFailed},
		{"", 0, &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "a", Partitions: make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, 1)},
			{Topic: "none", Partitions: make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, 1)}}},
			group("READ", topics("READ")...), errcode.GroupAuthorizationFailed},
		{"", 0, &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "a"}, {Topic: "none"}}},
			group("DELETE", topics("READ")...), errcode.GroupAuthorizationFailed},
	})
}
