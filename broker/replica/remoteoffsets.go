package replica

import (
	"cmp"
	"context"
	"time"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// OffsetLookup is a query for ListRemoteOffsets. Done receives its result, and may be called concurrently for different lookups.
type OffsetLookup struct {
	Partition *Partition
	Query     OffsetQuery
	Done      func(OffsetResult, error)
}

// NeedsRemote reports whether ListOffset may have to wait for the bucket.
func (p *Partition) NeedsRemote(q OffsetQuery) bool {
	l := p.Log()
	return (q.TimestampMs >= 0 || q.TimestampMs == MaxTimestamp) && l != nil && p.owner.tiered(l)
}

// ListRemoteOffsets performs several lookups at a time and waits for all of them. If timeout is not positive,
// remote.list.offsets.request.timeout.ms applies.
func (ps *Partitions) ListRemoteOffsets(ctx context.Context, timeout time.Duration, lookups []OffsetLookup) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(max(timeout, 0), ps.remoteTuning.Load().ListOffsetsTimeout, defaultListOffsetsTimeout))
	defer cancel()
	inParallel(lookups, func(l OffsetLookup) { l.Done(l.Partition.ListOffset(ctx, l.Query)) })
}

// defaultListOffsetsTimeout applies until TuneRemote is called.
const defaultListOffsetsTimeout = 30 * time.Second

// tieredOffset returns the result for LatestTiered and EarliestPendingUpload.
func (p *Partition) tieredOffset(which int64) OffsetResult {
	l := p.Log()
	if !p.owner.tiered(l) {
		return noOffsetResult
	}
	layout := l.Outline()
	end, loaded := p.owner.remote.CopiedEnd(p.remoteID(), layout)
	switch copied := loaded && end != kafka.NoOffset; {
	case copied && which == LatestTiered:
		return offsetIn(l, end-1)
	case copied:
		return offsetIn(l, end)
	case which == EarliestPendingUpload && layout.Start == layout.LocalStart():
		return offsetIn(l, layout.Start)
	default:
		return noOffsetResult
	}
}

// searchTiers looks up a record by timestamp, first in the offsets that are only remote and then in the local log. If local retention deletes segments
// in the meantime, it also searches their offsets remotely.
func (p *Partition) searchTiers(ctx context.Context, timestampMs int64) (OffsetResult, error) {
	if !p.owner.tiered(p.Log()) {
		return search(p.Log(), timestampMs)
	}
	if timestampMs == MaxTimestamp {
		return p.maxTimestampOfTiers(ctx)
	}
	for searched := kafka.Offset(0); ; {
		layout := p.Log().Outline()
		localStart := layout.LocalStart()
		if layout.Start = max(layout.Start, searched); layout.Start < localStart {
			if r, found, err := p.owner.remote.OffsetForTimestamp(ctx, p.remoteID(), layout, timestampMs); found || err != nil {
				return p.remoteResult(ctx, r, err)
			}
		}
		local, err := search(p.Log(), timestampMs)
		if err != nil || p.Log().LocalStart() == localStart {
			return local, err
		}
		searched = localStart
	}
}

// maxTimestampOfTiers looks up the first record with the largest timestamp. The local result comes first, because it usually rules out all remote segments.
func (p *Partition) maxTimestampOfTiers(ctx context.Context) (OffsetResult, error) {
	local, err := p.Log().OffsetOfMaxTimestamp()
	if err != nil {
		return noOffsetResult, err
	}
	// The outline follows the local search, so the remote search covers the segments that local retention has deleted in the meantime.
	r, err := p.owner.remote.MaxTimestamp(ctx, p.remoteID(), p.Log().Outline(), local)
	return p.remoteResult(ctx, r, err)
}

// remoteResult converts the outcome of a search in remote storage.
func (p *Partition) remoteResult(ctx context.Context, r storage.TimestampOffset, err error) (OffsetResult, error) {
	switch {
	case err != nil && ctx.Err() != nil:
		return noOffsetResult, errcode.New(errcode.RequestTimedOut, "the search of partition %s in remote storage timed out", p.name)
	case err != nil:
		return noOffsetResult, err
	}
	return OffsetResult{Offset: r.Offset, TimestampMs: r.TimestampMs, Epoch: r.Epoch}, nil
}
