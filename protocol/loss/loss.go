// Package loss defines a known loss of committed records or audit events, and the JSON documents of the requests that report, list, accept and clear
// losses. Package metadatalog/losses stores them (docs/operate/losses.md).
//
//kvorum:pure
package loss

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
)

// Cause is the kind of a loss. The values are stored and must not change.
type Cause string

// The causes of a loss.
const (
	// UnacceptedTail is a partition that stays offline because its best log lacks records at its end. The entry ends when the partition has a leader.
	UnacceptedTail Cause = "unaccepted-tail"
	// LostTail is a partition that has continued without the records at the end of its log.
	LostTail Cause = "lost-tail"
	// UnacceptedGap is a partition that stays offline because its best log is incomplete. The entry ends when the partition has a leader.
	UnacceptedGap Cause = "unaccepted-gap"
	// IncompleteLog is a partition that has continued with a log in which any record from some offset on may be missing.
	IncompleteLog Cause = "incomplete-log"
	// UncleanElection is an election that gave up replicas which may have had more records.
	UncleanElection Cause = "unclean-election"
	// SkippedRecords is a corrupt range that an operator has replaced with empty batches.
	SkippedRecords Cause = "skipped-records"
	// RemoteSegment is a remote segment with a missing or corrupt object.
	RemoteSegment Cause = "remote-segment"
	// AuditEvents is a node that has dropped audit events.
	AuditEvents Cause = "audit-events"
)

// Unaccepted reports whether an entry with the cause keeps its partition offline.
func (c Cause) Unaccepted() bool { return c != c.AfterElection() }

// AfterElection returns the cause that an unaccepted loss has once the partition has continued. It returns any other cause unchanged.
func (c Cause) AfterElection() Cause {
	switch c {
	case UnacceptedTail:
		return LostTail
	case UnacceptedGap:
		return IncompleteLog
	}
	return c
}

// BeforeElection is the inverse of AfterElection.
func (c Cause) BeforeElection() Cause {
	switch c {
	case LostTail:
		return UnacceptedTail
	case IncompleteLog:
		return UnacceptedGap
	}
	return c
}

// Key identifies an entry. It has a node if the cause is AuditEvents, and a partition otherwise.
type Key struct {
	Cause     Cause             `json:"cause"`
	TopicID   kafka.TopicID     `json:"topic_id,omitzero"`
	Partition kafka.PartitionID `json:"partition"`
	Node      kafka.NodeID      `json:"node"`
}

// String returns the stored form of the key.
func (k Key) String() string {
	return fmt.Sprintf("%s:%s:%d:%d", k.Cause, k.TopicID, k.Partition, k.Node)
}

// ParseKey is the inverse of Key.String.
func ParseKey(text string) (Key, error) {
	fields := strings.Split(text, ":")
	if len(fields) != 4 {
		return Key{}, errors.New("the key does not have the form CAUSE:TOPIC_ID:PARTITION:NODE")
	}
	topic, topicErr := kafka.ParseUUID(fields[1])
	partition, partitionErr := strconv.ParseInt(fields[2], 10, 32)
	node, nodeErr := strconv.ParseInt(fields[3], 10, 32)
	return Key{Cause(fields[0]), topic, kafka.PartitionID(partition), kafka.NodeID(node)}, cmp.Or(topicErr, partitionErr, nodeErr)
}

// Loss covers all losses with one Key.
type Loss struct {
	Key
	// Topic is the name that the topic had. The loss outlives the topic.
	Topic string `json:"topic,omitempty"`
	// From is the first affected offset, and To is the exclusive end. Either is kafka.NoOffset if it is unknown. At the end of a log, To is only a lower
	// bound, because no replica records every commit.
	From kafka.Offset `json:"from"`
	To   kafka.Offset `json:"to"`
	// FirstMs and LastMs are the wall-clock times at which the first and the latest loss were found.
	FirstMs int64 `json:"first_ms"`
	LastMs  int64 `json:"last_ms"`
	// Accepted is set in an unaccepted entry between the operator's request and the election.
	Accepted bool `json:"accepted,omitempty"`
	// OutdatedCopy is set in an unaccepted entry if the only in-sync replica has registered with a copy of its files. No log can then prove its end.
	OutdatedCopy bool `json:"outdated_copy,omitempty"`
	// LeaderEpoch is the epoch in which the partition of an unaccepted entry has no leader. After an election, it is the last epoch before the latest one.
	LeaderEpoch kafka.LeaderEpoch `json:"leader_epoch,omitempty"`
	// Overtaken is true if an unaccepted entry no longer keeps its partition offline, because the topic was deleted or a controller that does not know the
	// table has elected a leader. The loss then counts as one with the cause Cause.AfterElection. The field is derived from the metadata, and is not stored.
	Overtaken bool `json:"overtaken,omitempty"`
}

