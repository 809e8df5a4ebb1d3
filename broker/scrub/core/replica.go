// Package core makes the decisions of the scrubber: when a replica is due, which broker drives its pass, and which differences between replicas are
// legitimate. Package scrub does the I/O. Times are wall clock milliseconds, because they are stored.
package core

import (
	"cmp"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/protocol/scrubbing"
)

// LeaseMs is how long a broker leaves a pass to another broker after that broker's last request.
const LeaseMs = 10_000

// MaxFutileSearches limits the searches for live records in one pass that find none. Further gaps then count as compaction.
const MaxFutileSearches = 3

// unknownDelayMs is the delay before the scrub of a replica with an unknown history. It keeps the reads out of a rolling upgrade.
const unknownDelayMs = 3_600_000

// Key identifies a partition.
type Key struct {
	TopicID   kafka.TopicID     `json:"topic_id"`
	Partition kafka.PartitionID `json:"partition"`
}

// NodeFiles is the key of the entry that schedules the check of the metadata log, and of the other files that belong to no replica.
var NodeFiles = Key{TopicID: kafka.MetadataTopicID}

// Pass is an unfinished scrub of one replica. The zero value means that there is none.
type Pass struct {
	StartedMs int64 `json:"started_ms"`
	// Every local offset below Next has been read. End is the log end offset at the start of the pass.
	Next  kafka.Offset `json:"next"`
	End   kafka.Offset `json:"end"`
	Bytes int64        `json:"bytes"`
	// Checked is the base offset of the first segment whose derived files remain to be checked.
	Checked kafka.Offset `json:"checked,omitempty"`
	// PeerFailure is the last unexpected error of a comparison.
	PeerFailure    string `json:"peer_failure,omitempty"`
	FutileSearches int    `json:"-"`
}

// ReadAll reports whether the pass has read all of its records.
func (p Pass) ReadAll() bool { return p.StartedMs != 0 && p.Next >= p.End }

// Mismatch spans all known conflicts with one other replica.
type Mismatch struct {
	Peer kafka.BrokerID `json:"peer"`
	scrubbing.Range
}

// Replica is the scrubber's state of one local replica.
type Replica struct {
	Key
	scrubbing.History
	// SinceMs is the start of the last complete pass, or the time at which the scrubber first saw the replica.
	SinceMs int64 `json:"since_ms"`
	Pass    Pass  `json:"pass,omitzero"`
	// Requested is true while an operator waits for a pass.
	Requested bool `json:"requested,omitempty"`
	// Unknown is true until the first pass of a replica that existed without a stored state.
	Unknown bool `json:"unknown,omitempty"`
	// PeerFailures counts the consecutive passes with a Pass.PeerFailure, and PeerFailure is the latest one, or empty if its broker is no longer a replica.
	PeerFailures int    `json:"peer_failures,omitempty"`
	PeerFailure  string `json:"peer_failure,omitempty"`
	// Uncompared is true if some step of the latest pass found none of the other replicas available.
	Uncompared bool `json:"uncompared,omitempty"`
	// SlowProblems, which only NodeFiles has, are the failures that the node's other slow checks have found.
	SlowProblems []problem.Problem `json:"slow_problems,omitempty"`
	// Tracked is true once the replica has been seen open and in sync. Until then, TrackedFrom follows the log end offset.
	Tracked    bool       `json:"tracked,omitempty"`
	Mismatches []Mismatch `json:"mismatches,omitempty"`
	// Failure is the error that ended the latest attempt.
	Failure string `json:"failure,omitempty"`

	Topic string `json:"-"`
	// RequestedMs is the time of the latest request, which determines the priority.
	RequestedMs int64 `json:"-"`
	// Size is the size of the log when the replica was last queued, or -1 if it could not be measured.
	Size int64 `json:"-"`

	driver   kafka.BrokerID // the broker whose request last advanced the pass, at drivenMs
	drivenMs int64
}

// Name returns the topic name and the partition.
func (r *Replica) Name() kafka.TopicPartition {
	return kafka.TopicPartition{Topic: r.Topic, Partition: r.Partition}
}

