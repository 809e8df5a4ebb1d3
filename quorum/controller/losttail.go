package controller

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/losses"
	"kvorum/metadatalog/record"
	"kvorum/protocol/loss"
)

// A leader whose log lacks committed records at its end would give their offsets to other records. This file decides whether an election does that, and
// records it (docs/internals/design/0034-manifests-losses-and-histories.md#recorded-losses).

// shortfall is what the reports show about the log that an election would choose.
type shortfall struct {
	// compared is true if that log has reported. from is then its end offset, and to is the highest offset that is known to have been committed.
	compared bool
	from, to kafka.Offset
	// lostTail is true if records after from are missing or, for all that the in-sync replicas know, may be.
	lostTail bool
	// onlyUnflushed is true if the topic has opted out of flushing, and the log has every record that was flushed.
	onlyUnflushed bool
	// givesUp is true if a replica that may have more records has not reported.
	givesUp bool
}

// shortfall compares the log of a new leader with the evidence of the replicas that have lost records.
//
// That evidence comes from checkpoints, so it understates the loss. Only a replica that was in sync and has lost nothing shows that no committed record is
// missing. Without the ELR feature, the metadata does not tell which replicas were in sync, and every established replica counts.
func (r logReports) shortfall(img *image.Image, part *image.Partition, leader kafka.BrokerID) shortfall {
	s := shortfall{compared: slices.Contains(r.reported, leader), from: kafka.NoOffset, to: kafka.NoOffset}
	s.givesUp = slices.ContainsFunc(part.Replicas, func(id kafka.BrokerID) bool { return !slices.Contains(r.reported, id) && !declaredLost(img, part, id) })
	if !s.compared {
		return s
	}
	s.from = r.logs[leader].Last.Offset
	inSync := slices.Concat(part.ISR, part.ELR, part.LastKnownELR)
	if len(inSync) == 0 {
		inSync = without(part.Replicas, part.Adding)
	}
	var anyLost, complete, flushedIntact bool
	var flushed kafka.Offset
	for _, id := range r.reported {
		e := r.logs[id]
		if e.Lost != nil {
			anyLost = true
			s.to = max(s.to, e.Lost.Committed)
			flushed = max(flushed, min(e.Lost.Flushed, e.Lost.Committed))
		}
		if slices.Contains(inSync, id) {
			complete = complete || e.Lost == nil
			flushedIntact = flushedIntact || e.Unflushed && (e.Lost == nil || e.Lost.HasFlushed(e.Last.Offset))
		}
	}
	s.lostTail = anyLost && (!complete || s.from < s.to)
	s.onlyUnflushed = flushedIntact && s.from >= flushed
	return s
}

// loss returns a loss of the partition's records.
func (r partitionRef) loss(cause loss.Cause, from, to kafka.Offset, nowMs int64) loss.Loss {
	return loss.OfRecords(cause, r.topic.ID, kafka.TopicPartition{Topic: r.topic.Name, Partition: r.id}, from, to, nowMs)
}

// unaccepted returns the entry that keeps a partition offline, and whether there is one.
func (p *partitionPass) unaccepted(ref partitionRef) (loss.Loss, bool) {
	return losses.Get(p.img, ref.loss(loss.UnacceptedTail, 0, 0, 0).Key)
}

// mayContinue reports whether an automatic election may cause the shortfall of a change. An acceptance covers no log that is shorter than the reviewed one.
func (p *partitionPass) mayContinue(ref partitionRef, c *partitionChange) bool {
	s := c.shortfall
	if !s.lostTail || s.onlyUnflushed || c.strategy == recoveryAggressive || p.topic.unclean {
		return true
	}
	withheld, _ := p.unaccepted(ref)
	return withheld.Accepted && s.from >= withheld.From
}

// withhold records why a partition stays offline. It writes nothing if a repeated comparison has the same result.
func (p *partitionPass) withhold(ref partitionRef, s shortfall) {
	l := ref.loss(loss.UnacceptedTail, s.from, s.to, p.wallMs)
	if old, found := p.unaccepted(ref); !found || old.From != l.From || old.To != l.To {
		p.addLossRecords(losses.Table.Put(l.Key, l))
	}
}

// recordElection records what the election of a leader loses. The records precede the election, so that no prefix of the metadata log has only the election.
func (p *partitionPass) recordElection(ref partitionRef, c *partitionChange) {
	s := c.shortfall
	withheld, wasWithheld := p.unaccepted(ref)
	switch {
	case s.lostTail:
		p.addLossRecords(losses.Record(p.img, ref.loss(loss.LostTail, s.from, s.to, p.wallMs))...)
	case wasWithheld && c.lossy && !s.compared:
		p.addLossRecords(losses.Record(p.img, ref.loss(loss.LostTail, withheld.From, withheld.To, p.wallMs))...)
	case c.choseUnclean && s.givesUp:
		p.addLossRecords(losses.Record(p.img, ref.loss(loss.UncleanElection, s.from, kafka.NoOffset, p.wallMs))...)
	}
	if wasWithheld {
		p.addLossRecords(losses.Table.Delete(withheld.Key))
	}
}

func (p *partitionPass) addLossRecords(records ...record.Message) {
	p.records = append(p.records, records...)
	p.lossRecords += len(records)
}
