package controller

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/losses"
	"kvorum/metadatalog/record"
	"kvorum/protocol/loss"
)

// A leader whose log lacks committed records at its end would give their offsets to other records, and the consumers of an incomplete log would skip
// records. This file decides whether an election does that, and records it
// (docs/internals/design/0034-manifests-losses-and-histories.md#recorded-losses).

// shortfall is what the reports show about the log that an election would choose.
type shortfall struct {
	// compared is true if that log has reported. from is then its end offset, and to is the highest offset that is known to have been committed.
	compared bool
	from, to kafka.Offset
	// gap is set if that log is incomplete.
	gap *loss.Gap
	// lostTail is true if records after from are missing or, for all that the in-sync replicas know, may be.
	lostTail bool
	// outdated is true if the only in-sync replica has just registered as a copy. Its reports cannot show that, so the entry remembers it.
	outdated bool
	// onlyUnflushed is true if the topic has opted out of flushing, and the log has every record that was flushed.
	onlyUnflushed bool
	// givesUp is true if a replica that may have more committed records has not reported.
	givesUp bool
}

// shortfall compares the log of a new leader with the evidence of the replicas that have lost records.
//
// That evidence comes from checkpoints, so it understates the loss. Only a replica that was in sync and has lost nothing shows that no committed record is
// missing. An incomplete log is no such replica, because it cannot prove its end.
// Without the ELR feature, the metadata does not tell which replicas were in sync, and every established replica counts.
func (r logReports) shortfall(img *image.Image, part *image.Partition, leader kafka.BrokerID) shortfall {
	s := shortfall{compared: slices.Contains(r.reported, leader), from: kafka.NoOffset, to: kafka.NoOffset}
	s.givesUp = slices.ContainsFunc(part.Replicas, func(id kafka.BrokerID) bool { return !slices.Contains(r.reported, id) && !declaredLost(img, part, id) })
	if !s.compared {
		return s
	}
	s.givesUp = s.givesUp && !r.containsEligible(part, leader)
	s.from, s.gap = r.logs[leader].Last.Offset, r.logs[leader].Gap
	inSync := knownInSync(part)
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
		if e.Gap != nil {
			anyLost = true
			s.to = max(s.to, e.Gap.Committed)
		} else if slices.Contains(inSync, id) {
			complete = complete || e.Lost == nil
			flushedIntact = flushedIntact || e.Unflushed && (e.Lost == nil || e.Lost.HasFlushed(e.Last.Offset))
		}
	}
	if s.gap != nil { // The loss of an incomplete log has no end, so it covers a tail that only may be missing.
		s.from = s.gap.End
		s.lostTail = s.from < s.to
		return s
	}
	s.lostTail = anyLost && (!complete || s.from < s.to)
	s.onlyUnflushed = flushedIntact && s.from >= flushed
	return s
}

// knownInSync returns the replicas that had every committed record before their brokers restarted.
func knownInSync(part *image.Partition) []kafka.BrokerID {
	return slices.Concat(part.ISR, part.ELR, part.LastKnownELR)
}

// containsEligible reports whether a leader's log contains the whole log of an intact member of the ELR, and therefore every committed record. A witness
// wins such a comparison if it has uncommitted records, as a former leader often does. A high watermark beyond the member's log proves that the member is not
// intact.
func (r logReports) containsEligible(part *image.Partition, leader kafka.BrokerID) bool {
	var committed kafka.Offset
	for _, id := range r.reported {
		committed = max(committed, r.logs[id].HighWatermark)
	}
	return slices.ContainsFunc(r.reported, func(id kafka.BrokerID) bool {
		e := r.logs[id]
		return slices.Contains(part.ELR, id) && e.Lost == nil && e.Gap == nil && e.Last.Offset >= committed && r.logs[leader].contains(e.prefix(e.Last.Offset))
	})
}

// loss returns a loss of the partition's records.
func (r partitionRef) loss(cause loss.Cause, from, to kafka.Offset, nowMs int64) loss.Loss {
	return loss.OfRecords(cause, r.topic.ID, kafka.TopicPartition{Topic: r.topic.Name, Partition: r.id}, from, to, nowMs)
}

