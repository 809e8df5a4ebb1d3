package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/broker/coordinator/statelog"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// These are the coordinator types (FindCoordinatorRequest.CoordinatorType).
const (
	coordinatorGroup       = 0
	coordinatorTransaction = 1
	coordinatorShare       = 2
)

// findCoordinator handles FindCoordinator (key 10, versions 0 to 6; KafkaApis.handleFindCoordinatorRequest). v1 adds transactions, v4 adds batched
// keys, and v6 adds share groups.
//
// The coordinator is the leader of the key's partition in a state topic: __consumer_offsets for a group, __transaction_state for a transactional ID,
// and __share_group_state for a share-partition. Each topic is created on first use, and the response is COORDINATOR_NOT_AVAILABLE until it exists.
// Transactional IDs also get that error while any broker does not support transactions.
func (h *Handlers) findCoordinator(ctx context.Context, c *call, req *kmsg.FindCoordinatorRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	res.NodeID, res.Port = -1, -1
	if req.Version < 4 {
		found := c.coordinator(ctx, req, req.CoordinatorKey)
		text := "NONE" // Errors.NONE.message()
		if found.ErrorCode != 0 {
			text = errcode.Code(found.ErrorCode).Message()
		}
		res.ErrorCode, res.ErrorMessage = found.ErrorCode, &text
		res.NodeID, res.Host, res.Port = found.NodeID, found.Host, found.Port
		return res
	}
	res.Coordinators = make([]kmsg.FindCoordinatorResponseCoordinator, 0, len(req.CoordinatorKeys))
	for _, key := range req.CoordinatorKeys {
		res.Coordinators = append(res.Coordinators, c.coordinator(ctx, req, key))
	}
	return res
}

func (c *call) coordinator(ctx context.Context, req *kmsg.FindCoordinatorRequest, key string) kmsg.FindCoordinatorResponseCoordinator {
	out := kmsg.NewFindCoordinatorResponseCoordinator()
	text := ""
	out.Key, out.NodeID, out.Port, out.ErrorMessage = key, -1, -1, &text
	leader, code := c.findCoordinator(ctx, req, key)
	b, e, alive := c.alive(leader)
	if code == errcode.None && !alive {
		code = errcode.CoordinatorNotAvailable
	}
	if code != errcode.None {
		out.ErrorCode = int16(code)
		if req.CoordinatorType < coordinatorGroup || req.CoordinatorType > coordinatorShare || code == errcode.ClusterAuthorizationFailed {
			text = code.Message() // Apache Kafka fails the whole request in these cases
		}
		return out
	}
	out.NodeID, out.Host, out.Port = int32(b.ID), e.Host, int32(e.Port)
	return out
}

// findCoordinator returns the leader of a key's state partition.
func (c *call) findCoordinator(ctx context.Context, req *kmsg.FindCoordinatorRequest, key string) (kafka.BrokerID, errcode.Code) {
	name := kafka.OffsetsTopic
	switch kind := req.CoordinatorType; {
	case kind == coordinatorGroup && !c.mayGroup(kmsg.ACLOperationDescribe, key):
		return kafka.NoLeader, errcode.GroupAuthorizationFailed
	case kind == coordinatorGroup:
	case kind == coordinatorTransaction && !c.mayTransaction(kmsg.ACLOperationDescribe, key):
		return kafka.NoLeader, errcode.TransactionalIDAuthorizationFailed
	case kind == coordinatorTransaction:
		name = kafka.TransactionsTopic
	case kind != coordinatorShare || req.Version < 6:
		return kafka.NoLeader, errcode.InvalidRequest
	case !c.mayCluster(kmsg.ACLOperationClusterAction):
		return kafka.NoLeader, errcode.ClusterAuthorizationFailed
	default:
		if _, err := sharestate.ParseID(key); err != nil {
			return kafka.NoLeader, errcode.InvalidRequest
		}
		name = kafka.ShareStateTopic
	}
	topic := c.stateTopic(ctx, name)
	if topic == nil {
		return kafka.NoLeader, errcode.CoordinatorNotAvailable
	}
	id := statelog.PartitionOf(key, int32(topic.PartitionCount()))
	return c.withCurrentLeader(topic, id, topic.Partition(id)).Leader, errcode.None
}

// stateTopic returns a coordinator state topic. If the topic does not exist, stateTopic creates it and waits briefly. It returns nil if the topic
// still does not exist.
func (c *call) stateTopic(ctx context.Context, name string) *image.Topic {
	if t := c.image.TopicByName(name); t != nil {
		return t
	}
	ctx, cancel := context.WithTimeout(ctx, creationWait)
	defer cancel()
	c.cfg.AutoCreate.Create(ctx, nil, []string{name})
	c.image = c.cfg.Image()
	return c.image.TopicByName(name)
}

// offsetsPartition returns the __consumer_offsets partition of a group. It returns false if the topic does not exist yet.
func (c *call) offsetsPartition(ctx context.Context, group string) (kafka.TopicPartition, bool) {
	t := c.stateTopic(ctx, kafka.OffsetsTopic)
	if t == nil {
		return kafka.TopicPartition{}, false
	}
	return kafka.TopicPartition{Topic: t.Name, Partition: statelog.PartitionOf(group, int32(t.PartitionCount()))}, true
}
