package replica

import (
	"kvorum/broker/ledger"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	recorded "kvorum/metadatalog/losses"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/loss"
)

// Ledger returns the losses that this broker knows and the metadata log lacks.
func (ps *Partitions) Ledger() *ledger.Ledger { return ps.ledger }

// NoteLoss retains the evidence that a replica has lost records at its end, before the caller removes that evidence from the log's files. The broker must
// already have recorded its new incarnation. The caller must not hold a partition's mu.
func (ps *Partitions) NoteLoss(tp kafka.TopicPartition, found storage.Loss) {
	if found.Tail == nil {
		return
	}
	ps.ledger.NoteTail(statetable.Partition{Topic: found.Topic, Partition: tp.Partition}, *found.Tail)
	// Two kinds of losses affect thousands of partitions together, and share their writes. The metadata shows a lost log directory until sendDirectories
	// has saved the ledger, and a topic that has opted out of flushing does not promise to detect what a power loss takes.
	if *found.Tail != loss.UnknownTail && ps.TopicConfig(tp.Topic).FlushMessages == 1 {
		ps.ledger.Save()
	}
}

// RecordLoss durably records the loss of a partition's offsets from from up to to. It does nothing if topic is nil, because the topic has been deleted.
func (ps *Partitions) RecordLoss(cause loss.Cause, topic *image.Topic, id kafka.PartitionID, from, to kafka.Offset) {
	if topic != nil {
		ps.ledger.Add(loss.OfRecords(cause, topic.ID, kafka.TopicPartition{Topic: topic.Name, Partition: id}, from, to, ps.clock.Now().UnixMilli()))
	}
}

// LostTail returns the evidence for a log report, and whether the topic has opted out of flushing. See ledger.Ledger.ReportTail.
func (p *Partition) LostTail(recorded bool) (_ *loss.Tail, unflushed bool) {
	if _, incomplete := p.Log().Gap(); !incomplete {
		p.owner.ledger.RefuteTail(p.ledgerKey(), p.Log().OpenedManifest(), p.Log().LogEnd())
	}
	return p.owner.ledger.ReportTail(p.ledgerKey(), recorded), p.Log().Config().FlushMessages != 1
}

// observeTail shows a state of the partition to the ledger.
func (p *Partition) observeTail(state *image.Partition) {
	_, incomplete := p.Log().Gap()
	p.owner.ledger.Observe(p.owner.self, state, p.lossFrom(loss.LostTail, p.Log().LogEnd()), p.Log().OpenedManifest(), incomplete)
}

// acceptGap makes an incomplete log the partition's history. That removes the evidence, so the broker first keeps the loss, unless a controller has it.
func (p *Partition) acceptGap(from kafka.Offset, epoch kafka.LeaderEpoch) error {
	found := p.lossFrom(loss.IncompleteLog, from)
	found.LeaderEpoch = epoch - 1
	if !recorded.Covers(p.owner.image.Load(), found) {
		p.owner.ledger.Add(found)
	}
	return p.Log().AcceptGap()
}

func (p *Partition) lossFrom(cause loss.Cause, from kafka.Offset) loss.Loss {
	return loss.OfRecords(cause, p.topicID, p.name, from, kafka.NoOffset, p.owner.clock.Now().UnixMilli())
}

func (p *Partition) ledgerKey() statetable.Partition {
	return statetable.Partition{Topic: p.topicID, Partition: p.name.Partition}
}

// pruneLedger forgets the evidence of the replicas that a confirmed image does not assign to this broker.
func (ps *Partitions) pruneLedger() {
	if im := ps.image.Load(); im.At().Offset != kafka.NoOffset && !ps.unconfirmed.Load() {
		ps.ledger.RemoveTails(func(p statetable.Partition) bool {
			return !hosts(im.Partition(p.Topic, p.Partition), ps.self)
		})
	}
}
