package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Transactions is the transaction coordinator (transactions.Coordinator).
type Transactions interface {
	InitProducerID(context.Context, txncore.Init) txncore.Result
	AddPartitions(context.Context, txncore.Add) errcode.Code
	VerifyPartitions(context.Context, txncore.Add) []errcode.Code
	EndTransaction(context.Context, txncore.End) txncore.Result
	Describe(ctx context.Context, transactionalID string) kmsg.DescribeTransactionsResponseTransactionState
	List(context.Context, txncore.Filter) ([]kmsg.ListTransactionsResponseTransactionState, errcode.Code)
	// Join verifies with a transaction's coordinator that partitions led by this broker belong to the transaction. With transaction version 2, it adds
	// them instead.
	Join(context.Context, txncore.Add) []errcode.Code
	// Inquire asks a transaction's coordinator about open transactions in partitions that this broker leads. Find responds to such a request.
	Inquire(context.Context, txncore.Inquiry) []txncore.InquiryResult
	Find(context.Context, txncore.Inquiry) []txncore.InquiryResult
	// Resolve applies an operator's decision to a transaction whose records were lost from a partition of __transaction_state.
	Resolve(context.Context, kafka.PartitionID, txncore.Resolve) errcode.Code
}

func (c *call) mayTransaction(operation kmsg.ACLOperation, id string) bool {
	return c.may(operation, kmsg.ACLResourceTypeTransactionalId, id)
}

// fencedSince replaces PRODUCER_FENCED with the equivalent INVALID_PRODUCER_EPOCH if version is below known, the first request version that supports
// PRODUCER_FENCED (KIP-588).
func fencedSince(known, version int16, code errcode.Code) errcode.Code {
	if code == errcode.ProducerFenced && version < known {
		return errcode.InvalidProducerEpoch
	}
	return code
}
