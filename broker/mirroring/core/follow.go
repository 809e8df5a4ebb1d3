package core

import (
	"errors"
	"fmt"
	"math"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
	"kvorum/protocol/mirror"
)

// nextBatch returns the first batch of fetched records. It returns nil at the end of the complete batches.
func nextBatch(records []byte) (v batch.View, rest []byte, err error) {
	if len(records) == 0 {
		return nil, nil, nil
	}
	v, rest, err = batch.Next(records)
	switch {
	case errors.Is(err, batch.ErrShort):
		return nil, nil, nil
	case errors.Is(err, batch.ErrMagic):
		return nil, nil, fmt.Errorf("%w; only message format v2 can be mirrored", err)
	case err != nil:
		return nil, nil, err
	case v.Size() > mirror.MaxBatchBytes:
		return nil, nil, fmt.Errorf("the batch at offset %d has %d bytes, and the limit is %d", v.BaseOffset(), v.Size(), mirror.MaxBatchBytes)
	}
	return v, rest, v.CheckCRC()
}

// follow returns the batches of a response that continue the log, and gives them the local leader epoch. It stops the partition at an invalid batch, but
// still returns the batches before it.
func (p *Partition) follow(r Response) []byte {
	records, accepted := r.Records, 0
	for {
		v, rest, err := nextBatch(records[accepted:])
		switch {
		case err != nil:
			p.RejectBatch(err)
		case v == nil:
		case accepted == 0 && v.EndOffset() <= p.end:
			records = rest
			continue
		case accepted == 0 && v.BaseOffset() < p.end: // The log ends at the end of a batch, so that batch is from another history.
			p.diverge(v.BaseOffset(), false)
		case v.BaseOffset() < p.end:
			p.RejectBatch(fmt.Errorf("offsets %d to %d overlap the previous batch, which ends at %d", v.BaseOffset(), v.LastOffset(), p.end))
		case v.BaseOffset() > p.end && v.EndOffset() > r.HighWatermark: // The checksum does not cover the base offset.
			p.RejectBatch(fmt.Errorf("base offset %d is beyond the source's high watermark %d", v.BaseOffset(), r.HighWatermark))
		default:
			p.end, p.lastEpoch = v.EndOffset(), max(v.Epoch(), kafka.NoEpoch)
			if !planted.Is(planted.KeepSourceEpochs) {
				batch.Restamp(v, v.BaseOffset(), p.epoch)
			}
			accepted += v.Size()
			continue
		}
		return records[:accepted]
	}
}

// skip handles a response from the source's log start offset, which is beyond the log end offset. The log continues there only if the metadata
// accepts the gap.
func (p *Partition) skip(l Log, r Response) Append {
	first, _, err := nextBatch(r.Records)
	resumeAt := p.sourceStart
	switch {
	case err != nil:
		p.RejectBatch(err)
		return Append{}
	case first != nil: // The log start offset can be inside a batch, and the whole batch is then still available.
		resumeAt = min(resumeAt, first.BaseOffset())
	case r.HighWatermark > p.sourceStart && !r.Exhaustive:
		return Append{} // Other partitions have filled the response.
	}
	if resumeAt > p.end && p.acceptGapAt != p.end && !planted.Is(planted.SkipSourceGap) {
		p.step = stopped
		p.stop = Stop{State: mirror.StateGap, Reason: fmt.Sprintf("the source deleted offsets %d to %d before they were mirrored", p.end, resumeAt-1)}
		return Append{}
	}
	var a Append
	if p.step = following; p.end == 0 {
		a.LogStart = p.sourceStart
	}
	if resumeAt > p.end {
		a.Records = p.fillGap(l.OpenTransactions(), resumeAt, first != nil)
	}
	a.Records = append(a.Records, p.follow(r)...)
	return a
}

// SegmentPrefix returns the first batches whose offsets fit in one segment, whose indexes have 32-bit offsets. The batches must be valid.
func SegmentPrefix(records []byte) []byte {
	var base kafka.Offset
	n := 0
	for v := range batch.All(records) {
		if n == 0 {
			base = v.BaseOffset()
		}
		if v.LastOffset()-base > math.MaxInt32 {
			break
		}
		n += v.Size()
	}
	return records[:n]
}
