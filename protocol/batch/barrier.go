package batch

import (
	"encoding/binary"

	"kvorum/internal/kafka"
)

// barrierSequence is the base sequence that identifies a producer barrier. Other batches without a producer ID have -1.
const barrierSequence = 0x6b76726d // "kvrm"

// fillerTag is the tag of a filler.
const fillerTag = -1

// AppendBarrier appends a producer barrier to dst: an empty batch that makes a replica forget the producers without an open transaction. No broker writes
// one, but stored logs have them in place of a kafka.ProducerReset, and tests need to build such logs.
//
// tag is stored as the base timestamp, which tells the barrier from a mirrored one. The batch has no maximum timestamp, and so does not affect
// retention or timestamp lookups.
func AppendBarrier(dst []byte, at kafka.Offset, epoch kafka.LeaderEpoch, tag int64) []byte {
	return appendTagged(dst, at, at+1, epoch, tag)
}

// AppendFiller appends an empty batch for offsets that a mirror's source has used, but for which it has no batch. It has the layout of a barrier, and can
// span at most 2^31 offsets.
func AppendFiller(dst []byte, base, end kafka.Offset, epoch kafka.LeaderEpoch) []byte {
	return appendTagged(dst, base, end, epoch, fillerTag)
}

func appendTagged(dst []byte, base, end kafka.Offset, epoch kafka.LeaderEpoch, tag int64) []byte {
	start := len(dst)
	dst = AppendEmpty(dst, base, end, epoch)
	binary.BigEndian.PutUint64(dst[start+offBaseTimestamp:], uint64(tag))
	binary.BigEndian.PutUint32(dst[start+offBaseSequence:], barrierSequence)
	return seal(dst, start)
}

// Filler reports whether AppendFiller has written v.
func (v View) Filler() bool { return v.Barrier() && v.BaseTimestamp() == fillerTag }

// Barrier reports whether v is a producer barrier or a filler. It reads only the header.
func (v View) Barrier() bool {
	return v.Count() == 0 && v.ProducerID() < 0 && v.BaseSequence() == barrierSequence
}