// Log is the state of a local log that bears on its compaction history.
type Log struct {
	// CompactedEnd is the log's own evidence of compaction. Below ForeignEnd, another program may have compacted it without leaving any.
	End, CompactedEnd, ForeignEnd kafka.Offset
	// Compact is true if the topic is compacted now. That affects the whole log, because a follower can fetch compacted records into its active segment.
	Compact bool
}

// ObserveLog updates the history. Tracking starts when the replica is in sync, because it may be copying records with an unknown history until then.
func (r *Replica) ObserveLog(l Log, inSync bool) {
	if r.CompactedEnd = max(r.CompactedEnd, l.CompactedEnd); l.Compact {
		r.CompactedEnd = max(r.CompactedEnd, l.End)
	}
	if !r.Tracked { // A replica with earlier tracking must not override ForeignEnd, because it may have been down during that compaction.
		r.CompactedEnd, r.TrackedFrom, r.Tracked = max(r.CompactedEnd, l.ForeignEnd), l.End, inSync
	}
}

// Learn adopts the merged history of this replica and another one, which must both be in sync.
func (r *Replica) Learn(h scrubbing.History) {
	if !r.Tracked {
		r.TrackedFrom, r.Tracked = h.TrackedFrom, true
	}
	r.History = r.Merge(h)
}

// Due reports whether the replica needs a pass. Each partition has a fixed time within the interval, which spreads the reads and is the same on all
// brokers. A pass shortly before that time counts, so that clock skew causes no second pass.
func (r *Replica) Due(nowMs, intervalMs int64) bool {
	switch {
	case r.Requested || r.Failure != "":
		return true
	case intervalMs <= 0:
		return false
	case r.PeerFailures > 1 && r.PeerFailure == "": // The failure of a removed replica may have hidden the failure of another replica.
		return true
	case r.Pass.StartedMs != 0 || r.Unknown && nowMs >= r.SinceMs+aging.ScaleMs(unknownDelayMs):
		return true
	}
	hash := crc32.ChecksumIEEE([]byte(r.TopicID.String() + strconv.Itoa(int(r.Partition))))
	phase := int64(float64(hash) / (1 << 32) * float64(intervalMs))
	latest := nowMs - (nowMs+intervalMs-phase)%intervalMs
	return latest > r.SinceMs+intervalMs/10
}

// Request asks for a pass that starts now. A pass that an operator has already requested continues.
func (r *Replica) Request(nowMs int64) {
	if r.RequestedMs = nowMs; !r.Requested {
		r.Requested, r.Pass, r.Failure, r.drivenMs = true, Pass{}, "", 0
	}
}

// Resume requests a retry of an attempt that failed before a restart, because the restart may have repaired the cause. The check of the node's files is
// short, so it runs first.
func (r *Replica) Resume(nowMs int64) {
	if r.Requested = r.Requested || r.Failure != ""; r.Requested && r.Key == NodeFiles {
		r.RequestedMs = nowMs
	}
}

// Step is one read of a pass.
type Step struct {
	Read   scrubbing.Range
	Bytes  int64
	LogEnd kafka.Offset
	// Uncompared is true if the partition has other replicas, but none took part.
	Uncompared  bool
	PeerFailure string
}

// Advance records a step, and reports whether it continues the pass. A step from offset 0 starts a pass if there is none.
func (r *Replica) Advance(s Step, nowMs int64) bool {
	if s.Read.From > r.Pass.Next {
		return false
	}
	if r.Pass.StartedMs == 0 {
		r.Pass, r.Uncompared = Pass{StartedMs: nowMs, End: s.LogEnd}, false
	}
	r.Pass.End = min(r.Pass.End, s.LogEnd) // The log may have been truncated.
	r.Pass.PeerFailure = cmp.Or(s.PeerFailure, r.Pass.PeerFailure)
	if s.Read.To > r.Pass.Next {
		r.Pass.Next, r.Pass.Bytes, r.Uncompared = s.Read.To, r.Pass.Bytes+s.Bytes, r.Uncompared || s.Uncompared
	}
	return true
}

