package storage

import (
	"context"
	"errors"
	"math"

	"kvorum/broker/storage/internal/compaction"
	"kvorum/internal/kafka"
)

// Reference returns another log's version of a batch, which has the same offsets but may have fewer records. It returns nil if that log has none of them.
// It is called for ascending offsets.
type Reference = compaction.Reference

// ErrNotStable means that the records to rewrite are not all committed and outside open transactions yet.
var ErrNotStable = errors.New("the records are not stable yet")

// CompactLike removes the values below end that the compaction of another log has removed. It needs none of the records that replaced them, so it repairs a
// copy that has missed tombstones. It removes no tombstone or marker. Apart from that, it is like Compact.
func (l *Log) CompactLike(ctx context.Context, reference Reference, end kafka.Offset, o CleanerOptions, throttle Throttle, nowMs int64) ([]string, error) {
	if l.LastStable() < end {
		return nil, ErrNotStable
	}
	if l.active().base < end {
		if err := l.Roll(nowMs); err != nil {
			return nil, err
		}
	}
	all := *l.segments.Load()
	end = all[min(floor(all, end-1)+1, len(all)-1)].base
	if l.LastStable() < end {
		return nil, ErrNotStable
	}
	c := &cleaning{l: l, nowMs: nowMs, r: DirtyRange{End: end}, o: o, throttle: throttle, end: end}
	err := c.begin()
	if err == nil { // At this time and with this uncertainty, the filter neither reaches nor sets a delete horizon.
		err = c.filterSegments(ctx, &compaction.Filter{Reference: reference, NowMs: math.MinInt64, ClockLagMs: math.MaxInt64})
	}
	return c.replaced, abortedIfGone(err)
}
