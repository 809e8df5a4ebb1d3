package handler

import (
	"context"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// guardedWrite is a transactional write whose guard needs verification by the coordinator. code is the result.
type guardedWrite struct {
	kafka.TopicPartition
	code errcode.Code
}

// retryWrite is the code of a write whose partition has changed during the verification. Every client retries after the errors that it is translated
// to, whereas CONCURRENT_TRANSACTIONS makes some clients abort a transaction whose offsets they were committing.
const retryWrite = errcode.CoordinatorLoadInProgress

// joinTransaction verifies that writes belong to the transaction of add, whose partitions it fills in. If another transaction of the producer is still
// open in a partition, joinTransaction ends it, so that one marker does not end both. That needs a coordinator that stores outcomes.
func (h *Handlers) joinTransaction(ctx context.Context, add txncore.Add, writes []guardedWrite) {
	if add.Version < 2 {
		add.Starts = h.nextStarts(writes)
	}
	var starting, continuing []*guardedWrite
	for i := range writes {
		// An error is left to the append, which reports it with the current leader.
		if open, err := h.findTransaction(writes[i].TopicPartition, add.Producer.ID); err == nil && open.Open() && open.Epoch == add.Producer.Epoch {
			continuing = append(continuing, &writes[i])
		} else {
			starting = append(starting, &writes[i])
			add.Partitions = append(add.Partitions, writes[i].TopicPartition)
		}
	}
	h.settleOpen(ctx, add, continuing, true)
	if len(starting) == 0 {
		return
	}
	var verified []*guardedWrite
	for i, code := range h.cfg.Transactions.Join(ctx, add) {
		if starting[i].code = code; code == errcode.None {
			verified = append(verified, starting[i])
		}
	}
	// The previous transaction's marker is often in flight when the batch arrives. It has been written by now, unless the partition has lost it.
	h.settleOpen(ctx, add, verified, false)
}

// nextStarts returns the position at which each write would start a transaction.
func (h *Handlers) nextStarts(writes []guardedWrite) txncore.Starts {
	starts := txncore.Starts{}
	for _, w := range writes {
		if p, err := h.cfg.Replicas.Lookup(w.TopicPartition); err == nil {
			starts[w.TopicPartition] = txncore.Report{TopicPartition: w.TopicPartition, TopicID: p.TopicID(), Transaction: p.Log().Producers().NextStart()}
		}
	}
	return starts
}

// settleOpen asks the coordinator about the producer's open transactions, and ends those that are over. With sameEpoch, the writes are not verified
// yet and can only continue an open transaction. Otherwise they are verified, and only transactions of earlier epochs matter.
func (h *Handlers) settleOpen(ctx context.Context, add txncore.Add, writes []*guardedWrite, sameEpoch bool) {
	q := txncore.Inquiry{TransactionalID: add.TransactionalID, Producer: add.Producer}
	var asking []*guardedWrite
	for _, w := range writes {
		open, err := h.findTransaction(w.TopicPartition, add.Producer.ID)
		switch {
		case err == nil && open.Open() && (sameEpoch || open.Epoch < add.Producer.Epoch):
			asking = append(asking, w)
			q.Reports = append(q.Reports, open)
		case sameEpoch:
			w.code = retryWrite
		}
	}
	if len(asking) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, h.cfg.Broker.MarkerTimeout)
	defer cancel()
	for i, finding := range h.cfg.Transactions.Inquire(ctx, q) {
		open := q.Reports[i]
		open.Outcome = finding.Settle(open, add.Producer.Epoch)
		now, err := h.findTransaction(open.TopicPartition, add.Producer.ID)
		switch {
		case err != nil || now.Transaction != open.Transaction: // The finding is outdated.
			asking[i].code = retryWrite
		case finding.Unknown && finding.Code == errcode.None && !sameEpoch:
			h.adopt(add, open)
		case open.Outcome == txncore.Undecided:
			asking[i].code = finding.Code
		case !h.endUnmarked(ctx, add, open), sameEpoch: // A marker with the write's epoch has invalidated its guard, so the producer must retry.
			asking[i].code = retryWrite
		}
	}
}

// adopt lets a write continue a transaction whose coordinator stores no outcomes, as Apache Kafka's leaders do. An abort could discard committed
// records even though no log has lost any, because Apache Kafka skips the marker of a partition without a leader (KAFKA-20734).
func (h *Handlers) adopt(add txncore.Add, open txncore.Report) {
	p, err := h.cfg.Replicas.Lookup(open.TopicPartition)
	if err != nil { // The append reports the error.
		return
	}
	p.Log().Producers().Adopt(add.Producer.ID, open.Transaction)
	h.cfg.Log.Warn("a transaction has no marker, and will end with the next one", "transactional_id", add.TransactionalID,
		"partition", open.TopicPartition.String(), "producer_id", int64(add.Producer.ID), "producer_epoch", open.Epoch, "first_offset", int64(open.First))
}

// endUnmarked appends the marker of a transaction that the coordinator will not mark, and reports whether it did. It need not wait for the replicas of a
// data partition, because the batch that follows cannot be committed without the marker.
func (h *Handlers) endUnmarked(ctx context.Context, add txncore.Add, open txncore.Report) bool {
	p, err := h.cfg.Replicas.Lookup(open.TopicPartition)
	if err != nil {
		return false
	}
	end := batch.EndTxn{
		ProducerID: add.Producer.ID, ProducerEpoch: open.Epoch, Commit: open.Outcome == txncore.Committed,
		CoordinatorEpoch: p.Log().Producers().CoordinatorEpoch(add.Producer.ID),
	}
	if open.Topic == kafka.OffsetsTopic {
		err = h.cfg.Groups.EndTransaction(ctx, open.Partition, end, 0, &open.Transaction)
	} else {
		writer := markers{Handlers: h, ctx: ctx}
		if _, err = writer.append(open.TopicPartition, end, 0, &open.Transaction); err == nil {
			err = p.Flush()
		}
	}
	if err == nil {
		h.cfg.Log.Warn("ended a transaction that had no marker", "transactional_id", add.TransactionalID, "partition", open.TopicPartition.String(),
			"producer_id", int64(add.Producer.ID), "producer_epoch", open.Epoch, "first_offset", int64(open.First), "committed", end.Commit)
	}
	return err == nil
}

// findTransaction returns a producer's current transaction in a partition that this broker leads.
func (h *Handlers) findTransaction(tp kafka.TopicPartition, id kafka.ProducerID) (txncore.Report, error) {
	var t producer.Transaction
	p, err := h.cfg.Replicas.Lookup(tp)
	if err == nil {
		t, err = p.Transaction(id)
	}
	if err != nil {
		return txncore.Report{}, err
	}
	return txncore.Report{TopicPartition: tp, TopicID: p.TopicID(), Transaction: t}, nil
}
