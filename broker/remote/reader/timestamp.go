package reader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

var noRecord = storage.TimestampOffset{TimestampMs: -1, Offset: kafka.NoOffset, Epoch: kafka.NoEpoch}

// OffsetForTimestamp returns the first record below the local start offset whose timestamp is at least timestampMs. It returns false if there is none.
func (r *Reader) OffsetForTimestamp(ctx context.Context, p core.Partition, l core.Log, timestampMs int64) (storage.TimestampOffset, bool, error) {
	found := noRecord
	if r.allOlder(p, l, timestampMs) {
		return found, false, nil
	}
	err := r.blocking(ctx, p, l, func(t *task) (err error) {
		found, err = t.findTimestamp(l.Start, l.LocalStart(), timestampMs)
		return err
	})
	return found, found != noRecord, err
}

// MaxTimestamp returns the first record with the largest timestamp in both tiers, given that record of the local log. It downloads only the segments that,
// according to the catalog, can hold a larger timestamp or an earlier record with the same timestamp.
func (r *Reader) MaxTimestamp(ctx context.Context, p core.Partition, l core.Log, local storage.TimestampOffset) (storage.TimestampOffset, error) {
	best := local
	if r.allOlder(p, l, local.TimestampMs) {
		return best, nil
	}
	err := r.blocking(ctx, p, l, func(t *task) error {
		candidates, err := t.maxTimestampCandidates()
		for _, e := range candidates {
			if err != nil || !better(storage.TimestampOffset{TimestampMs: e.Segment.MaxTimestampMs, Offset: e.From}, best) {
				break
			}
			var found storage.TimestampOffset
			if found, err = t.maxTimestampIn(e); better(found, best) {
				best = found
			}
		}
		return err
	})
	if err != nil {
		return noRecord, err
	}
	return best, nil
}

// allOlder reports whether the catalog proves that every record below the local start offset has a timestamp below timestampMs. It does not wait for a
// search slot, because searches that wait for an unreachable bucket can occupy all of them.
func (r *Reader) allOlder(p core.Partition, l core.Log, timestampMs int64) bool {
	t := task{Reader: r, partition: p, log: l, search: true}
	end, err := t.skipExtents(l.Start, l.LocalStart(), func(e core.Extent) bool { return e.Segment.MaxTimestampMs < timestampMs })
	return err == nil && end >= l.LocalStart()
}

// better reports whether a has a larger timestamp than b, or has the same timestamp and comes first.
func better(a, b storage.TimestampOffset) bool {
	return a.TimestampMs > b.TimestampMs || a.TimestampMs == b.TimestampMs && a.TimestampMs >= 0 && a.Offset < b.Offset
}

// maxTimestampCandidates returns the extents that can hold the largest timestamp, most promising first. The catalog has the exact value for a whole
// segment, and only an upper bound for a part of one.
func (t *task) maxTimestampCandidates() ([]core.Extent, error) {
	var candidates []core.Extent
	whole := core.Extent{Segment: core.Segment{MaxTimestampMs: -1}}
	_, err := t.skipExtents(t.log.Start, t.log.LocalStart(), func(e core.Extent) bool {
		switch {
		case e.Segment.Size == 0: // Apache Kafka lists a segment that compaction has emptied with its modification time.
		case e.Segment.MaxTimestampMs <= whole.Segment.MaxTimestampMs:
		case e.From == e.Segment.Start && e.End == e.Segment.Last+1:
			whole = e
		default:
			candidates = append(candidates, e)
		}
		return true
	})
	candidates = append(candidates, whole)
	slices.SortFunc(candidates, func(a, b core.Extent) int {
		return cmp.Or(cmp.Compare(b.Segment.MaxTimestampMs, a.Segment.MaxTimestampMs), cmp.Compare(a.From, b.From))
	})
	return candidates, err
}

// maxTimestampIn returns the first record with the largest timestamp in an extent.
func (t *task) maxTimestampIn(in core.Extent) (storage.TimestampOffset, error) {
	best, err := t.findTimestamp(in.From, in.End, in.Segment.MaxTimestampMs)
	if err != nil || best != noRecord {
		return best, err
	}
	// The segment has its largest timestamp outside the extent, so only the records can tell.
	for offset := in.From; offset < in.End && err == nil; {
		offset, err = t.withExtent(offset, func(e core.Extent) error {
			return t.scan(e, e.From, in.End, func(v batch.View) (bool, error) {
				if v.MaxTimestamp() <= best.TimestampMs {
					return true, nil
				}
				return true, eachRecord(v, e.From, func(record storage.TimestampOffset) bool {
					if record.TimestampMs > best.TimestampMs {
						best = record
					}
					return true
				})
			})
		})
	}
	return best, err
}

