package deletion

import (
	"encoding/binary"
	"errors"

	"kvorum/internal/kafka"
)

// ErrMalformed means that a note is truncated, or that its offsets contradict each other.
var ErrMalformed = errors.New("malformed deletion note")

// Append appends the note as a sequence of varints (docs/internals/formats/partition-directory.md).
func (n Note) Append(dst []byte) []byte {
	flag := func(set bool) int64 {
		if set {
			return 1
		}
		return 0
	}
	for _, field := range [...]int64{
		int64(n.Start), int64(n.Requested.Offset), int64(n.Requested.Epoch), int64(n.Expired.Offset), int64(n.Expired.Epoch),
		n.Basis.Ms, n.Basis.Bytes, flag(n.Basis.Delete), flag(n.Agreed), int64(n.Settled), int64(n.Inherited), int64(n.LateEpochStart),
		int64(n.Purge.End), int64(n.Purge.ID), n.Defaults.Ms, n.Defaults.Bytes, flag(n.Defaults.Delete), int64(n.Retains),
		int64(n.Compaction.End), int64(n.Compaction.Epoch), int64(n.Compaction.LossEnd), int64(n.Compaction.LossID),
	} {
		dst = binary.AppendVarint(dst, field)
	}
	if n.Awaited != Unchecked || n.Erased.Offset > 0 {
		dst = binary.AppendVarint(dst, int64(n.Awaited))
	}
	if n.Erased.Offset > 0 {
		dst = binary.AppendVarint(binary.AppendVarint(dst, int64(n.Erased.Offset)), int64(n.Erased.Epoch))
	}
	return dst
}

// ParseNote parses the output of Append. It ignores any fields that a later release appends.
func ParseNote(src []byte) (Note, error) {
	truncated := false
	next := func() int64 {
		value, size := binary.Varint(src)
		truncated = truncated || size <= 0
		src = src[max(size, 0):]
		return value
	}
	proof := func() Proof { return Proof{kafka.Offset(next()), kafka.LeaderEpoch(next())} }
	defaults := func() Defaults { return Defaults{next(), next(), next() != 0} }
	n := Note{State: State{
		Start: kafka.Offset(next()), Requested: proof(), Expired: proof(), Basis: defaults(), Agreed: next() != 0,
		Settled: kafka.Offset(next()), Inherited: kafka.Offset(next()), LateEpochStart: kafka.Offset(next()),
		Purge: Purge{kafka.Offset(next()), uint64(next())},
	}, Defaults: defaults(), Retains: kafka.Offset(next())}
	n.Compaction = Compaction{kafka.Offset(next()), kafka.LeaderEpoch(next()), kafka.Offset(next()), uint32(next())}
	lowest := min(n.Requested.Offset, n.Expired.Offset, n.Settled, n.Inherited, n.LateEpochStart, n.Purge.End, n.Retains, n.Compaction.End, n.Compaction.LossEnd)
	if truncated || lowest < 0 || max(n.Proven(), n.Inherited) > n.Start {
		return Note{}, ErrMalformed
	}
	if awaited := next(); awaited == int64(Present) || awaited == int64(Absent) {
		n.Awaited = Presence(awaited)
	}
	if erased := proof(); !truncated && 0 < erased.Offset && erased.Offset <= n.Requested.Offset {
		n.Erased = erased
	}
	return n, nil
}
