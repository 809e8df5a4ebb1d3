package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// txnOffsetCommit handles TxnOffsetCommit (key 28, versions 0 to 6; KafkaApis.handleTxnOffsetCommitRequest).
//
// The offsets take effect when the producer's transaction commits. From v3, the request identifies the group member (KIP-447). Up to v4, the producer
// must have added the group to its transaction, and the broker verifies that. From v5, the broker adds the group itself (KIP-890). v6 identifies
// topics by ID (KIP-1319).
func (h *Handlers) txnOffsetCommit(ctx context.Context, c *call, req *kmsg.TxnOffsetCommitRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	denied := c.deniesOffsets(req)
	accepted := *req
	accepted.Topics = nil
	var at resultSlots
	for i := range req.Topics {
		requested := &req.Topics[i]
		out := make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(requested.Partitions))
		res.Topics = append(res.Topics, kmsg.TxnOffsetCommitResponseTopic{Topic: requested.Topic, TopicID: requested.TopicID, Partitions: out})
		t, code := c.groupTopic(req.Version >= 6, requested.Topic, requested.TopicID, denied)
		var partitions []kmsg.TxnOffsetCommitRequestTopicPartition
		for j, p := range requested.Partitions {
			out[j].Partition = p.Partition
			if at.accept(t, code, p.Partition, &out[j].ErrorCode) {
				partitions = append(partitions, p)
			}
		}
		if len(partitions) > 0 { // The topic ID is stored with the offset, regardless of the request version.
			accepted.Topics = append(accepted.Topics, kmsg.TxnOffsetCommitRequestTopic{Topic: t.Name, TopicID: t.ID, Partitions: partitions})
		}
	}
	if len(at) == 0 {
		return res
	}
	defer c.beginWait()()
	guard, code := h.guardOffsets(ctx, c, &accepted)
	if code != errcode.None {
		for _, slot := range at {
			*slot = int16(loadingSince2(req.Version, code))
		}
		return res
	}
	for _, t := range h.cfg.Groups.TxnOffsetCommit(ctx, c.client(), &accepted, guard).Topics {
		for _, p := range t.Partitions {
			*at[0], at = int16(loadingSince2(req.Version, errcode.Code(p.ErrorCode))), at[1:]
		}
	}
	return res
}

// deniesOffsets returns the error that fails the whole request, or NONE.
func (c *call) deniesOffsets(req *kmsg.TxnOffsetCommitRequest) errcode.Code {
	switch {
	case !c.mayTransaction(kmsg.ACLOperationWrite, req.TransactionalID):
		return errcode.TransactionalIDAuthorizationFailed
	case !c.mayGroup(kmsg.ACLOperationRead, req.Group):
		return errcode.GroupAuthorizationFailed
	case req.Group == "":
		return errcode.InvalidGroupID
	}
	return errcode.None
}

// guardOffsets returns the verification guard that is required to append the offsets to the group's partition. Offsets have no sequence numbers that
// could show that they continue an open transaction, so it always contacts the transaction coordinator.
func (h *Handlers) guardOffsets(ctx context.Context, c *call, q *kmsg.TxnOffsetCommitRequest) (kafka.Guard, errcode.Code) {
	p, ok := c.offsetsPartition(ctx, q.Group)
	if !ok {
		return 0, errcode.CoordinatorNotAvailable
	}
	join := txncore.Add{
		TransactionalID: q.TransactionalID, Producer: txncore.Producer{ID: kafka.ProducerID(q.ProducerID), Epoch: q.ProducerEpoch},
	}
	if q.Version >= 5 {
		join.Version = 2
	}
	guard, err := h.cfg.Replicas.Guard(p, kafka.ZeroUUID, producer.GuardRequest{
		Producer: join.Producer.ID, Epoch: join.Producer.Epoch, Version: join.Version,
	})
	switch code := errcode.CodeOf(err); {
	case code == errcode.NotLeaderOrFollower, code == errcode.UnknownTopicOrPartition, code == errcode.KafkaStorageError:
		return 0, errcode.NotCoordinator
	case code == errcode.NotEnoughReplicas:
		return 0, errcode.CoordinatorNotAvailable
	case code != errcode.None:
		return 0, code
	}
	writes := []guardedWrite{{TopicPartition: p}}
	h.joinTransaction(ctx, join, writes)
	return guard, offsetsJoinError(q.Version, writes[0].code)
}

// offsetsJoinError translates a coordinator error to a code that the sender of a TxnOffsetCommit understands. Older clients get
// COORDINATOR_LOAD_IN_PROGRESS for retriable errors, and TRANSACTION_ABORTABLE requires v4 (GroupCoordinatorService).
func offsetsJoinError(version int16, code errcode.Code) errcode.Code {
	switch {
	case code == errcode.NetworkException, code == errcode.ConcurrentTransactions && version < 5:
		return errcode.CoordinatorLoadInProgress
	case code == errcode.TransactionAbortable && version < 4:
		return errcode.InvalidTxnState
	case code == errcode.ProducerFenced:
		return errcode.InvalidProducerEpoch
	}
	return code
}

// loadingSince2 hides COORDINATOR_LOAD_IN_PROGRESS from clients before v2, which can treat it as fatal (KAFKA-7296).
func loadingSince2(version int16, code errcode.Code) errcode.Code {
	if version < 2 && code == errcode.CoordinatorLoadInProgress {
		return errcode.CoordinatorNotAvailable
	}
	return code
}
