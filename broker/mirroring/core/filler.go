package core

import (
	"math"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// A filler (batch.AppendFiller) stands for offsets that the source has used, but for which it has no batch. Several clients mishandle empty batches, so a
// leader writes one only where the log cannot do without it.

// tailConfirmations is the number of exhaustive responses that must follow the lookup before the source's last offsets count as removed.
const tailConfirmations = 2

// missingTail is a range at the end of the source's log for which it has returned no batch, and how often it has done so.
type missingTail struct {
	from, end kafka.Offset
	responses int
	// newerMs is the timestamp to look up at the source. noneNewer is true once the source has found no record with that timestamp or a later one.
	newerMs   int64
	noneNewer bool
}

// fillTail returns a filler for the source's last offsets, once it is clear that they have no batch. Unlike Apache Kafka, Redpanda lets compaction remove
// the last batch of a log. The filler spans the range, so that a record that the source serves there after all shows as a divergence.
func (p *Partition) fillTail(l Log, highWatermark kafka.Offset) (Append, error) {
	if p.tail.from != p.end || p.tail.end != highWatermark {
		p.tail = missingTail{from: p.end, end: highWatermark}
	}
	if !p.tail.noneNewer {
		lastMs, err := LastTimestamp(l)
		p.step, p.tail.newerMs = findingNewer, max(0, lastMs+1)
		return Append{}, err
	}
	if p.tail.responses++; p.tail.responses < tailConfirmations {
		return Append{}, nil
	}
	p.end, p.lastEpoch = highWatermark, kafka.NoEpoch
	return Append{Records: batch.AppendFiller(nil, max(p.tail.from, p.end-math.MaxInt32), p.end, p.epoch)}, nil
}

// HandleNewer handles the response to a FindNewer request. A read from remote storage that times out looks like an empty log, but a lookup that times out
// returns an error.
func (p *Partition) HandleNewer(l Log, found kafka.Offset, timestampMs int64) {
	switch {
	case p.Next(l).Kind != FindNewer:
	case 0 <= found && found < p.end && p.tail.newerMs <= timestampMs && timestampMs < math.MaxInt64: // The mirrored timestamps are out of order.
		p.tail.newerMs = timestampMs + 1
	default:
		p.step, p.tail.noneNewer = following, found < p.end || found >= p.tail.end
	}
}

// AwaitsRecord reports whether the log stays behind until the source gets another record, because a filler would follow an empty batch.
func (p *Partition) AwaitsRecord() bool { return p.awaitsRecord }

// fillGap returns the batches that take the log to the end of a gap. The gap may have held the markers of the open transactions, which would then never
// end, so they are aborted. If the gap has too few offsets for that, the oldest are aborted. A filler takes the last offset if no batch follows, because the
// log must end where the source's log ends. It also marks a leading gap for LeadingGapEnd.
func (p *Partition) fillGap(open []producer.Entry, end kafka.Offset, followed bool) []byte {
	open = open[:min(kafka.Offset(len(open)), end-p.end)]
	var records []byte
	for _, e := range open {
		records = appendAbort(records, p.end, p.epoch, e.TimestampMs, e)
		p.end++
	}
	if p.end < end && (!followed || p.end == 0) {
		records = batch.AppendFiller(records, end-1, end, p.epoch)
	}
	p.end = end
	return records
}

// anchorEpoch makes the first batches after a truncation begin at the log end offset. A follower counts a gap to the previous leader epoch. As the next
// leader, it would let a replica that has missed the truncation retain the diverged records in that gap.
func (p *Partition) anchorEpoch(end kafka.Offset, records []byte) []byte {
	first, rest, err := batch.Next(records)
	switch {
	case end > p.truncatedAt || err != nil || first.BaseOffset() == end:
		return records
	case first.Count() == 0 && first.EndOffset()-end <= math.MaxInt32:
		return append(batch.AppendFiller(nil, end, first.EndOffset(), p.epoch), rest...)
	}
	return append(batch.AppendFiller(nil, end, end+1, p.epoch), records...)
}

// adjoinsEmpty reports whether the records would put a filler directly after an empty batch.
func adjoinsEmpty(l Log, records []byte) (bool, error) {
	if !batch.View(records).Filler() {
		return false, nil
	}
	last, err := batchBefore(l, l.LogEnd())
	return last != nil && last.Count() == 0, err
}

// LeadingGapEnd returns the end of the accepted gap with which the log begins, or 0. A leader uses it if its predecessor has not adopted Append.LogStart.
func LeadingGapEnd(l Log) (kafka.Offset, error) {
	if l.LocalStart() > 0 {
		return 0, nil
	}
	first, err := l.Batch(0)
	if err != nil || first == nil || !first.Filler() {
		return 0, err
	}
	return first.EndOffset(), nil
}
