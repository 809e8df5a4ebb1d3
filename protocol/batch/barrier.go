package batch

import (
	"encoding/binary"

	"kvorum/internal/kafka"
)

// barrierSequence is the base sequence that identifies a producer barrier. Other batches without a producer ID have -1.
const barrierSequence = 0x6b76726d // "kvrm"

// AppendBarrier appends a producer barrier to dst: an empty batch that makes a replica forget the producers without an open transaction. It separates
// mirrored batches from later ones, whose producer IDs come from another cluster. Clients skip it like an empty batch that compaction has left.
//
// tag is stored as the base timestamp, so that a leader can recognize its own barrier. The batch has no maximum timestamp, and so does not affect
// retention or timestamp lookups.
func AppendBarrier(dst []byte, at kafka.Offset, epoch kafka.LeaderEpoch, tag int64) []byte {
	start := len(dst)
	dst = appendHeader(dst, at, epoch, 0, 0, -1)
	binary.BigEndian.PutUint32(dst[start+offLastDelta:], 0)
	binary.BigEndian.PutUint64(dst[start+offBaseTimestamp:], uint64(tag))
	binary.BigEndian.PutUint32(dst[start+offBaseSequence:], barrierSequence)
	return seal(dst, start)
}

// Barrier reports whether v is a producer barrier. It reads only the header.
func (v View) Barrier() bool {
	return v.Count() == 0 && v.ProducerID() < 0 && v.BaseSequence() == barrierSequence
}
