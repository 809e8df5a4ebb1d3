package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// describeTransactions handles DescribeTransactions (key 65, version 0; KafkaApis.handleDescribeTransactionsRequest) for the transactions that this
// broker coordinates. It omits topics that the client may not describe.
func (h *Handlers) describeTransactions(ctx context.Context, c *call, req *kmsg.DescribeTransactionsRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	for _, id := range req.TransactionalIDs {
		out := kmsg.NewDescribeTransactionsResponseTransactionState()
		out.TransactionalID = id
		switch {
		case !c.mayTransaction(kmsg.ACLOperationDescribe, id):
			out.ErrorCode = int16(errcode.TransactionalIDAuthorizationFailed)
		case id == "":
			out.ErrorCode = int16(errcode.InvalidRequest)
		default:
			out = h.cfg.Transactions.Describe(ctx, id)
			out.Topics = slices.DeleteFunc(out.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
				return !c.mayTopic(kmsg.ACLOperationDescribe, t.Topic)
			})
		}
		res.TransactionStates = append(res.TransactionStates, out)
	}
	return res
}
