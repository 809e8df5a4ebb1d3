package core

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/owntag"
)

// SetNote adds a note to the tagged fields of a partition in a Fetch request or response.
func SetNote(tags *kmsg.Tags, n deletion.Note) { tags.Set(owntag.DeletionNote, n.Append(nil)) }

// NoteIn returns the note in the tagged fields of a partition, or nil if there is none. A malformed note is returned as one that proves nothing, because
// its absence would mean that the sender's log start offset needs no proof.
func NoteIn(tags *kmsg.Tags) *deletion.Note {
	if tags.Len() == 0 {
		return nil
	}
	value, ok := protocol.Tagged(tags, owntag.DeletionNote)
	if !ok {
		return nil
	}
	n, _ := deletion.ParseNote(value)
	return &n
}

// Gaps is what a leader says about the gaps in the records of a response.
type Gaps struct {
	// Known is false for Apache Kafka and release 0.10.0, whose gaps are all taken to be legal. Otherwise only those up to SparseEnd are.
	Known     bool
	SparseEnd kafka.Offset
}

// SetSparseEnd adds the leader's sparse end to the tagged fields of a Fetch response and of one of its partitions, whose records start at an offset.
func SetSparseEnd(response, partition *kmsg.Tags, sparseEnd, from kafka.Offset) {
	if response.Set(owntag.SparseEnd, nil); sparseEnd > from {
		partition.Set(owntag.SparseEnd, binary.BigEndian.AppendUint64(nil, uint64(sparseEnd)))
	}
}

// GapsIn returns what SetSparseEnd has added.
func GapsIn(response, partition *kmsg.Tags) (g Gaps) {
	_, g.Known = protocol.Tagged(response, owntag.SparseEnd)
	if value, ok := protocol.Tagged(partition, owntag.SparseEnd); ok && len(value) >= 8 {
		g.SparseEnd = kafka.Offset(binary.BigEndian.Uint64(value))
	}
	return g
}

// recentMs is the age up to which a follower's own clock dates the arrival of records well enough.
const recentMs = 5000

// SetArrival adds the time by which a partition's records had reached the cluster to its tagged fields, so that copying does not restart their retention.
func SetArrival(partition *kmsg.Tags, arrivalMs, nowMs int64) {
	if arrivalMs > 0 && nowMs-arrivalMs > recentMs {
		partition.Set(owntag.Arrival, binary.BigEndian.AppendUint64(nil, uint64(arrivalMs)))
	}
}

// ArrivalIn returns what SetArrival has added, or 0.
func ArrivalIn(partition *kmsg.Tags) int64 {
	if value, _ := protocol.Tagged(partition, owntag.Arrival); len(value) >= 8 {
		return max(int64(binary.BigEndian.Uint64(value)), 0)
	}
	return 0
}
