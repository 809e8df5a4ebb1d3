package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// endTxn handles EndTxn (key 26, versions 0 to 5; KafkaApis.handleEndTxnRequest).
//
// A producer sends it to commit or abort its transaction. The broker responds once the outcome is final, and the markers are written to the
// partitions afterwards. From v5, the response contains the producer ID and epoch to use next (KIP-890).
func (h *Handlers) endTxn(ctx context.Context, c *call, req *kmsg.EndTxnRequest) kmsg.Response {
	switch {
	case !c.mayTransaction(kmsg.ACLOperationWrite, req.TransactionalID):
		return c.failure(errcode.TransactionalIDAuthorizationFailed.Err())
	case req.TransactionalID == "":
		return c.failure(errcode.InvalidRequest.Err())
	}
	q := txncore.End{
		TransactionalID: req.TransactionalID, Producer: txncore.Producer{ID: kafka.ProducerID(req.ProducerID), Epoch: req.ProducerEpoch}, Commit: req.Commit,
	}
	if req.Version >= 5 {
		q.Version = 2
	}
	defer c.beginWait()()
	a := h.cfg.Transactions.EndTransaction(ctx, q)
	res := req.ResponseKind().(*kmsg.EndTxnResponse)
	res.ErrorCode = int16(fencedSince(2, req.Version, a.Code))
	res.ProducerID, res.ProducerEpoch = int64(a.Producer.ID), a.Producer.Epoch
	return res
}
