package storage

import (
	"errors"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// BatchSum identifies the content of an intact batch.
type BatchSum struct {
	Base, Last kafka.Offset
	Epoch      kafka.LeaderEpoch
	CRC        uint32
	Size       int64
}

// Scrub verifies about maxBytes of one segment from an offset on, and records any corruption. It calls each for every intact batch, and returns the offset
// at which to continue and the size of those batches. It returns ErrRewriteAborted if the segment has changed meanwhile.
func (l *Log) Scrub(from kafka.Offset, maxBytes int64, each func(BatchSum)) (next kafka.Offset, read int64, err error) {
	if err := l.check(); err != nil {
		return from, 0, err
	}
	all := *l.segments.Load()
	var reached batchscan.Cursor
	_, err = l.inspect(all[max(floor(all, from), 0)], examination{
		from: from, bytes: maxBytes, reached: &reached,
		each: func(h batchscan.Header, v batch.View) error {
			read += h.Size
			each(BatchSum{Base: h.Base, Last: h.Last, Epoch: h.Epoch, CRC: v.CRC(), Size: h.Size})
			return nil
		},
	})
	if errors.Is(err, filecache.ErrGone) {
		return from, read, ErrRewriteAborted
	}
	return max(from, reached.Offset), read, l.searchFailed(err)
}
