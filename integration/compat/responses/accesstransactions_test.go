//go:build processes

package responses

import "github.com/twmb/franz-go/pkg/kmsg"

// transactionCalls returns requests that the broker completes without consulting a transaction coordinator. The user alice may use transactional ID
// x, but not y.
func (a *recorder) transactionCalls() []apiCall {
	add := func(id string) func() kmsg.Request {
		return func() kmsg.Request {
			req := &kmsg.AddPartitionsToTxnRequest{TransactionalID: id}
			for _, name := range accessTopics {
				req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: name, Partitions: []int32{0, 1}})
			}
			return req
		}
	}
	commit := func(id, group string) func() kmsg.Request {
		return func() kmsg.Request {
			req := &kmsg.TxnOffsetCommitRequest{TransactionalID: id, Group: group, Generation: -1}
			for _, name := range accessTopics[1:] {
				req.Topics = append(req.Topics, kmsg.TxnOffsetCommitRequestTopic{Topic: name,
					Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}})
			}
			return req
		}
	}
	return []apiCall{
		{"", only(0, 3), add("x")},
		{" of another", only(3), add("y")},
		{" of brokers", only(5), func() kmsg.Request {
			return &kmsg.AddPartitionsToTxnRequest{Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{TransactionalID: "y",
				Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "none", Partitions: []int32{0}}}}}}
		}},
		{"", only(3), func() kmsg.Request { return &kmsg.AddOffsetsToTxnRequest{TransactionalID: "x", Group: "h"} }},
		{" of another", only(3), func() kmsg.Request { return &kmsg.AddOffsetsToTxnRequest{TransactionalID: "y", Group: "g"} }},
		{"", only(3), func() kmsg.Request { return &kmsg.EndTxnRequest{TransactionalID: "y"} }},
		{"", only(3), commit("x", "g")},
		{" of another", only(3), commit("y", "g")},
		{" in another group", only(3), commit("x", "h")},
		{"", only(0), func() kmsg.Request { return &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"y"}} }},
		{"", only(0, 2), func() kmsg.Request { return kmsg.NewPtrListTransactionsRequest() }},
	}
}
