package storage

import (
	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
)

// RemoteSegment is a segment that holds records below a log's local start offset.
type RemoteSegment struct {
	End                   kafka.Offset
	Bytes, MaxTimestampMs int64
}

// Amount is a number of offsets and their size.
type Amount struct{ Records, Bytes int64 }

// CleanupPreview is what a log's config would do to its committed records if the log were not held.
type CleanupPreview struct {
	// Total is the whole log, and Expired is its prefix that is beyond the retention limits. Expired can end inside a local segment. Retention deletes that
	// part later, together with the rest of the segment.
	Total, Expired Amount
	// Compactable is the rest of a compacted log.
	Compactable Amount
}

// PreviewCleanup measures what retention and compaction would remove, regardless of LogConfig.Held. It changes nothing. remote lists the segments between the
// log start offset and the local start offset, in order.
func (l *Log) PreviewCleanup(remote []RemoteSegment, nowMs int64) (CleanupPreview, error) {
	c, start, hw := l.Config(), l.LogStart(), l.HighWatermark()
	c.Held = false
	policy, firstRecent := c.Retention(), start
	if policy.Ms >= 0 {
		found, err := l.OffsetForTimestamp(nowMs - policy.Ms)
		if err != nil {
			return CleanupPreview{}, err
		}
		firstRecent = found.Offset
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	all := *l.segments.Load()
	visible, err := l.sizeFrom(start)
	if err != nil {
		return CleanupPreview{}, err
	}
	uncommitted, err := l.sizeFrom(hw)
	if err != nil {
		return CleanupPreview{}, err
	}
	p := CleanupPreview{Total: Amount{max(int64(hw-start), 0), max(visible-uncommitted, 0)}}
	left := sizeOf(all)
	for _, s := range remote {
		p.Total.Bytes, left = p.Total.Bytes+s.Bytes, left+s.Bytes
	}
	end := start
	for len(remote) > 0 && (c.DeleteOnDisable || policy.ExceededBy(left-remote[0].Bytes) || policy.TooOld(remote[0].MaxTimestampMs, nowMs)) {
		end, left, p.Expired.Bytes, remote = remote[0].End, left-remote[0].Bytes, p.Expired.Bytes+remote[0].Bytes, remote[1:]
	}
	if len(remote) == 0 {
		local, err := l.expiredEnd(all, policy, nowMs)
		if err != nil {
			return CleanupPreview{}, err
		}
		end = max(end, min(max(local, firstRecent), hw))
		retained, err := l.sizeFrom(end)
		if err != nil {
			return CleanupPreview{}, err
		}
		p.Expired.Bytes += max(visible-retained, 0)
	}
	p.Expired.Records = int64(end - start)
	if c.Compact {
		p.Compactable = Amount{p.Total.Records - p.Expired.Records, p.Total.Bytes - p.Expired.Bytes}
	}
	return p, nil
}

// expiredEnd returns the end of the expired local segments, extended by the batches of the next segment that exceed the size limit. It returns NoOffset if
// nothing has expired. l.appending must be held.
func (l *Log) expiredEnd(all []*segment, policy deletion.Policy, nowMs int64) (kafka.Offset, error) {
	n, err := policy.CountExpired(segmentAges{l, all}, len(all), nowMs)
	if err != nil || n == len(all) {
		return l.LogEnd(), err
	}
	end, left := kafka.NoOffset, sizeOf(all[n:])
	if n > 0 {
		end = all[n].base
	}
	if policy.Bytes < 0 || left <= policy.Bytes {
		return end, nil
	}
	e, err := all[n].offsets.Before(left - policy.Bytes)
	return max(end, e.Last), err
}
