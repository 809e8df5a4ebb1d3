package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// addOffsetsToTxn handles AddOffsetsToTxn (key 25, versions 0 to 4; KafkaApis.handleAddOffsetsToTxnRequest). It adds the __consumer_offsets partition
// of a group to a transaction. Producers that implement KIP-890 do not send this request.
func (h *Handlers) addOffsetsToTxn(ctx context.Context, c *call, req *kmsg.AddOffsetsToTxnRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.AddOffsetsToTxnResponse)
	code := errcode.None
	switch {
	case !c.mayTransaction(kmsg.ACLOperationWrite, req.TransactionalID):
		code = errcode.TransactionalIDAuthorizationFailed
	case !c.mayGroup(kmsg.ACLOperationRead, req.Group):
		code = errcode.GroupAuthorizationFailed
	case req.TransactionalID == "":
		code = errcode.InvalidRequest
	default:
		code = h.addOffsets(ctx, c, req)
	}
	res.ErrorCode = int16(fencedSince(2, req.Version, code))
	return res
}

func (h *Handlers) addOffsets(ctx context.Context, c *call, req *kmsg.AddOffsetsToTxnRequest) errcode.Code {
	defer c.beginWait()()
	p, ok := c.offsetsPartition(ctx, req.Group)
	if !ok {
		return errcode.CoordinatorNotAvailable
	}
	return h.cfg.Transactions.AddPartitions(ctx, txncore.Add{
		TransactionalID: req.TransactionalID, Producer: txncore.Producer{ID: kafka.ProducerID(req.ProducerID), Epoch: req.ProducerEpoch},
		Partitions: []kafka.TopicPartition{p}, MayHold: true,
	})
}
