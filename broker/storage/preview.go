package storage

import "kvorum/internal/kafka"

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
	limits := retentionLimits{maxBytes: -1}
	if c.Delete {
		limits = retentionLimits{maxBytes: c.RetentionBytes, byTime: c.RetentionMs >= 0, oldestMs: nowMs - c.RetentionMs}
	}
	firstRecent := start
	if limits.byTime {
		found, err := l.OffsetForTimestamp(limits.oldestMs)
		if err != nil {
			return CleanupPreview{}, err
		}
		firstRecent = found.Offset
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	all := *l.segments.Load()
	hidden, err := l.bytesBefore(all, start)
	if err != nil {
		return CleanupPreview{}, err
	}
	committed, err := l.bytesBefore(all, hw)
	if err != nil {
		return CleanupPreview{}, err
	}
	p := CleanupPreview{Total: Amount{max(int64(hw-start), 0), max(committed-hidden, 0)}}
	left := sizeOf(all)
	for _, s := range remote {
		p.Total.Bytes, left = p.Total.Bytes+s.Bytes, left+s.Bytes
	}
	end := start
	for len(remote) > 0 && (c.DeleteOnDisable || limits.exceeded(left-remote[0].Bytes, remote[0].MaxTimestampMs)) {
		end, left, p.Expired.Bytes, remote = remote[0].End, left-remote[0].Bytes, p.Expired.Bytes+remote[0].Bytes, remote[1:]
	}
	if len(remote) == 0 {
		local, err := l.expiredEnd(all, limits)
		if err != nil {
			return CleanupPreview{}, err
		}
		end = max(end, min(max(local, firstRecent), hw))
		bytes, err := l.bytesBefore(all, end)
		if err != nil {
			return CleanupPreview{}, err
		}
		p.Expired.Bytes += max(bytes-hidden, 0)
	}
	p.Expired.Records = int64(end - start)
	if c.Compact {
		p.Compactable = Amount{p.Total.Records - p.Expired.Records, p.Total.Bytes - p.Expired.Bytes}
	}
	return p, nil
}

// retentionLimits are retention.bytes and retention.ms at one point in time.
type retentionLimits struct {
	maxBytes int64 // -1: no limit
	byTime   bool
	oldestMs int64 // the oldest timestamp that is retained, if byTime is set
}

// exceeded reports whether a segment has expired. later is the size of the segments that follow it.
func (r retentionLimits) exceeded(later, maxTimestampMs int64) bool {
	return r.maxBytes >= 0 && later >= r.maxBytes || r.byTime && maxTimestampMs < r.oldestMs
}

// expiredEnd returns the end of the expired local segments, extended by the batches of the next segment that exceed the size limit. It returns NoOffset if
// nothing has expired. l.appending must be held.
func (l *Log) expiredEnd(all []*segment, limits retentionLimits) (kafka.Offset, error) {
	end, left := kafka.NoOffset, sizeOf(all)
	for i, s := range all {
		written, err := l.lastWritten(s)
		if err != nil {
			return 0, err
		}
		if !limits.exceeded(left-s.size.Load(), written) {
			if limits.maxBytes < 0 || left <= limits.maxBytes {
				break
			}
			e, err := s.offsets.Before(left - limits.maxBytes)
			return max(end, e.Last), err
		}
		if end, left = l.LogEnd(), left-s.size.Load(); i+1 < len(all) {
			end = all[i+1].base
		}
	}
	return end, nil
}

// bytesBefore returns the size of the local batches that end before an offset. l.appending must be held.
func (l *Log) bytesBefore(all []*segment, offset kafka.Offset) (int64, error) {
	if offset >= l.LogEnd() {
		return sizeOf(all), nil
	}
	i := max(floor(all, offset), 0)
	if offset <= all[i].base {
		return sizeOf(all[:i]), nil
	}
	f, err := all[i].log.Acquire()
	if err != nil {
		return 0, err
	}
	defer all[i].log.Release()
	position, _, err := all[i].truncationPoint(f, offset)
	return sizeOf(all[:i]) + position, err
}
