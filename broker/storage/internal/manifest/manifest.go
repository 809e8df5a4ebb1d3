// Package manifest defines the state of one log as the entries of an edit log (docs/internals/formats/manifest.md). Package storage decides when an entry
// changes and when it must be durable, and compares the other files with the entries.
package manifest

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/internal/editlog"
	"kvorum/internal/kafka"
)

// Manifest is the manifest of one partition directory. It is safe for concurrent use.
type Manifest struct{ *editlog.File }

// The keys of the entries that describe the log as a whole. The entries of single files have the file's name as their key.
const (
	topicKey      = "topic"
	closedKey     = "closed"
	deletionsKey  = "deletions"
	tieringKey    = "tiering"
	incompleteKey = "incomplete"
	removedKey    = "removed"
	sparseKey     = "sparse"
	truncatedKey  = "truncated"
	mirroredKey   = "mirrored"
	originKey     = "origin"
)

// Lasting reports whether an entry is kept when the rest of a manifest is discarded. Such an entry either cannot become outdated, or is evidence of a loss.
func Lasting(key string) bool {
	return key == topicKey || key == mirroredKey || key == incompleteKey || strings.HasPrefix(key, string(Corrupt))
}

// TopicID returns the copy of the ID in partition.metadata.
func (m *Manifest) TopicID() (kafka.TopicID, bool) {
	id, err := kafka.ParseUUID(m.Get(topicKey))
	return id, err == nil && !id.IsZero()
}

// SetTopicID records the ID in partition.metadata.
func (m *Manifest) SetTopicID(id kafka.TopicID) { m.Hint(topicKey, id.String()) }

// Set is a set of offsets with one entry each.
type Set string

const (
	// Listed has the base offsets of the segments that must exist: the active one, and those that have batches or await their repair.
	Listed Set = "segment/"
	// Rolled has the end offsets of the rolled segments that are not flushed yet.
	Rolled Set = "rolled/"
	// Corrupt has the first offset of each corrupt range.
	Corrupt Set = "corrupt/"
)

func (s Set) key(at kafka.Offset) string { return string(s) + strconv.FormatInt(int64(at), 10) }

// Add adds an offset to a set.
func (m *Manifest) Add(s Set, at kafka.Offset) { m.Set(s.key(at), "1") }

// Remove removes an offset from a set.
func (m *Manifest) Remove(s Set, at kafka.Offset) { m.Delete(s.key(at)) }

// Has reports whether a set has an offset.
func (m *Manifest) Has(s Set, at kafka.Offset) bool { return m.Get(s.key(at)) != "" }

// All returns the offsets of a set in ascending order.
func (m *Manifest) All(s Set) (all []kafka.Offset) {
	for _, text := range m.Keys(string(s)) {
		if at, err := strconv.ParseInt(text, 10, 64); err == nil {
			all = append(all, kafka.Offset(at))
		}
	}
	slices.Sort(all)
	return all
}

// Deletions returns the log start offset with its proofs, and the progress of compaction. A log that has never lacked a record needs no such entry.
func (m *Manifest) Deletions() (deletion.State, bool) {
	data, _ := hex.DecodeString(m.Get(deletionsKey)) // ParseNote rejects what is left of a malformed value.
	note, err := deletion.ParseNote(data)
	return note.State, err == nil
}

// SetDeletions sets the result of Deletions.
func (m *Manifest) SetDeletions(s deletion.State) {
	m.Set(deletionsKey, hex.EncodeToString(deletion.Note{State: s}.Append(nil)))
}

// Tiering tells whether the records before the first segment may be in remote storage.
type Tiering string

const (
	// Untiered logs start in their segments.
	Untiered Tiering = ""
	// Tiered logs may start before their first segment.
	Tiered Tiering = "tiered"
	// Presumed logs were imported with a start before their first segment, and wait for the metadata to tell why (see tier.Presumed).
	Presumed Tiering = "presumed"
)

// Tiering returns the log's Tiering.
func (m *Manifest) Tiering() Tiering { return Tiering(m.Get(tieringKey)) }

// SetTiering sets the log's Tiering.
func (m *Manifest) SetTiering(t Tiering) { m.Set(tieringKey, string(t)) }

func (m *Manifest) offset(key string) (kafka.Offset, bool) {
	n, ok := m.Numbers(key, 1)
	return kafka.Offset(n[0]), ok
}

// Incomplete returns the offset from which the log is known not to continue the partition's history, and whether there is one.
func (m *Manifest) Incomplete() (kafka.Offset, bool) { return m.offset(incompleteKey) }

// MarkIncomplete lowers the result of Incomplete to an offset. Calls must not overlap.
func (m *Manifest) MarkIncomplete(at kafka.Offset) {
	if old, ok := m.Incomplete(); !ok || at < old {
		m.Set(incompleteKey, fmt.Sprint(int64(at)))
	}
}

// MarkComplete undoes MarkIncomplete.
func (m *Manifest) MarkComplete() { m.Delete(incompleteKey) }

// RemovedEnd returns the base offset below which retention has removed the segments, or 0. A power loss can bring some of their files back.
func (m *Manifest) RemovedEnd() kafka.Offset {
	end, _ := m.offset(removedKey)
	return end
}

// SetRemovedEnd sets the result of RemovedEnd.
func (m *Manifest) SetRemovedEnd(end kafka.Offset) { m.Set(removedKey, fmt.Sprint(int64(end))) }

// DeleteRemovedEnd undoes SetRemovedEnd, so that the log can start again at a lower offset.
func (m *Manifest) DeleteRemovedEnd() { m.Delete(removedKey) }

