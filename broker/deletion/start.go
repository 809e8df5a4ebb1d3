package deletion

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// A leader and a follower exchange notes in a fetch while their log start offsets differ or lack a proof. Each side then does one of three things:
//
//   - If the other side has a proof, it deletes the same records.
//   - If the other side starts later without a proof, that start is a claim. The next retention check either finds that the records below it have expired,
//     which proves the claim, or retains them.
//   - If the other side retains records that it lacks, it fetches them again.

// Note is what a replica tells another about its log.
type Note struct {
	State
	Defaults Defaults
	// Retains is a claim that the replica has refuted, or 0. It has records below that offset that have not expired.
	Retains kafka.Offset
	// Awaited is set in a leader's reply to a replica that relies on records which it has yet to fetch (Compaction.Awaits).
	Awaited Presence
}

// LegacyNote returns the note that stands for the log start offset of a leader that sends none. Apache Kafka cannot prove a deletion,
// and their DeleteRecords must still work.
func LegacyNote(start kafka.Offset, epoch kafka.LeaderEpoch) Note {
	return Note{State: State{}.Request(Proof{start, epoch})}
}

// Sender is the origin of a note.
type Sender uint8

const (
	// FromLeader is a note in a fetch response.
	FromLeader Sender = iota
	// FromFollower is a note in a fetch request.
	FromFollower
	// FromSelf is the note of another log of the same replica, which a restart or a repair copy replaces.
	FromSelf
)

// Replica is the log that receives a note.
type Replica struct {
	Note
	// Limit is the offset up to which the log start offset may advance, which is normally the high watermark.
	Limit kafka.Offset
	// LatestEpoch is the log's latest leader epoch. EpochEnd returns the offset at which the epochs after a given one start, or kafka.NoOffset if the log has
	// none.
	LatestEpoch kafka.LeaderEpoch
	EpochEnd    func(kafka.LeaderEpoch) kafka.Offset
}

// Gap tells why a replica lacks a prefix that another replica retains.
type Gap uint8

const (
	// NoGap means that no replica is known to retain more.
	NoGap Gap = iota
	// MissingPrefix means that the replica must fetch the prefix again.
	MissingPrefix
	// ShorterDefaults means that the replica's broker has a shorter default retention than the other. It would only delete the prefix again.
	ShorterDefaults
)

// Lesson is what a replica learns from a note.
type Lesson struct {
	State State
	// Claim is the other replica's log start offset if this replica has earlier records and no proof covers them. Otherwise it is 0.
	Claim kafka.Offset
	Gap   Gap
}

// Learn returns what follows from another replica's note.
func (r Replica) Learn(peer Note, from Sender) Lesson {
	leads := from == FromFollower
	if planted.Is(planted.AdoptUnprovenStart) && !leads {
		peer.State = peer.Request(Proof{peer.Start, r.LatestEpoch})
	}
	s := r.State
	// A leader follows a follower's proof too. It may have been elected before it learned of a request, or have lost its own proof in a power loss.
	if !leads || !planted.Is(planted.ForgetDeleteRecords) {
		s = s.Request(r.covered(peer.Requested)).Erase(r.covered(peer.Erased))
	}
	// Two logs that were left with the same start offset are not the state of one node.
	if shared := min(r.Inherited, peer.Inherited); from != FromSelf && shared > s.Requested.Offset {
		s = s.Request(Proof{shared, r.LatestEpoch})
	}
	var expired kafka.Offset
	if r.Defaults.Accepts(peer.Basis) {
		p := r.covered(peer.Expired)
		// The segments of replicas end at different offsets, so a follower is often ahead. As in Apache Kafka, the leader waits for its own retention.
		if expired = p.Offset; leads {
			p.Offset = min(p.Offset, s.Start)
		}
		if p.Offset > s.Expired.Offset {
			s = s.Expire(p, Policy{Basis: peer.Basis}, Permit{Confirmed: true})
			s.Agreed = peer.Agreed
		}
	}
	if from == FromLeader && s.restsOnOwnDefaults() && peer.Defaults.Accepts(s.Basis) {
		s.Agreed = true
	}
	if !leads {
		s = s.Settle(peer.Settled)
	}
	lesson := Lesson{State: s, Gap: Note{State: s, Defaults: r.Defaults}.gapTo(peer)}
	if lesson.Gap == MissingPrefix {
		lesson.State.Settled = min(s.Settled, peer.Start)
	}
	if max(s.Start, expired) < peer.Start && peer.Start <= r.Limit {
		lesson.Claim = peer.Start
	}
	return lesson
}