// As returns the same records as a loss with another cause.
func (l Loss) As(cause Cause) Loss {
	l.Cause = cause
	return Loss{Key: l.Key, Topic: l.Topic, From: l.From, To: l.To, FirstMs: l.FirstMs, LastMs: l.LastMs, LeaderEpoch: l.LeaderEpoch}
}

// OfRecords returns a loss of a partition's records. An end that is not after from counts as unknown.
func OfRecords(cause Cause, topic kafka.TopicID, p kafka.TopicPartition, from, to kafka.Offset, nowMs int64) Loss {
	if to <= from {
		to = kafka.NoOffset
	}
	return Loss{Key: Key{cause, topic, p.Partition, -1}, Topic: p.Topic, From: from, To: to, FirstMs: nowMs, LastMs: nowMs}
}

// OfAuditEvents returns a node's loss of audit events.
func OfAuditEvents(node kafka.NodeID, nowMs int64) Loss {
	return Loss{Key: Key{Cause: AuditEvents, Partition: -1, Node: node}, From: kafka.NoOffset, To: kafka.NoOffset, FirstMs: nowMs, LastMs: nowMs}
}

// Merge returns the loss that covers l and another one with the same key. Merging a loss again changes nothing, so a report can be repeated.
func (l Loss) Merge(other Loss) Loss {
	l.From, l.To = min(l.From, other.From), max(l.To, other.To)
	l.FirstMs, l.LastMs = min(l.FirstMs, other.FirstMs), max(l.LastMs, other.LastMs)
	l.LeaderEpoch = max(l.LeaderEpoch, other.LeaderEpoch)
	return l
}

// Subject names the partition or the node.
func (l Loss) Subject() string {
	if l.Cause == AuditEvents {
		return fmt.Sprintf("node %d", l.Node)
	}
	return kafka.TopicPartition{Topic: l.Topic, Partition: l.Partition}.String()
}

// Offsets describes the affected offsets. It returns "" if they are unknown.
func (l Loss) Offsets() string {
	switch {
	case l.From == kafka.NoOffset:
		return ""
	case l.To == kafka.NoOffset:
		return fmt.Sprintf("%d and later", l.From)
	case l.Cause == SkippedRecords || l.Cause == RemoteSegment:
		return fmt.Sprintf("%d to %d", l.From, l.To-1)
	}
	return fmt.Sprintf("%d to at least %d", l.From, l.To-1)
}

// Tail is a replica's evidence that its log has lost records at its end. Both offsets come from checkpoints, so more records may be missing.
type Tail struct {
	// Committed is an offset that the high watermark had reached.
	Committed kafka.Offset `json:"committed"`
	// Flushed is an offset up to which the log was flushed, or kafka.NoOffset if the checkpoints are lost too.
	Flushed kafka.Offset `json:"flushed"`
	// Manifest is the last edit of the log's manifest if its directory went missing after a clean shutdown, at which the log ended at Flushed. Otherwise it is
	// zero. Log reports omit it.
	Manifest ManifestEdit `json:"manifest,omitzero"`
}

// ManifestEdit identifies an edit in the manifest of one replica's log. Copies of the directory share the ID, and a rebuilt manifest has another one.
type ManifestEdit struct {
	ID       uint64 `json:"id"`
	Sequence uint64 `json:"sequence"`
}

// UnknownTail is the evidence of a replica that has lost its log together with its checkpoints.
var UnknownTail = Tail{Flushed: kafka.NoOffset}

// Merge returns the evidence of two successive losses of one replica.
func (t Tail) Merge(other Tail) Tail {
	merged := Tail{Committed: max(t.Committed, other.Committed), Flushed: max(t.Flushed, other.Flushed)}
	if t.Flushed == kafka.NoOffset || other.Flushed == kafka.NoOffset {
		merged.Flushed = kafka.NoOffset
	}
	return merged
}

// HasFlushed reports whether a log with the given end offset is known to have every record that was flushed.
func (t Tail) HasFlushed(end kafka.Offset) bool {
	return t.Flushed != kafka.NoOffset && end >= t.Flushed
}

// Gap is a replica's evidence that its log is incomplete: it has a gap that nothing explains, has diverged, or lacks the state of its remote records.
type Gap struct {
	// From is the offset from which records may be missing, and End is the log end offset.
	From, End kafka.Offset
	// Committed is the replica's high watermark.
	Committed kafka.Offset
}