// SparseEnd returns the offset up to which gaps are legal.
func (m *Manifest) SparseEnd() kafka.Offset {
	end, _ := m.offset(sparseKey)
	return end
}

// SetSparseEnd sets the result of SparseEnd.
func (m *Manifest) SetSparseEnd(end kafka.Offset) { m.Set(sparseKey, fmt.Sprint(int64(end))) }

// HasTruncated reports whether a truncation has removed batches without an fsync of their segment.
func (m *Manifest) HasTruncated() bool { return m.Get(truncatedKey) != "" }

// Truncated returns the base offset and the leader epoch of the first of those batches.
func (m *Manifest) Truncated() kafka.EpochOffset {
	n, _ := m.Numbers(truncatedKey, 2)
	return kafka.EpochOffset{Offset: kafka.Offset(n[0]), Epoch: kafka.LeaderEpoch(n[1])}
}

// SetTruncated sets the result of Truncated.
func (m *Manifest) SetTruncated(b kafka.EpochOffset) {
	m.Set(truncatedKey, fmt.Sprint(int64(b.Offset), int32(b.Epoch)))
}

// DeleteTruncated undoes SetTruncated.
func (m *Manifest) DeleteTruncated() { m.Delete(truncatedKey) }

// Mirrored reports whether the log may have the producer IDs of another cluster.
func (m *Manifest) Mirrored() bool { return m.Get(mirroredKey) != "" }

// MarkMirrored sets the result of Mirrored.
func (m *Manifest) MarkMirrored() { m.Set(mirroredKey, "1") }

// descriptionKey is followed by the name of a directory.
const descriptionKey = "as/"

// IsDescription reports whether an entry is a Description.
func IsDescription(key string) bool { return strings.HasPrefix(key, descriptionKey) }

// Description returns what the broker knows about a retained log or a stray whose directory has a name, or "".
func (m *Manifest) Description(dir string) string { return m.Get(descriptionKey + dir) }

// SetDescription sets the result of Description.
func (m *Manifest) SetDescription(dir, text string) { m.Set(descriptionKey+dir, text) }

// KeepDescription removes the descriptions for all other names.
func (m *Manifest) KeepDescription(dir string) {
	for _, other := range m.Keys(descriptionKey) {
		if other != dir {
			m.Hint(descriptionKey+other, "")
		}
	}
}

// Closed describes a log at a clean shutdown.
type Closed struct {
	End, HighWatermark kafka.Offset
	// HasSnapshot is false if the log needed no producer snapshot.
	HasSnapshot bool
}

// Closed returns the entry of a clean shutdown at which the log had the given end offset.
func (m *Manifest) Closed(end kafka.Offset) (Closed, bool) {
	n, ok := m.Numbers(closedKey, 3)
	c := Closed{End: kafka.Offset(n[0]), HighWatermark: kafka.Offset(n[1]), HasSnapshot: n[2] == 1}
	return c, ok && c.End == end
}

// SetClosed records a clean shutdown.
func (m *Manifest) SetClosed(c Closed) {
	m.Hint(closedKey, fmt.Sprint(int64(c.End), int64(c.HighWatermark), flag(c.HasSnapshot)))
}

// DeleteClosed removes the entry of a clean shutdown.
func (m *Manifest) DeleteClosed() { m.Delete(closedKey) }

// Origin tells why a manifest does not describe its log fully yet. Opening the log completes the manifest, and then sets the origin to Own.
type Origin int8

const (
	// Own means that the manifest is authoritative.
	Own Origin = iota
	// Foreign means that Apache Kafka or an early release wrote the log last, so that its files have no checksums.
	Foreign
	// Converted means that the entries come from the files of an earlier release, and that a file without a checksum must not be trusted.
	Converted
	// Lost means that the previous manifest was missing, corrupt or older than the journal expects.
	Lost
	// Visited means that another program has written the log since, so that the entries are outdated.
	Visited
)

// Origin returns the manifest's origin, and the offset in the name of a converted log's start file or kafka.NoOffset.
func (m *Manifest) Origin() (_ Origin, startFile kafka.Offset) {
	n, ok := m.Numbers(originKey, 2)
	if !ok {
		return Own, kafka.NoOffset
	}
	return Origin(n[0]), kafka.Offset(n[1])
}

// IsLost reports whether the origin is Lost.
func (m *Manifest) IsLost() bool { origin, _ := m.Origin(); return origin == Lost }

// SetOrigin sets the results of Origin.
func (m *Manifest) SetOrigin(o Origin, startFile kafka.Offset) {
	if o == Own {
		m.Delete(originKey)
		return
	}
	m.Set(originKey, fmt.Sprint(int(o), int64(startFile)))
}

// Expectation is what the journal of a log directory knows about the manifest of one log. The zero value expects nothing.
type Expectation struct {
	// Position is an edit that was durable. FirstSegment and LastSegment are the lowest and the highest listed base offsets then, or NoOffset.
	editlog.Position
	FirstSegment, LastSegment kafka.Offset
	// Required is true if this release has written the log, so that it has a manifest once it has been flushed. Otherwise a log without one is imported.
	Required bool
}

// Expectation returns what a journal may expect of the manifest.
func (m *Manifest) Expectation() Expectation {
	x := Expectation{Position: m.Durable(), FirstSegment: kafka.NoOffset, LastSegment: kafka.NoOffset}
	if listed := m.All(Listed); len(listed) > 0 {
		x.FirstSegment, x.LastSegment = listed[0], listed[len(listed)-1]
	}
	return x
}
