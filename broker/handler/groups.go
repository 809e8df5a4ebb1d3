package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	groupcore "kvorum/broker/coordinator/group/core"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// Groups is the group coordinator, implemented by coordinator.Groups. Each response has the version of its request.
type Groups interface {
	JoinGroup(context.Context, groupcore.Client, *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse
	SyncGroup(context.Context, groupcore.Client, *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse
	Heartbeat(context.Context, groupcore.Client, *kmsg.HeartbeatRequest) *kmsg.HeartbeatResponse
	LeaveGroup(context.Context, groupcore.Client, *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse
	OffsetCommit(context.Context, groupcore.Client, *kmsg.OffsetCommitRequest) *kmsg.OffsetCommitResponse
	// TxnOffsetCommit requires the verification guard of the group's partition, which Replicas.Guard returns.
	TxnOffsetCommit(context.Context, groupcore.Client, *kmsg.TxnOffsetCommitRequest, kafka.Guard) *kmsg.TxnOffsetCommitResponse
	OffsetFetch(context.Context, groupcore.Client, *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse
	OffsetDelete(context.Context, groupcore.Client, *kmsg.OffsetDeleteRequest) *kmsg.OffsetDeleteResponse
	ListGroups(context.Context, *kmsg.ListGroupsRequest) *kmsg.ListGroupsResponse
	DescribeGroups(context.Context, *kmsg.DescribeGroupsRequest) *kmsg.DescribeGroupsResponse
	// Rebalances returns the recent rebalances of a group. RebalanceLoops returns the groups that rebalance repeatedly.
	Rebalances(ctx context.Context, id string) []rebalancelog.Rebalance
	RebalanceLoops(context.Context) []rebalancelog.RebalanceLoop
	DeleteGroups(context.Context, groupcore.Client, *kmsg.DeleteGroupsRequest) *kmsg.DeleteGroupsResponse
	ConsumerGroupHeartbeat(context.Context, groupcore.Client, *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse
	ConsumerGroupDescribe(context.Context, *kmsg.ConsumerGroupDescribeRequest) *kmsg.ConsumerGroupDescribeResponse
	// EndTransaction writes the marker that ends a producer's transaction to a partition of __consumer_offsets. It returns protocol errors.
	EndTransaction(ctx context.Context, p kafka.PartitionID, marker batch.EndTxn, transactionVersion int16, ends *producer.Transaction) error
}

// client returns the sender's client ID and host, in the form that groups store for their members.
func (c *call) client() groupcore.Client {
	return groupcore.Client{ID: c.clientID(), Host: "/" + kafka.HostText(c.Client.Addr())}
}

// describableGroups returns the groups that the client may describe, and calls reject for the others. served is false if their group type is disabled.
func (c *call) describableGroups(ids []string, served bool, reject func(id string, err error)) (allowed []string) {
	for _, id := range ids {
		switch {
		case !served:
			reject(id, errcode.UnsupportedVersion.Err())
		case !c.mayGroup(kmsg.ACLOperationDescribe, id):
			reject(id, errcode.GroupAuthorizationFailed.Err())
		default:
			allowed = append(allowed, id)
		}
	}
	return allowed
}

// errHiddenAssignment replaces the description of a group in which a member is assigned a topic that the client may not describe.
var errHiddenAssignment = errcode.New(errcode.TopicAuthorizationFailed, "The group has described topic(s) that the client is not authorized to describe.")

// groupOperations returns the client's authorized operations on a described group, or noOperations if it did not request them or the group has an error.
func (c *call) groupOperations(requested bool, id string, code int16) int32 {
	if !requested || code != 0 {
		return noOperations
	}
	return c.operations(kmsg.ACLResourceTypeGroup, id)
}
