package batch

import (
	"encoding/binary"

	"kvorum/internal/kafka"
)

// AppendEmpty appends a batch without records, producer or timestamps that uses the offsets from base up to end. Clients skip it like an empty batch that
// compaction has left. It can span at most 2^31 offsets.
func AppendEmpty(dst []byte, base, end kafka.Offset, epoch kafka.LeaderEpoch) []byte {
	start := len(dst)
	dst = appendHeader(dst, base, epoch, 0, 0, -1)
	binary.BigEndian.PutUint32(dst[start+offLastDelta:], uint32(end-base-1))
	return seal(dst, start)
}

// Placeholder reports whether v is an empty batch that kvorum has created: a producer barrier, a filler or a skipped range. A batch that compaction has
// emptied retains its timestamp. Placeholder reads only the header.
func (v View) Placeholder() bool {
	return v.Count() == 0 && v.ProducerID() < 0 && v.MaxTimestamp() == -1
}

// Skipped reports whether v is the placeholder of a skipped range. It reads only the header.
func (v View) Skipped() bool { return v.Placeholder() && !v.Barrier() }
