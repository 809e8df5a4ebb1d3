package storage

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"

	"kvorum/broker/storage/internal/compaction"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// A patch from a log in another state of compaction may have to be edited before it fits this log. Package repair decides on the edits.

// Earlier returns the patches that precede this one in its segment.
func (p *Patch) Earlier() []*Patch { return p.repair.Patches[:slices.Index(p.repair.Patches, p)] }

// Batches returns the batches that the patch has now. Each one is valid until the next.
func (p *Patch) Batches() iter.Seq2[batch.View, error] {
	start, end := p.start, p.start+p.Size
	return func(yield func(batch.View, error) bool) {
		var v batch.View
		for position := start; position < end; position += int64(len(v)) {
			var err error
			if v, err = p.repair.readSpooled(v, position, end); !yield(v, err) || err != nil {
				return
			}
		}
	}
}

// readSpooled reads the batch at a position of the spool into buf.
func (r *SegmentRepair) readSpooled(buf []byte, position, end int64) (batch.View, error) {
	var prefix [batch.LogOverhead]byte
	if err := readOrZero(r.spool, prefix[:], position); err != nil {
		return nil, err
	}
	size := int(min(batch.LogOverhead+int64(binary.BigEndian.Uint32(prefix[batch.LogOverhead-4:])), end-position))
	buf = slices.Grow(buf[:0], size)[:size]
	if err := readOrZero(r.spool, buf, position); err != nil {
		return nil, err
	}
	v, _, err := batch.Next(buf)
	if err == nil {
		err = v.CheckCRC()
	}
	if err != nil {
		return nil, fmt.Errorf("read %s at position %d: %w", r.spool.Name(), position, err)
	}
	return v, nil
}

// Rewind empties the patch and returns its batches, so that the caller can append an edited version of them.
func (p *Patch) Rewind() iter.Seq2[batch.View, error] {
	batches := p.Batches()
	p.Next, p.Size = p.From, 0
	p.dense = p.From
	return batches
}

// AppendWithout adds a batch without the records at the given offsets.
func (p *Patch) AppendWithout(v batch.View, removed func(kafka.Offset) bool) error {
	v, err := compaction.Remove(v, removed)
	if err != nil {
		return err
	}
	return p.Append(v)
}

// AppendMarker adds a marker that the source of the patch has purged. The marker gets a delete horizon, which tells the scrubber that its bytes may differ
// from the original on another replica.
func (p *Patch) AppendMarker(at kafka.Offset, m batch.EndTxn, nowMs int64) error {
	l := p.repair.l
	f := compaction.Filter{Transactions: compaction.NewTransactions(), NowMs: nowMs, DeleteRetentionMs: l.Config().DeleteRetentionMs}
	v, err := f.Append(nil, batch.AppendEndTxn(nil, at, l.epochs.At(at), nowMs, m))
	if err != nil {
		return err
	}
	return p.Append(v)
}
