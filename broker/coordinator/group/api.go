package group

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// dispatch sends a request for one group to the group's partition and waits for the response. If ctx is done first, the request may still be
// executed.
func (g *Groups) dispatch(ctx context.Context, id string, c core.Client, q kmsg.Request) kmsg.Response {
	var random [16]byte
	switch q := q.(type) {
	case *kmsg.JoinGroupRequest:
		random = g.uuid()
	case *kmsg.ConsumerGroupHeartbeatRequest:
		if q.MemberID == "" {
			random = g.uuid()
		}
	}
	a, code := g.submit(ctx, id, Request(c, random, g.config.Load().LostTails, q))
	return Response(q, a, code)
}

// submit is like Submit for the partition that stores a group.
func (g *Groups) submit(ctx context.Context, id string, r logcore.Request) (any, errcode.Code) {
	p, err := g.PartitionOf(id)
	if err != nil {
		return nil, errcode.CodeOf(err)
	}
	return g.Submit(ctx, p, r)
}

// PartitionOf returns the partition of __consumer_offsets that stores a group. As in Apache Kafka, the error is NOT_COORDINATOR until the topic exists.
func (g *Groups) PartitionOf(id string) (kafka.PartitionID, error) {
	p, err := g.Runtime.PartitionOf(id)
	if err != nil {
		return p, errcode.NotCoordinator.Err()
	}
	return p, nil
}

// JoinGroup returns when the join phase of the rebalance completes. The caller must not modify the request until then. This applies to all methods of
// Groups.
func (g *Groups) JoinGroup(ctx context.Context, c core.Client, q *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	return g.dispatch(ctx, q.Group, c, q).(*kmsg.JoinGroupResponse)
}

// SyncGroup returns once the group leader has sent the assignment.
func (g *Groups) SyncGroup(ctx context.Context, c core.Client, q *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	return g.dispatch(ctx, q.Group, c, q).(*kmsg.SyncGroupResponse)
}

// Heartbeat keeps a member's session alive.
func (g *Groups) Heartbeat(ctx context.Context, c core.Client, q *kmsg.HeartbeatRequest) *kmsg.HeartbeatResponse {
	return g.dispatch(ctx, q.Group, c, q).(*kmsg.HeartbeatResponse)
}

// LeaveGroup removes members from a group.
func (g *Groups) LeaveGroup(ctx context.Context, c core.Client, q *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	return g.dispatch(ctx, q.Group, c, q).(*kmsg.LeaveGroupResponse)
}

// OffsetCommit returns once the offsets are committed. The handler has already resolved each topic ID to its name and filtered out topics that do not
// exist.
func (g *Groups) OffsetCommit(ctx context.Context, c core.Client, q *kmsg.OffsetCommitRequest) *kmsg.OffsetCommitResponse {
	return g.dispatchCommit(ctx, q.Group, core.ClientRequest{Client: c, Body: q}).(*kmsg.OffsetCommitResponse)
}

// TxnOffsetCommit writes offsets that take effect when the transaction commits. guard is the verification guard that allows the transaction to start
// in the group's partition. It is 0 if the log does not require one.
func (g *Groups) TxnOffsetCommit(
	ctx context.Context, c core.Client, q *kmsg.TxnOffsetCommitRequest, guard kafka.Guard,
) *kmsg.TxnOffsetCommitResponse {
	return g.dispatchCommit(ctx, q.Group, core.ClientRequest{Client: c, Body: q, Guard: guard}).(*kmsg.TxnOffsetCommitResponse)
}

// dispatchCommit is like dispatch for both kinds of offset commit.
func (g *Groups) dispatchCommit(ctx context.Context, id string, r core.ClientRequest) kmsg.Response {
	p, err := g.PartitionOf(id)
	if err != nil {
		return Response(r.Body, nil, errcode.CodeOf(err))
	}
	r.HighWatermarks = g.highWatermarks(ctx, r.Body)
	a, code := g.Submit(ctx, p, logcore.Request{Event: r})
	return Response(r.Body, a, code)
}

// OffsetDelete deletes the offsets of topics that the group is not subscribed to.
func (g *Groups) OffsetDelete(ctx context.Context, c core.Client, q *kmsg.OffsetDeleteRequest) *kmsg.OffsetDeleteResponse {
	return g.dispatch(ctx, q.Group, c, q).(*kmsg.OffsetDeleteResponse)
}

// EndTransaction writes a transaction marker to a partition of __consumer_offsets, which commits or discards the producer's pending offsets
// (GroupCoordinator.completeTransaction). With transactionVersion 2 or later, a marker that carries the producer's current epoch is rejected if the
// producer has an open transaction (KIP-890). If ends is not nil, the marker may end only that transaction. The returned errors are protocol errors.
func (g *Groups) EndTransaction(ctx context.Context, p kafka.PartitionID, marker batch.EndTxn, transactionVersion int16, ends *producer.Transaction) error {
	_, code := g.Submit(ctx, p, logcore.Request{Marker: &logcore.Marker{EndTxn: marker, TransactionVersion: transactionVersion, Ends: ends}})
	return code.Err()
}

// TopicsDeleted asynchronously removes the committed offsets of deleted topics, which are given by name and ID. A partition that is loading, or whose
// append fails, keeps its offsets. They expire eventually, and they are not returned for a new topic that has the same name but a different ID. The
// offsets can be restored with their topic for the duration keep.
func (g *Groups) TopicsDeleted(topics map[string]kafka.TopicID, keep time.Duration) {
	g.Send(core.TopicsDeleted{Topics: topics, RetentionMs: keep.Milliseconds()})
}

// TopicsRestored asynchronously recommits the retained offsets of deleted topics that have been restored under the given names. Partitions that are
// loading miss the event. Until a partition receives it, retained offsets are looked up by topic ID.
func (g *Groups) TopicsRestored(topics map[kafka.TopicID]string) {
	g.Send(core.TopicsRestored{Topics: topics})
}
