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

// State is what has been deleted from one log, and why. The log stores it with a checksum. No offset but Purge.End exceeds Start.
type State struct {
	// Start is the log start offset. It exceeds both proofs if the log lost records, deleted them without a confirmation, or was written by a program that
	// stores no proofs.
	Start kafka.Offset
	// Requested proves a decision for the whole partition, such as a DeleteRecords request. Every replica follows it.
	Requested Proof
	// Expired proves that one replica applied retention with a Confirmation, or that no replica had the records anymore. Basis is the basis of the
	// policy.
	Expired Proof
	Basis   Defaults
	// Agreed is true once a leader's defaults have accepted Basis. The deletion then remains right if the defaults are raised.
	Agreed bool
	// Inherited is the log start offset with which Apache Kafka or an earlier release left the log.
	Inherited kafka.Offset
	Purge     Purge
}

// Proven returns the offset below which the records are known to have been rightly deleted.
func (s State) Proven() kafka.Offset { return max(s.Requested.Offset, s.Expired.Offset) }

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

// Expire returns the state after a policy has expired the records below p.Offset.
func (s State) Expire(p Proof, policy Policy, permit Permit) State {
	if s.Start = max(s.Start, p.Offset); (permit.Confirmed || planted.Is(planted.ProveUnconfirmedDeletion)) && p.Offset > s.Expired.Offset {
		s.Expired, s.Basis, s.Agreed = p, policy.Basis, false
	}
	return s
}

// Settle returns the state once no replica has records below p.Offset. Nothing is left to protect among the replicas, but nobody has requested the deletion,
// so a stray log still keeps those records.
func (s State) Settle(p Proof) State {
	if p.Offset = min(p.Offset, s.Start); p.Offset > s.Proven() {
		s.Expired, s.Basis, s.Agreed = p, noBasis, false
	}
	return s
}

// StartingAt returns the state with the given log start offset, and without anything that it said about later offsets.
func (s State) StartingAt(start kafka.Offset) State {
	s.Start, s.Inherited = start, min(s.Inherited, start)
	s.Requested.Offset, s.Expired.Offset = min(s.Requested.Offset, start), min(s.Expired.Offset, start)
	return s
}

// Truncate returns the state of a log that no longer has the offsets from end on. Other records will be written at those offsets.
func (s State) Truncate(end kafka.Offset) State {
	if s.Purge.End > end {
		s.Purge = s.Purge.derive(end, 0)
	}
	return s.StartingAt(min(s.Start, end))
}
