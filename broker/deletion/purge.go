package deletion

import (
	"math"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Compaction first removes the records that a tombstone deletes, or that an aborted transaction wrote, and later the tombstone or the marker itself. The
// second step is a purge. A replica that fetched the records before the first step and the rest of the log after the second would keep the records for good.
//
// A log therefore records its latest purge. A replica may continue below the end of its leader's purge only if it has copied all of its records since that
// purge. It knows that because it takes over the leader's Purge when it starts from an empty log, and gives it up when it appends
// the records of a log with another one.

// Purge identifies the tombstones and transaction markers that a log lacks. Two logs with equal values lack the same ones.
type Purge struct {
	// End is above the offset of every purged record.
	End kafka.Offset
	// ID is 0 while a purge is in progress.
	ID uint64
}

// Begin returns the value that applies while records below end are being purged.
func (p Purge) Begin(end kafka.Offset) Purge { return Purge{End: max(p.End, end)} }

// Complete returns the value that follows p once the records below end have been purged. salt must differ between the logs of a partition.
func (p Purge) Complete(end kafka.Offset, salt uint64) Purge { return p.derive(max(p.End, end), salt) }

// Below returns the value for a log that lacks p's tombstones only below an offset, because it gets its later records from another log.
func (p Purge) Below(end kafka.Offset) Purge {
	if p.End > end {
		return p.derive(end, 0)
	}
	return p
}

// derive returns a Purge with a new ID, which is a SplitMix64 hash of the inputs so that a simulation is repeatable.
func (p Purge) derive(end kafka.Offset, salt uint64) Purge {
	var id uint64
	for _, word := range [...]uint64{p.ID, uint64(end), salt} {
		id += word + 0x9e3779b97f4a7c15
		id = (id ^ id>>30) * 0xbf58476d1ce4e5b9
		id = (id ^ id>>27) * 0x94d049bb133111eb
		id ^= id >> 31
	}
	return Purge{End: end, ID: max(id, 1)}
}

// Continuation is the way in which a follower proceeds with the records in a response.
type Continuation uint8

const (
	// Continue appends the records.
	Continue Continuation = iota
	// Inherit durably takes over the leader's Purge, and then appends the records.
	Inherit
	// Refetch ignores the records, because the leader was purging while it read them.
	Refetch
	// Rebuild replaces the log with a new copy of the leader's. The old log remains a consistent prefix as long as nothing is appended to it.
	Rebuild
)

// Follow decides how a follower with this purge continues at its log end offset. empty is true if it has no records.
func (p Purge) Follow(leader Purge, end kafka.Offset, empty bool) Continuation {
	switch {
	case leader.End <= end || planted.Is(planted.IgnorePurge):
		return Continue
	case leader.ID == 0:
		return Refetch
	case leader == p:
		return Continue
	case empty:
		return Inherit
	default:
		return Rebuild
	}
}

// Limit returns the offset below which a log that ends at logEnd may purge. A purge would make a replica that is catching up start over, possibly forever,
// so it waits for the slowest one. An absent replica does not count, and is rebuilt if it returns.
func (p Purge) Limit(logEnd kafka.Offset, slowest SlowestReader) kafka.Offset {
	limit := logEnd
	if slowest.active {
		limit = min(limit, slowest.offset)
	}
	if limit < p.End { // Any purge changes the ID that this log, or the reader, needs to get past p.End.
		return 0
	}
	if !slowest.active {
		return math.MaxInt64
	}
	return limit
}

// readerTimeoutMs is how long a replica that was catching up counts after its last fetch. It exceeds the pauses that a replication throttle causes.
const readerTimeoutMs = 60_000

// SlowestReader tracks the lowest offset from which a replica has recently fetched committed records. The zero value means that none has.
type SlowestReader struct {
	active bool
	offset kafka.Offset
	atMs   int64
}

// Fetched records a fetch at a monotonic time. A higher offset replaces the lowest one before that times out, so a replica that advances is never forgotten.
func (r *SlowestReader) Fetched(offset kafka.Offset, nowMs int64) {
	if !r.active || offset <= r.offset || nowMs-r.atMs > readerTimeoutMs/2 {
		*r = SlowestReader{active: true, offset: offset, atMs: nowMs}
	}
}

// Expire forgets a replica that has caught up or has stopped fetching.
func (r *SlowestReader) Expire(nowMs int64) {
	r.active = r.active && nowMs-r.atMs <= readerTimeoutMs
}