// Follow records a step that another broker drove, so that this broker need not read the range again. A replica with a mismatch drives its own pass,
// because only the driver learns that the mismatch is gone.
func (r *Replica) Follow(s Step, driver kafka.BrokerID, last bool, nowMs int64) {
	if len(r.Mismatches) > 0 || !r.Advance(s, nowMs) {
		return
	}
	if r.driver, r.drivenMs = driver, nowMs; last {
		r.drivenMs = 0
	}
}

// Yields reports whether this broker leaves the pass to another. Of two brokers that are both driving, the one with the lower ID continues.
func (r *Replica) Yields(self kafka.BrokerID, driving bool, nowMs int64) bool {
	leased := r.drivenMs != 0 && nowMs >= r.drivenMs && nowMs < r.drivenMs+LeaseMs
	return leased && (!driving || r.driver < self)
}

// Finish completes the pass if it has read everything. A request may have restarted it.
func (r *Replica) Finish() bool {
	if !r.Pass.ReadAll() {
		return false
	}
	if r.PeerFailure, r.PeerFailures = r.Pass.PeerFailure, r.PeerFailures+1; r.PeerFailure == "" {
		r.PeerFailures = 0
	}
	r.SinceMs, r.Pass, r.Requested, r.Unknown, r.Failure = r.Pass.StartedMs, Pass{}, false, false, ""
	return true
}

// FinishEmpty completes a pass that has no records to read.
func (r *Replica) FinishEmpty(nowMs int64) {
	r.Pass, r.Uncompared = Pass{StartedMs: nowMs}, false
	r.Finish()
}

// Check records that the derived files below a segment are intact.
func (r *Replica) Check(base kafka.Offset) {
	if r.Pass.ReadAll() {
		r.Pass.Checked = base
	}
}

// Fail ends an attempt. The replica keeps its age. The next attempt continues the pass, unless its records are due again.
func (r *Replica) Fail(reason string, nowMs, intervalMs int64) {
	if r.Requested, r.Failure = false, reason; intervalMs > 0 && nowMs-r.Pass.StartedMs > intervalMs {
		r.Pass = Pass{}
	}
}

// MismatchWith returns the range of the mismatch with a peer, or no range.
func (r *Replica) MismatchWith(peer kafka.BrokerID) []scrubbing.Range {
	for _, m := range r.Mismatches {
		if m.Peer == peer {
			return []scrubbing.Range{m.Range}
		}
	}
	return nil
}

// Compared records the conflicts with a peer in a range, and reports whether they open a mismatch. A pass moves upward, so it resolves a mismatch from its
// start.
func (r *Replica) Compared(peer kafka.BrokerID, compared scrubbing.Range, conflicts []scrubbing.Range) (opened bool) {
	var open scrubbing.Range
	i := slices.IndexFunc(r.Mismatches, func(m Mismatch) bool { return m.Peer == peer })
	if i >= 0 {
		if open = r.Mismatches[i].Range; compared.From <= open.From {
			open.From = max(open.From, compared.To)
		}
		r.Mismatches = slices.Delete(r.Mismatches, i, i+1)
	}
	for _, c := range conflicts {
		if open.From >= open.To {
			open = c
		}
		open = span(open, c)
	}
	if open.From < open.To {
		r.Mismatches = append(r.Mismatches, Mismatch{Peer: peer, Range: open})
	}
	return i < 0 && len(conflicts) > 0
}

// DropObsolete forgets the mismatches and failed comparisons with brokers that are no longer replicas, and the mismatches in records
// that are no longer local.
func (r *Replica) DropObsolete(replicas []kafka.BrokerID, localStart kafka.Offset) {
	r.Mismatches = slices.DeleteFunc(r.Mismatches, func(m Mismatch) bool { return m.To <= localStart || !slices.Contains(replicas, m.Peer) })
	if r.PeerFailure != "" && !slices.ContainsFunc(replicas, func(id kafka.BrokerID) bool { return strings.HasPrefix(r.PeerFailure, peerPrefix(id)) }) {
		r.PeerFailure = ""
	}
}

// peerPrefix is the start of a PeerFailure. The stored state identifies the peer only by this text.
func peerPrefix(peer kafka.BrokerID) string { return "broker " + strconv.Itoa(int(peer)) + ": " }
