package index

import (
	"cmp"
	"fmt"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/internal/vfs/direct"
)

// Audited describes an offset index and a time index that match their segment.
type Audited struct {
	Offsets, Times Sum
	Largest        TimeEntry
	// HasMarkers is true if the segment has a control batch.
	HasMarkers bool
}

// maxSkippedEntries is how many entries an offset index may lack at its end. A restart or a config change can postpone entries.
const maxSkippedEntries = 64

// Audit compares the files of two sealed indexes with the batch headers in the first size bytes of their segment, and returns ErrCorrupt if they do not
// match. Another program may have chosen other batches to index, so the indexes cannot be compared with rebuilt ones. interval is index.interval.bytes.
func Audit(log *filecache.File, size, interval int64, offsets *Offset, times *Time) (Audited, error) {
	o, err1 := offsets.contents()
	t, err2 := times.contents()
	if err := cmp.Or(err1, err2); err != nil {
		return Audited{}, err
	}
	f, err := log.Acquire()
	if err != nil {
		return Audited{}, err
	}
	defer log.Release()
	uncached := direct.NewReader(f)
	defer uncached.Release()
	w := batchscan.Headers(uncached, log.Name())
	defer w.Release()
	a, last := Audited{Offsets: SumOf(o), Times: SumOf(t), Largest: NoTime}, NoTime
	var unindexed, lastSize int64 // bytes after the last indexed batch
	var reached bool              // a batch has started at the next entry's position
	for position := int64(0); position < size; {
		h, err := w.Next(position, size)
		if err != nil {
			return a, err
		}
		if h.MaxTimestamp > a.Largest.Timestamp {
			a.Largest = TimeEntry{Timestamp: h.MaxTimestamp, Offset: h.Last}
		}
		// Apache Kafka 3 indexes the last offset of an append of many batches at the position of the first one.
		reached = reached || len(o) > 0 && position > 0 && DecodeOffsetEntry(o, offsets.base).Position == position
		if reached && DecodeOffsetEntry(o, offsets.base).Last == h.Last {
			o, unindexed, reached = o[OffsetEntrySize:], 0, false
		} else if position > 0 {
			unindexed, lastSize = unindexed+h.Size, h.Size
		}
		if len(t) > 0 {
			if e := DecodeTimeEntry(t, times.base); h.Base <= e.Offset && e.Offset <= h.Last && e.Timestamp == a.Largest.Timestamp {
				last, t = e, t[TimeEntrySize:]
			}
		}
		position, a.HasMarkers = h.End(), a.HasMarkers || w.RawHeader(h).Control()
	}
	switch {
	case len(o) > 0:
		err = fmt.Errorf("%w: %s has an entry that matches no batch", ErrCorrupt, offsets.file.Name())
	case unindexed-lastSize > maxSkippedEntries*interval:
		err = fmt.Errorf("%w: %s ends %d bytes before its segment", ErrCorrupt, offsets.file.Name(), unindexed)
	case len(t) > 0 || last.Timestamp != a.Largest.Timestamp:
		err = fmt.Errorf("%w: %s does not match the timestamps of the batches", ErrCorrupt, times.file.Name())
	}
	return a, err
}
