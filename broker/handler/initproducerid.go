package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// initProducerID handles InitProducerId (key 22, versions 0 to 5; KafkaApis.handleInitProducerIdRequest).
//
// An idempotent producer always gets a new producer ID, even if the request contains a previous one. A transactional producer gets the producer ID of
// its transactional ID and the next epoch from the coordinator, which fences the previous instance. From v3, the producer can send its current ID and
// epoch (KIP-360).
func (h *Handlers) initProducerID(ctx context.Context, c *call, req *kmsg.InitProducerIDRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	res.ProducerID, res.ProducerEpoch = -1, -1
	switch {
	case req.TransactionalID != nil && !c.mayTransaction(kmsg.ACLOperationWrite, *req.TransactionalID):
		res.ErrorCode = int16(errcode.TransactionalIDAuthorizationFailed)
	case req.TransactionalID == nil && !c.mayCluster(kmsg.ACLOperationIdempotentWrite) &&
		!c.mayAny(kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic):
		res.ErrorCode = int16(errcode.ClusterAuthorizationFailed)
	case req.Version >= 3 && (req.ProducerID == -1) != (req.ProducerEpoch == -1), req.TransactionalID != nil && *req.TransactionalID == "":
		res.ErrorCode = int16(errcode.InvalidRequest)
	case req.TransactionalID != nil:
		a := h.initTransactional(ctx, c, req)
		res.ErrorCode = int16(fencedSince(4, req.Version, a.Code))
		res.ProducerID, res.ProducerEpoch = int64(a.Producer.ID), a.Producer.Epoch
	default:
		id, err := h.cfg.ProducerIDs.Next(ctx)
		if err != nil {
			res.ErrorCode = int16(errcode.CodeOf(err))
			return res
		}
		res.ProducerID, res.ProducerEpoch = int64(id), 0
	}
	return res
}

func (h *Handlers) initTransactional(ctx context.Context, c *call, req *kmsg.InitProducerIDRequest) txncore.Result {
	if limit := h.cfg.Broker.Transactions.MaxTimeout.Milliseconds(); req.TransactionTimeoutMillis <= 0 || int64(req.TransactionTimeoutMillis) > limit {
		return txncore.Result{Code: errcode.InvalidTransactionTimeout, Producer: txncore.NoProducer}
	}
	q := txncore.Init{TransactionalID: *req.TransactionalID, TimeoutMs: req.TransactionTimeoutMillis, Expected: txncore.NoProducer}
	if req.Version >= 3 {
		q.Expected = txncore.Producer{ID: kafka.ProducerID(req.ProducerID), Epoch: req.ProducerEpoch}
	}
	defer c.beginWait()()
	return h.cfg.Transactions.InitProducerID(ctx, q)
}
