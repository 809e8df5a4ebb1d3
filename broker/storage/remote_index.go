package storage

import (
	"kvorum/broker/storage/internal/index"
	"kvorum/internal/kafka"
)

// The functions in this file read the indexes of remote segments. The bytes are untrusted, so the caller must verify a result against the segment.

// SearchOffsetIndex returns the position from which to scan a segment for the batch that contains an offset. base is the segment's base offset.
func SearchOffsetIndex(data []byte, base, offset kafka.Offset) (position int64, err error) {
	return index.SearchOffset(data, base, offset)
}

// SearchTimeIndex returns the offset from which to scan a segment for the first record whose timestamp is at least timestampMs.
func SearchTimeIndex(data []byte, base kafka.Offset, timestampMs int64) (kafka.Offset, error) {
	return index.SearchTime(data, base, timestampMs)
}

// ParseTransactionIndex returns the aborted transactions of a segment in the order of their markers.
func ParseTransactionIndex(data []byte) ([]AbortedTransaction, error) {
	return index.ParseAborted(data, 0)
}
