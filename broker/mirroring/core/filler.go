package core

import (
	"errors"
	"math"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// A filler (batch.AppendFiller) stands for offsets that the source has used, but for which it has no batch. Several clients mishandle empty batches, so a
// leader writes one only where the log cannot do without it, and never next to another.

// ErrAdjacentFiller means that the log cannot reach the source's end offset for now.
var ErrAdjacentFiller = errors.New("the source has no batch for its last offsets, and this log already ends with an empty batch; " +
	"the partition catches up with the next record that is produced at the source")

// tailConfirmations is the number of exhaustive responses that must agree before the source's last offsets count as removed.
const tailConfirmations = 3

// missingTail is a range at the end of the source's log for which it has returned no batch, and how often it has done so.
type missingTail struct {
	from, end kafka.Offset
	responses int
}

// fillTail returns a filler for the source's last offsets, once it is clear that they have no batch. Unlike Apache Kafka, Redpanda lets compaction remove
// the last batch of a log. The filler spans the range, so that a record that the source serves there after all shows as a divergence.
func (p *Partition) fillTail(highWatermark kafka.Offset) []byte {
	if p.tail.from != p.end || p.tail.end != highWatermark {
		p.tail = missingTail{from: p.end, end: highWatermark}
	}
	if p.tail.responses++; p.tail.responses < tailConfirmations {
		return nil
	}
	p.end, p.lastEpoch = highWatermark, kafka.NoEpoch
	return batch.AppendFiller(nil, max(p.tail.from, p.end-math.MaxInt32), p.end, p.epoch)
}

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

// checkFiller returns an error if the records that were written for a response without batches would put a filler directly after an empty batch.
func checkFiller(l Log, records []byte) error {
	if len(records) == 0 || !batch.View(records).Filler() {
		return nil
	}
	last, err := batchBefore(l, l.LogEnd())
	if last == nil || last.Count() > 0 {
		return err
	}
	return ErrAdjacentFiller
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
