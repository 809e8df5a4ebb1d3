package txn

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/batcher"
	"kvorum/broker/coordinator/txn/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// A producer's next transaction cannot start while its previous one is completing. The broker retries on the producer's behalf, and for longer than
// Apache Kafka's 100 ms (add.partitions.to.txn.retry.backoff.max.ms). Completion can take that long on busy brokers, and clients that receive a
// retriable error back off for seconds.
const (
	joinInitialBackoff = time.Millisecond // completion takes a few milliseconds if replicas are on other brokers
	joinMaxBackoff     = 20 * time.Millisecond
	joinRetryTimeout   = time.Second
)

// addRequest is the part of an AddPartitionsToTxn request that concerns one transaction.
type addRequest struct {
	core.Add
	reports  []core.Report        // one per partition for an inquiry, otherwise nil
	findings []core.InquiryResult // one per partition, set from the response
}

// Join checks with a transaction's coordinator, which may be another broker, that partitions led by this broker belong to the transaction. With
// transaction version 2, the leader adds the partitions on the producer's behalf. Older producers have added them already, so they are only verified
// (AddPartitionsToTxnManager). Join returns one code per partition. NETWORK_EXCEPTION means that the coordinator did not respond.
func (c *Coordinator) Join(ctx context.Context, q core.Add) []errcode.Code {
	var codes []errcode.Code
	for _, f := range c.ask(ctx, q, nil) {
		codes = append(codes, f.Code)
	}
	return codes
}

// Inquire asks a transaction's coordinator about transactions that are open in partitions led by this broker. It returns one finding per report.
func (c *Coordinator) Inquire(ctx context.Context, q core.Inquiry) []core.InquiryResult {
	return c.ask(ctx, q.Verification(), q.Reports)
}

// ask sends a request to the coordinator, and retries it for a short time.
func (c *Coordinator) ask(ctx context.Context, q core.Add, reports []core.Report) []core.InquiryResult {
	start := time.Now()
	for backoff := joinInitialBackoff; ; backoff = min(backoff+backoff/2, joinMaxBackoff) {
		findings, moved := c.join(ctx, q, reports)
		if moved {
			start = time.Now()
		}
		retry := moved || slices.ContainsFunc(findings, func(f core.InquiryResult) bool {
			return q.Version >= 2 && f.Code == errcode.ConcurrentTransactions || takingOver(f.Code)
		})
		if !retry || time.Since(start) >= joinRetryTimeout || !clock.Sleep(ctx, backoff) {
			return findings
		}
	}
}

// takingOver reports whether code is expected while a coordinator moves, until all brokers know the new one and it has loaded its state.
func takingOver(code errcode.Code) bool {
	return code == errcode.NotCoordinator || code == errcode.CoordinatorLoadInProgress
}

// join makes one attempt. moved is true if the attempt was abandoned because the coordinator changed.
func (c *Coordinator) join(ctx context.Context, q core.Add, reports []core.Report) (findings []core.InquiryResult, moved bool) {
	all := func(code errcode.Code) []core.InquiryResult {
		return slices.Repeat([]core.InquiryResult{{Code: code}}, len(q.Partitions))
	}
	p, err := c.PartitionOf(q.TransactionalID)
	if err != nil {
		return all(errcode.CodeOf(err)), false
	}
	state := kafka.TopicPartition{Topic: Topic, Partition: p}
	switch leader, exists := c.cfg.Leader(state); {
	case !exists || leader == kafka.NoLeader:
		return all(errcode.CoordinatorNotAvailable), false
	case leader == c.cfg.Self && reports != nil:
		return c.Find(ctx, core.Inquiry{TransactionalID: q.TransactionalID, Producer: q.Producer, Reports: reports}), false
	case leader == c.cfg.Self && q.Version < 2:
		for _, code := range c.VerifyPartitions(ctx, q) {
			findings = append(findings, core.InquiryResult{Code: code})
		}
		return findings, false
	case leader == c.cfg.Self:
		q.MayHold = true
		return all(c.AddPartitions(ctx, q)), false
	default:
		x := &addRequest{Add: q, reports: reports}
		if err := c.adds.SendUnlessMoved(ctx, leader, x, func() bool { return c.moved(leader, state) }); err != nil {
			c.cfg.Logger.Debug("transaction coordinator did not respond", "transactional_id", q.TransactionalID, "broker", leader, "error", err)
			return all(errcode.NetworkException), errors.Is(err, batcher.ErrMoved)
		}
		return x.findings, false
	}
}

// sendAddPartitions sends one AddPartitionsToTxn request. The response is keyed by transactional ID, so each item must have a different ID.
func sendAddPartitions(ctx context.Context, conn batcher.Link, adds []*addRequest) error {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	for _, q := range adds {
		t := kmsg.NewAddPartitionsToTxnRequestTransaction()
		t.TransactionalID, t.ProducerID, t.ProducerEpoch, t.VerifyOnly = q.TransactionalID, int64(q.Producer.ID), q.Producer.Epoch, q.Version < 2
		for topic, partitions := range kafka.ByTopic(q.Partitions) {
			t.Topics = append(t.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: topic, Partitions: partitions})
		}
		core.SetStarts(&t.UnknownTags, q.Starts)
		if q.reports != nil {
			core.SetReports(&t.UnknownTags, q.reports)
		}
		req.Transactions = append(req.Transactions, t)
	}
	body, err := conn.Do(ctx, req)
	if err != nil {
		return err
	}
	res := body.(*kmsg.AddPartitionsToTxnResponse)
	type resultKey struct {
		id string
		kafka.TopicPartition
	}
	results := map[resultKey]errcode.Code{}
	outcomes := map[string]map[kafka.TopicPartition]core.Report{}
	for _, x := range res.Transactions {
		if outcomes[x.TransactionalID], err = core.ReadReports(&x.UnknownTags); err != nil {
			return err
		}
		for _, t := range x.Topics {
			for _, p := range t.Partitions {
				results[resultKey{x.TransactionalID, kafka.TopicPartition{Topic: t.Topic, Partition: kafka.PartitionID(p.Partition)}}] = errcode.Code(p.ErrorCode)
			}
		}
	}
	for _, q := range adds {
		q.findings = make([]core.InquiryResult, len(q.Partitions))
		for i, p := range q.Partitions {
			code, ok := results[resultKey{q.TransactionalID, p}]
			switch {
			case res.ErrorCode != 0:
				code = errcode.Code(res.ErrorCode)
			case !ok:
				code = errcode.CoordinatorNotAvailable
			}
			found, answered := outcomes[q.TransactionalID][p]
			q.findings[i] = core.InquiryResult{Code: code, Outcome: found.Outcome, Unknown: !answered}
		}
	}
	return nil
}