// covered returns the part of a proof that applies to this log.
func (r Replica) covered(p Proof) Proof {
	p.Offset = min(p.Offset, r.Limit)
	if end := r.EpochEnd(p.Epoch); end != kafka.NoOffset && !planted.Is(planted.IgnoreProofEpoch) {
		p.Offset = min(p.Offset, end)
	}
	return p
}

// gapTo returns why this replica lacks records that the peer retains. A refutation of a lower start offset does not apply to a later deletion whose proof
// the peer accepts.
func (n Note) gapTo(peer Note) Gap {
	// disputed is true if the peer's defaults are too long for the retention that has led to this log's start offset.
	disputed := n.Expired.Offset == n.Start && n.Requested.Offset < n.Start && !peer.Defaults.Accepts(n.Basis)
	switch refuted := n.Start == peer.Retains || n.Start > peer.Retains && (n.Deleted() < n.Start || disputed); {
	case peer.Retains == 0 || peer.Start >= n.Start || !refuted || disputed && n.Agreed || planted.Is(planted.ForgetMissingPrefix):
		return NoGap
	case disputed && n.Defaults.Accepts(n.Basis):
		return ShorterDefaults
	default:
		return MissingPrefix
	}
}

// LeaderView is what a follower remembers of its leader's last response. The zero value suits a follower that has not received one.
type LeaderView struct {
	known bool
	start kafka.Offset
	// unsettled is true if the leader lacks a proof or has refuted a claim.
	unsettled bool
}

// ViewOf returns the view after a response with the given log start offset and note. note is nil if the response has none.
func ViewOf(start kafka.Offset, note *Note) LeaderView {
	return LeaderView{known: true, start: start, unsettled: note != nil && (note.InDoubt() || note.Retains > 0)}
}

// Known reports whether the follower has matched its log with this leader's.
func (v LeaderView) Known() bool { return v.known }

// Claims reports whether the leader's log starts after the log of a follower that has learned from the response.
func (v LeaderView) Claims(followerStart kafka.Offset) bool { return followerStart < v.start }

// FollowerSends reports whether a follower adds its note to the next fetch. Being ahead with its retention is the normal state of many followers, so such a
// follower sends notes only until the leader's defaults have accepted its own.
func (n Note) FollowerSends(leader LeaderView) bool {
	if !leader.known {
		return n.Start > 0
	}
	return n.InDoubt() || leader.unsettled || leader.Claims(n.Start) || n.Requested.Offset > leader.start || n.Start > leader.start && n.restsOnOwnDefaults()
}

// LeaderSends reports whether a leader adds its note to the response to a fetch from the given offset. start is the follower's log start offset, and noted
// is true if the follower sent a note. A higher log start offset always comes with a note, which is how a follower recognizes a leader that sends none.
func (n Note) LeaderSends(offset, start kafka.Offset, noted bool) bool {
	return noted || n.Start > start || n.InDoubt() || max(n.Purge.End, n.Compaction.End) > offset || n.MayHideDivergence(offset)
}

// Reply returns the leader's note for one response. before is its purge before it read the records, and lesson is what it has learned from the request. A
// refutation concerns only a follower that makes a claim.
func (n Note) Reply(before Purge, lesson Lesson) Note {
	if n.Purge != before {
		n.Purge = n.Purge.Begin(before.End)
	}
	if lesson.Claim == 0 {
		n.Retains = 0
	}
	return n
}