// lossOf returns the loss with one of the withheldCauses that a shortfall has, and whether there is one.
func (p *partitionPass) lossOf(ref partitionRef, s shortfall, cause loss.Cause) (loss.Loss, bool) {
	if cause == loss.UnacceptedGap && s.gap != nil {
		return ref.loss(cause, s.gap.From, kafka.NoOffset, p.wallMs), true
	}
	l := ref.loss(cause, s.from, s.to, p.wallMs)
	if !s.compared {
		l.From = kafka.NoOffset
	}
	l.OutdatedCopy = cause == loss.UnacceptedTail && (s.outdated || p.awaitsOriginal(ref))
	return l, cause == loss.UnacceptedTail && s.lostTail || l.OutdatedCopy
}

// awaitsOriginal reports whether a partition is offline because its only in-sync replica was replaced with a copy.
func (p *partitionPass) awaitsOriginal(ref partitionRef) bool {
	entry, _ := losses.Get(p.img, ref.loss(loss.UnacceptedTail, 0, 0, 0).Key)
	return entry.OutdatedCopy && !entry.Overtaken
}

// withheldCauses are the causes of the entries that keep a partition offline. A partition can have both.
var withheldCauses = []loss.Cause{loss.UnacceptedGap, loss.UnacceptedTail}

// withheld reports whether an entry keeps a partition offline.
func (p *partitionPass) withheld(ref partitionRef) bool {
	return slices.ContainsFunc(withheldCauses, func(cause loss.Cause) bool {
		entry, found := losses.Get(p.img, ref.loss(cause, 0, 0, 0).Key)
		return found && !entry.Overtaken
	})
}

// mayContinue reports whether an automatic election may cause the shortfall of a change. An acceptance covers no loss that starts before the reviewed one.
func (p *partitionPass) mayContinue(ref partitionRef, c *partitionChange) bool {
	if c.shortfall.onlyUnflushed && !p.awaitsOriginal(ref) || c.strategy == recoveryAggressive || p.topic.unclean {
		return true
	}
	return !slices.ContainsFunc(withheldCauses, func(cause loss.Cause) bool {
		l, lost := p.lossOf(ref, c.shortfall, cause)
		entry, _ := losses.Get(p.img, l.Key)
		return lost && (!entry.Accepted || entry.Overtaken || l.From < entry.From)
	})
}

// withhold records why a partition stays offline. It writes nothing if a repeated comparison has the same result.
func (p *partitionPass) withhold(ref partitionRef, part *image.Partition, s shortfall) {
	for _, cause := range withheldCauses {
		l, lost := p.lossOf(ref, s, cause)
		l.LeaderEpoch = part.LeaderEpoch
		old, found := losses.Get(p.img, l.Key)
		if old.Overtaken {
			p.addLossRecords(losses.Record(p.img, old.As(cause.AfterElection()))...)
		}
		switch {
		case lost && (!found || s.outdated || old.From != l.From || old.To != l.To || old.LeaderEpoch != l.LeaderEpoch):
			p.addLossRecords(losses.Table.Put(l.Key, l))
		case !lost && found:
			p.addLossRecords(losses.Table.Delete(l.Key))
		}
	}
}

// recordElection records what the election of a leader loses. The records precede the election, so that no prefix of the metadata log has only the election.
func (p *partitionPass) recordElection(ref partitionRef, c *partitionChange) {
	s := c.shortfall
	tailRecorded := s.lostTail
	for _, cause := range withheldCauses {
		l, lost := p.lossOf(ref, s, cause)
		l.LeaderEpoch = c.old.LeaderEpoch
		old, found := losses.Get(p.img, l.Key)
		// Without a report of the leader, the last comparison is the best evidence.
		unrefuted := found && !old.Overtaken && c.lossy && !s.compared
		switch {
		case lost && old.Overtaken:
			l = l.Merge(old)
		case unrefuted || old.Overtaken:
			l, lost = old, true
		}
		if lost {
			p.addLossRecords(losses.Record(p.img, l.As(cause.AfterElection()))...)
		}
		if found {
			p.addLossRecords(losses.Table.Delete(l.Key))
		}
		tailRecorded = tailRecorded || unrefuted && cause == loss.UnacceptedTail
	}
	if c.choseUnclean && s.givesUp && !tailRecorded {
		l := ref.loss(loss.UncleanElection, s.from, kafka.NoOffset, p.wallMs)
		l.LeaderEpoch = c.old.LeaderEpoch
		p.addLossRecords(losses.Record(p.img, l)...)
	}
}

func (p *partitionPass) addLossRecords(records ...record.Message) {
	p.records = append(p.records, records...)
	p.lossRecords += len(records)
}
