package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// maxConcurrentTransactions limits how many transactions of one request are processed concurrently. Each one waits until the coordinator's result is
// committed.
const maxConcurrentTransactions = 1024

// addPartitionsToTxn handles AddPartitionsToTxn (key 24, versions 0 to 5; KafkaApis.handleAddPartitionsToTxnRequest).
//
// Up to v3, a producer sends the request to add partitions to its transaction atomically. From v4, partition leaders send it for many transactions in
// one batch. They either verify partitions that a producer has added, or add the partitions on the producer's behalf (KIP-890).
func (h *Handlers) addPartitionsToTxn(ctx context.Context, c *call, req *kmsg.AddPartitionsToTxnRequest) kmsg.Response {
	if req.Version >= 4 {
		return h.joinTransactions(ctx, c, req)
	}
	res := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	t := kmsg.NewAddPartitionsToTxnRequestTransaction()
	t.TransactionalID, t.ProducerID, t.ProducerEpoch = req.TransactionalID, req.ProducerID, req.ProducerEpoch
	for _, topic := range req.Topics {
		t.Topics = append(t.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: topic.Topic, Partitions: topic.Partitions})
	}
	defer c.beginWait()()
	codes := h.addPartitions(ctx, c, req.Version, &t, nil)
	for _, topic := range req.Topics {
		out := kmsg.AddPartitionsToTxnResponseTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: p, ErrorCode: int16(codes[0])})
			codes = codes[1:]
		}
		res.Topics = append(res.Topics, out)
	}
	return res
}

// joinTransactions handles the batched versions, which other brokers send.
func (h *Handlers) joinTransactions(ctx context.Context, c *call, req *kmsg.AddPartitionsToTxnRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	if !c.mayCluster(kmsg.ACLOperationClusterAction) {
		res.ErrorCode = int16(errcode.ClusterAuthorizationFailed)
		return res
	}
	c.Exempt()
	defer c.beginWait()()
	res.Transactions = make([]kmsg.AddPartitionsToTxnResponseTransaction, len(req.Transactions))
	var g errgroup.Group
	g.SetLimit(maxConcurrentTransactions)
	for i := range req.Transactions {
		g.Go(func() error {
			t, out := &req.Transactions[i], &res.Transactions[i]
			out.TransactionalID = t.TransactionalID
			codes := h.addPartitions(ctx, c, req.Version, t, &out.UnknownTags)
			for _, topic := range t.Topics {
				to := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: topic.Topic}
				for _, p := range topic.Partitions {
					to.Partitions = append(to.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: p, ErrorCode: int16(codes[0])})
					codes = codes[1:]
				}
				out.Topics = append(out.Topics, to)
			}
			return nil
		})
	}
	_ = g.Wait() // the goroutines never return an error
	return res
}

// addPartitions adds partitions to one transaction, or verifies them, and returns an error code for each partition. A broker has already authorized
// the partitions that it sends, so for such requests addPartitions does not modify c and can run concurrently. tags receives the tagged fields
// of the response to a verification.
func (h *Handlers) addPartitions(ctx context.Context, c *call, version int16, t *kmsg.AddPartitionsToTxnRequestTransaction, tags *kmsg.Tags) []errcode.Code {
	client := version < 4
	q := txncore.Add{
		TransactionalID: t.TransactionalID, Producer: txncore.Producer{ID: kafka.ProducerID(t.ProducerID), Epoch: t.ProducerEpoch}, MayHold: true, Brief: !client,
	}
	if !client {
		q.Version = 2
	}
	for _, topic := range t.Topics {
		for _, p := range topic.Partitions {
			q.Partitions = append(q.Partitions, kafka.TopicPartition{Topic: topic.Topic, Partition: kafka.PartitionID(p)})
		}
	}
	all := func(code errcode.Code) []errcode.Code { return slices.Repeat([]errcode.Code{code}, len(q.Partitions)) }
	if client && !c.mayTransaction(kmsg.ACLOperationWrite, q.TransactionalID) {
		return all(errcode.TransactionalIDAuthorizationFailed)
	}
	codes, failed := all(errcode.OperationNotAttempted), false
	for i, p := range q.Partitions {
		if code := c.addable(p, client); code != errcode.None {
			codes[i], failed = code, true
		}
	}
	reports, badReports := txncore.ReadReports(&t.UnknownTags)
	starts, badStarts := txncore.ReadStarts(&t.UnknownTags)
	switch {
	case failed || len(codes) == 0:
		return codes
	case q.TransactionalID == "", badReports != nil, badStarts != nil:
		return all(errcode.InvalidRequest)
	case t.VerifyOnly && reports != nil:
		return h.findOutcomes(ctx, q, reports, tags)
	case t.VerifyOnly:
		q.Starts = starts
		return h.cfg.Transactions.VerifyPartitions(ctx, q)
	default:
		return all(fencedSince(2, version, h.cfg.Transactions.AddPartitions(ctx, q)))
	}
}

// findOutcomes verifies partitions whose leader has reported an open transaction in each, and adds the known outcomes to the response.
func (h *Handlers) findOutcomes(ctx context.Context, add txncore.Add, reports map[kafka.TopicPartition]txncore.Report, tags *kmsg.Tags) []errcode.Code {
	q := txncore.Inquiry{TransactionalID: add.TransactionalID, Producer: add.Producer}
	for _, p := range add.Partitions {
		r, reported := reports[p]
		if !reported {
			return slices.Repeat([]errcode.Code{errcode.InvalidRequest}, len(add.Partitions))
		}
		q.Reports = append(q.Reports, r)
	}
	codes := make([]errcode.Code, len(q.Reports))
	for i, finding := range h.cfg.Transactions.Find(ctx, q) {
		codes[i] = finding.Code
		q.Reports[i].Outcome = finding.Outcome
	}
	txncore.SetReports(tags, q.Reports)
	return codes
}

// addable returns the reason why a partition cannot be added to a transaction, or NONE if it can.
func (c *call) addable(p kafka.TopicPartition, client bool) errcode.Code {
	if client && (kafka.InternalTopic(p.Topic) || !c.mayTopic(kmsg.ACLOperationWrite, p.Topic)) {
		return errcode.TopicAuthorizationFailed
	}
	if t := c.image.TopicByName(p.Topic); t == nil || t.Partition(p.Partition) == nil {
		return errcode.UnknownTopicOrPartition
	}
	return errcode.None
}
