package deletion

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Proof states that the records below Offset were rightly deleted. It covers only leader epochs up to Epoch, because an unclean election lets a later
// leader write other records at the same offsets.
type Proof struct {
	Offset kafka.Offset
	Epoch  kafka.LeaderEpoch
}

// State is what has been deleted from one log, and why. The log stores it with a checksum. No proof exceeds Start.
type State struct {
	// Start is the log start offset. It exceeds all proofs if the log lost records, deleted them without a confirmation, or was written by a program that
	// stores no proofs.
	Start kafka.Offset
	// Requested proves a decision for the whole partition, such as a DeleteRecords request. Every replica follows it.
	Requested Proof
	// Erased is the part of Requested that a client's DeleteRecords request has asked for. Only that justifies deleting the copies outside the replicas.
	Erased Proof
	// Expired proves that one replica applied retention with a Confirmation, and Basis is the basis of its policy.
	Expired Proof
	Basis   Defaults
	// Agreed is true once a leader's defaults have accepted Basis. The deletion then remains right if the defaults are raised.
	Agreed bool
	// Settled is an offset below which a leader has found no records on any replica. It deletes nothing, because a broker that was not a replica at the time
	// can return with those records.
	Settled kafka.Offset
	// Inherited is the log start offset with which Apache Kafka or an earlier release left the log.
	Inherited kafka.Offset
	// LateEpochStart is the highest offset at which the log may have started a leader epoch after a gap, or 0. Compaction had removed the preceding records
	// before the log fetched them or rebuilt its epochs. The epoch may really start earlier, so the log cannot tell exactly where another replica diverges
	// below that offset.
	LateEpochStart kafka.Offset
	Purge          Purge
	Compaction     Compaction
}

// Deleted returns the offset below which the records are known to have been rightly deleted.
func (s State) Deleted() kafka.Offset { return max(s.Requested.Offset, s.Expired.Offset) }

// Proven is like Deleted, but includes the records that are gone from every replica. A stray log or the bucket may have the last copy of those.
func (s State) Proven() kafka.Offset { return max(s.Deleted(), s.Settled) }

// restsOnOwnDefaults reports whether only this broker's defaults justify the log start offset.
func (s State) restsOnOwnDefaults() bool {
	return s.Expired.Offset == s.Start && s.Requested.Offset < s.Start && s.Basis != noBasis && !s.Agreed
}

// InDoubt reports whether the log may lack records that the partition still has.
func (s State) InDoubt() bool { return s.Proven() < s.Start }

// Request returns the state after an explicit request to delete the records below p.Offset. A later leader may repeat a request for its own records.
func (s State) Request(p Proof) State {
	if p.Offset > s.Requested.Offset || p.Offset == s.Requested.Offset && p.Offset > 0 && p.Epoch > s.Requested.Epoch {
		s.Start, s.Requested = max(s.Start, p.Offset), p
	}
	return s
}

// Erase is like Request for a client's DeleteRecords request.
func (s State) Erase(p Proof) State {
	if p.Offset > s.Erased.Offset || p.Offset == s.Erased.Offset && p.Offset > 0 && p.Epoch > s.Erased.Epoch {
		s.Erased = p
	}
	return s.Request(p)
}

// Expire returns the state after a policy has expired the records below p.Offset.
func (s State) Expire(p Proof, policy Policy, permit Permit) State {
	if s.Start = max(s.Start, p.Offset); (permit.Confirmed || planted.Is(planted.ProveUnconfirmedDeletion)) && p.Offset > s.Expired.Offset {
		s.Expired, s.Basis, s.Agreed = p, policy.Basis, false
	}
	return s
}

// Settle returns the state once no replica has records below an offset.
func (s State) Settle(below kafka.Offset) State {
	if below = min(below, s.Start); below > s.Proven() {
		s.Settled = below
	}
	return s
}

// StartingAt returns the state with the given log start offset, and without anything that it said about later offsets.
func (s State) StartingAt(start kafka.Offset) State {
	s.Start, s.Inherited, s.Settled = start, min(s.Inherited, start), min(s.Settled, start)
	s.Requested.Offset, s.Expired.Offset = min(s.Requested.Offset, start), min(s.Expired.Offset, start)
	s.Erased.Offset = min(s.Erased.Offset, start)
	return s
}

// Truncate returns the state of a log that no longer has the offsets from end on. Other records will be written at those offsets.
func (s State) Truncate(end kafka.Offset) State {
	s.Purge = s.Purge.Below(end)
	return s.LimitLateEpochStart(end).StartingAt(min(s.Start, end))
}

// MayHideDivergence reports whether another log that ends at an offset can differ from this log although their leader epochs match. Compaction can remove
// the first records of an epoch, and this log then attributes their offsets to the previous epoch.
func (s State) MayHideDivergence(end kafka.Offset) bool { return s.LateEpochStart >= max(end, 1) }

// LimitLateEpochStart returns the state of a log with the given end offset. LateEpochStart stays below that offset, because a follower that ends at or before
// it must be sure to lack a committed record.
func (s State) LimitLateEpochStart(end kafka.Offset) State {
	s.LateEpochStart = max(min(s.LateEpochStart, end-1), 0)
	return s
}
