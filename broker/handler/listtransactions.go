package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/internal/bounded/regex"
	"kvorum/protocol/errcode"
)

// listTransactions handles ListTransactions (key 66, versions 0 to 2; KafkaApis.handleListTransactionsRequest). It lists the transactional IDs that
// this broker coordinates and the client may describe. v1 adds a duration filter, and v2 adds a pattern for the transactional ID.
func (h *Handlers) listTransactions(ctx context.Context, c *call, req *kmsg.ListTransactionsRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	f := txncore.Filter{States: slices.Sorted(slices.Values(req.StateFilters)), Producers: slices.Sorted(slices.Values(req.ProducerIDFilters)), LongerThanMs: -1}
	if req.Version >= 1 {
		f.LongerThanMs = req.DurationFilterMillis
	}
	var pattern string
	if req.Version >= 2 && req.TransactionalIDPattern != nil {
		pattern = *req.TransactionalIDPattern
	}
	if _, err := regex.Remote.Parse(pattern); err != nil {
		res.ErrorCode = int16(errcode.InvalidRegularExpression)
		return res
	}
	for _, name := range req.StateFilters {
		if !txncore.IsStateName(name) {
			res.UnknownStateFilters = append(res.UnknownStateFilters, name)
		}
	}
	found, code := h.cfg.Transactions.List(ctx, f)
	found = slices.DeleteFunc(found, func(s listedTransaction) bool { return !c.mayTransaction(kmsg.ACLOperationDescribe, s.TransactionalID) })
	if pattern != "" && len(found) > 0 {
		found, code = matchTransactions(ctx, found, pattern)
	}
	res.ErrorCode, res.TransactionStates = int16(code), found
	return res
}

type listedTransaction = kmsg.ListTransactionsResponseTransactionState

// matchTransactions returns the transactions whose IDs match a pattern. Matching can be slow, so it follows authorization, does not run in the
// coordinator's loop, and stops when the request is canceled.
func matchTransactions(ctx context.Context, all []listedTransaction, pattern string) ([]listedTransaction, errcode.Code) {
	ids, err := regex.Remote.CompileWhole(pattern)
	if err != nil {
		return nil, errcode.InvalidRegularExpression
	}
	all = slices.DeleteFunc(all, func(s listedTransaction) bool { return ctx.Err() != nil || !ids.MatchString(s.TransactionalID) })
	if ctx.Err() != nil {
		return nil, errcode.CoordinatorNotAvailable
	}
	return all, errcode.None
}
