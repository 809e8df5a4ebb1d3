package handler

import (
	"context"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/protocol/errcode"
)

// listTransactions handles ListTransactions (key 66, versions 0 to 2; KafkaApis.handleListTransactionsRequest). It lists the transactional IDs that
// this broker coordinates and the client may describe. v1 adds a duration filter, and v2 adds a pattern for the transactional ID.
func (h *Handlers) listTransactions(ctx context.Context, c *call, req *kmsg.ListTransactionsRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	f := txncore.Filter{States: req.StateFilters, Producers: req.ProducerIDFilters, LongerThanMs: -1}
	if req.Version >= 1 {
		f.LongerThanMs = req.DurationFilterMillis
	}
	if p := req.TransactionalIDPattern; req.Version >= 2 && p != nil && *p != "" {
		var err error
		if f.IDs, err = regexp.Compile("^(?:" + *p + ")$"); err != nil {
			res.ErrorCode = int16(errcode.InvalidRegularExpression)
			return res
		}
	}
	for _, name := range req.StateFilters {
		if !txncore.IsStateName(name) {
			res.UnknownStateFilters = append(res.UnknownStateFilters, name)
		}
	}
	found, code := h.cfg.Transactions.List(ctx, f)
	res.ErrorCode = int16(code)
	res.TransactionStates = slices.DeleteFunc(found, func(s kmsg.ListTransactionsResponseTransactionState) bool {
		return !c.mayTransaction(kmsg.ACLOperationDescribe, s.TransactionalID)
	})
	return res
}
