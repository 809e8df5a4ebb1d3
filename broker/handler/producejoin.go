package handler

import (
	"context"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// joining is a transactional batch that is waiting to be appended. at is its index in produceOp.in.
type joining struct {
	at    int
	first producer.GuardRequest
}

// beginning describes v as the first batch of its transaction.
func (p *produceOp) beginning(v batch.View) producer.GuardRequest {
	b := producer.GuardRequest{Producer: v.ProducerID(), Epoch: v.ProducerEpoch(), Sequence: v.BaseSequence()}
	if p.req.Version >= 12 {
		b.Version = 2
	}
	return b
}

// join obtains the verification guards for the transactional batches. A batch that continues an open transaction needs no verification. All
// other partitions are sent to the coordinator in one request (ReplicaManager.handleProduceAppend). Batches that the coordinator rejects are not
// appended.
func (p *produceOp) join(ctx context.Context, h *Handlers) {
	if len(p.joining) == 0 {
		return
	}
	first := p.joining[0].first
	add := txncore.Add{
		TransactionalID: *p.req.TransactionID, Producer: txncore.Producer{ID: first.Producer, Epoch: first.Epoch}, Version: first.Version,
	}
	var pending []int
	var writes []guardedWrite
	for _, j := range p.joining {
		if j.first.Producer != first.Producer || j.first.Epoch != first.Epoch {
			p.rejectAll(errcode.InvalidProducerIDMapping)
			return
		}
		in := &p.in[j.at]
		in.Guard, in.Refusal = p.cfg.Replicas.Guard(in.TopicPartition, in.TopicID, j.first)
		if in.Refusal == nil && in.Guard != kafka.OpenTransaction {
			writes = append(writes, guardedWrite{TopicPartition: in.TopicPartition})
			pending = append(pending, j.at)
		}
	}
	if len(pending) == 0 {
		return
	}
	defer p.beginWait()()
	h.joinTransaction(ctx, add, writes)
	for i, w := range writes {
		p.in[pending[i]].Refusal = produceJoinError(p.req.Version, w.code).Err()
	}
}

// produceJoinError translates a coordinator error to a code that the producer understands. Retriable errors become NOT_ENOUGH_REPLICAS, because old
// clients retry that error without first looking for a new leader.
func produceJoinError(version int16, code errcode.Code) errcode.Code {
	switch code {
	case errcode.ConcurrentTransactions:
		if version >= 12 {
			return code
		}
		return errcode.NotEnoughReplicas
	case errcode.NetworkException, errcode.CoordinatorLoadInProgress, errcode.CoordinatorNotAvailable, errcode.NotCoordinator,
		errcode.OperationNotAttempted: // the coordinator does not know another partition of the request yet
		return errcode.NotEnoughReplicas
	case errcode.ProducerFenced:
		return errcode.InvalidProducerEpoch
	case errcode.TransactionAbortable:
		if version >= 11 {
			return code
		}
		return errcode.InvalidTxnState
	case errcode.ClusterAuthorizationFailed: // this broker was denied, not the client
		return errcode.InvalidTxnState
	}
	return code
}