// findTimestamp returns the first record in the range [offset, end) whose timestamp is at least targetMs, or noRecord.
func (t *task) findTimestamp(offset, end kafka.Offset, targetMs int64) (found storage.TimestampOffset, err error) {
	for found = noRecord; found == noRecord; {
		offset, err = t.skipExtents(offset, end, func(e core.Extent) bool { return e.Segment.MaxTimestampMs < targetMs })
		if err != nil || offset >= end {
			return noRecord, err
		}
		offset, err = t.withExtent(offset, func(e core.Extent) (err error) {
			found, err = t.findTimestampIn(e, end, targetMs)
			return err
		})
		if err != nil {
			return noRecord, err
		}
	}
	return found, nil
}

// findTimestampIn searches the part of an extent that is below offset end.
func (t *task) findTimestampIn(e core.Extent, end kafka.Offset, targetMs int64) (storage.TimestampOffset, error) {
	s, err := t.open(e.Segment)
	if err != nil {
		return noRecord, err
	}
	index, err := getIndex[[]byte](t, s, object.TimeIndex, object.OffsetIndex)
	if err != nil && !object.Unusable(err) {
		return noRecord, err
	}
	// According to the index, no record up to this offset reaches the target. The offset's own batch is read to confirm that.
	start, err := storage.SearchTimeIndex(index, s.Start, targetMs)
	if err != nil || start < e.From || start > s.Last {
		start = e.From
	}
	start = min(start, e.End-1, end-1)
	for {
		found, suspect := noRecord, false
		err := t.scan(e, start, end, func(v batch.View) (bool, error) {
			if v.MaxTimestamp() < targetMs {
				return true, nil
			}
			if suspect = start > e.From && v.BaseOffset() <= start; suspect {
				return false, nil
			}
			err := eachRecord(v, e.From, func(record storage.TimestampOffset) bool {
				if record.TimestampMs >= targetMs {
					found = record
				}
				return found == noRecord
			})
			return found == noRecord, err
		})
		// A whole segment must contain the largest timestamp that the catalog lists for it.
		suspect = suspect || found == noRecord && start > e.From && e.From == s.Start && min(e.End, end) > s.Last && s.MaxTimestampMs >= targetMs
		if err != nil || !suspect {
			return found, err
		}
		start = e.From
	}
}

// scan passes the batches of an extent in the range [from, end) to visit, until visit returns false or fails.
func (t *task) scan(e core.Extent, from, end kafka.Offset, visit func(batch.View) (bool, error)) error {
	s, err := t.open(e.Segment)
	if err != nil {
		return err
	}
	c, _, err := t.seek(s, from)
	if err != nil {
		return err
	}
	for more := true; more && c.offset < end; {
		v, err := c.nextIn(e, from)
		if errors.Is(err, io.EOF) || err == nil && v.BaseOffset() >= end {
			return nil
		} else if err != nil {
			return err
		}
		if more, err = visit(v); err != nil {
			return corrupt(s.manifest.location.Key(object.LogObject), fmt.Errorf("batch at offset %d: %w", v.BaseOffset(), err))
		}
	}
	return nil
}

// eachRecord passes the records of a batch from an offset on to visit, until visit returns false. If all records have the batch's timestamp, it passes
// only the first one.
func eachRecord(v batch.View, from kafka.Offset, visit func(storage.TimestampOffset) bool) error {
	if v.LogAppendTime() {
		visit(storage.TimestampOffset{TimestampMs: v.MaxTimestamp(), Offset: max(v.BaseOffset(), from), Epoch: v.Epoch()})
		return nil
	}
	return v.Outlines(func(r batch.Outline) bool {
		offset := v.BaseOffset() + kafka.Offset(r.OffsetDelta)
		return offset < from || visit(storage.TimestampOffset{TimestampMs: v.BaseTimestamp() + r.TimestampDelta, Offset: offset, Epoch: v.Epoch()})
	})
}
