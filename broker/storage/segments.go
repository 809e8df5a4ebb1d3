package storage

import (
	"errors"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
)

// SegmentInfo describes one segment.
type SegmentInfo struct {
	// Base is the base offset. End is the base offset of the next segment, or the log end offset for the active segment.
	Base, End kafka.Offset
	Bytes     int64
	// MaxTimestampMs is the largest record timestamp, or the file's modification time if the records have no timestamps.
	MaxTimestampMs int64
	File           string
}

// Segments lists the segments in offset order. The last one is the active segment.
func (l *Log) Segments() ([]SegmentInfo, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return nil, err
	}
	all := *l.segments.Load()
	list := make([]SegmentInfo, 0, len(all))
	for i, s := range all {
		t, err := l.lastWritten(s)
		if err != nil {
			return nil, l.searchFailed(err)
		}
		info := SegmentInfo{Base: s.base, End: l.LogEnd(), Bytes: s.size.Load(), MaxTimestampMs: t, File: s.log.name()}
		if i < len(all)-1 {
			info.End = all[i+1].base
		}
		list = append(list, info)
	}
	return list, nil
}

// dropOldSnapshots removes the snapshots before the log's first segment.
func (l *Log) dropOldSnapshots(first kafka.Offset) error {
	n := 0
	for n < len(l.snapshots) && l.snapshots[n] < first {
		n++
	}
	err := l.removeSnapshots(l.snapshots[:n])
	l.snapshots = l.snapshots[n:]
	return err
}

// rename adds a suffix to the names of the segment's files.
func (s *segment) rename(suffix string) error {
	for _, h := range []*file{s.log, s.offsets.file, s.times.file, s.aborted.file} {
		if err := h.rename(h.name() + suffix); err != nil && !errors.Is(err, errNotExist) {
			return err
		}
	}
	return nil
}

// Producers returns the state of the partition's producers, for DescribeProducers.
func (l *Log) Producers() []producer.Entry {
	l.producing.Lock()
	defer l.producing.Unlock()
	return l.producers.Entries()
}

// ExpireProducers removes the producers that have been idle for producer.id.expiration.ms, and returns their number.
func (l *Log) ExpireProducers(nowMs int64) int {
	l.producing.Lock()
	defer l.producing.Unlock()
	return l.producers.Expire(nowMs)
}

// SetProducerExpiration changes producer.id.expiration.ms.
func (l *Log) SetProducerExpiration(ms int64) {
	l.producing.Lock()
	defer l.producing.Unlock()
	l.producers.SetExpiration(ms)
}
