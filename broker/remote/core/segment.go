// Package core makes the decisions of tiered storage (KIP-405). It folds the records of __remote_log_metadata into a catalog, determines which remote
// segments belong to a replica's log, and selects the segments to copy and to delete.
package core

import (
	"math"
	"slices"

	"kvorum/internal/kafka"
)

// Partition identifies a partition across deletions of its topic.
type Partition struct {
	kafka.TopicPartition
	TopicID kafka.TopicID
}

// SegmentID identifies one attempt to copy a segment. A retry gets a new ID, so a delayed upload cannot overwrite the objects of a later one.
type SegmentID kafka.UUID

// String returns the 22 characters that Apache Kafka prints for the ID.
func (id SegmentID) String() string { return kafka.UUID(id).String() }

// Notice returns the ID under which a record condemns the segment, and the reverse. That record finishes the deletion of a segment that does not exist,
// so Apache Kafka and earlier releases drop it.
func (id SegmentID) Notice() SegmentID {
	for i := range id {
		id[i] = ^id[i]
	}
	return id
}

// State is the stage of a remote segment's life cycle. The values are stored in __remote_log_metadata.
type State int8

// The states of a remote segment. Only a segment in CopyFinished may be read.
const (
	CopyStarted State = iota
	CopyFinished
	DeleteStarted
	DeleteFinished
)

// Segment describes a remote segment (RemoteLogSegmentMetadata in Apache Kafka). Its slices are never modified.
type Segment struct {
	ID SegmentID
	// Start is the base offset. Last is the last offset, which Apache Kafka calls the end offset.
	Start, Last kafka.Offset
	// MaxTimestampMs is the largest record timestamp. EventMs is the time of the latest change of State, and Broker is the broker that made that change.
	MaxTimestampMs, EventMs int64
	Arrival                 Arrival
	// Epochs lists the leader epochs of the segment in ascending order. The first one begins at Start, or later if DeleteRecords or compaction removed
	// the first records before the copy.
	Epochs []kafka.EpochStart
	// Custom is the storage plugin's own metadata, or nil.
	Custom []byte
	// Size is the size in bytes before compression and encryption.
	Size   int32
	Broker kafka.BrokerID
	State  State
	// TxnIndexEmpty is true if the segment is known to contain no abort marker. Apache Kafka 3.9 never sets it.
	TxnIndexEmpty bool
	// Condemned is true if a broker may delete the segment at any time, because tiered storage was disabled. The segment stays readable. If tiered storage is
	// enabled again, no replica gives up its own copy for it. A broker announces that before it confirms the deletion, so every replica knows in time.
	Condemned bool
}

// LastEpoch returns the leader epoch of the segment's last record.
func (s Segment) LastEpoch() kafka.LeaderEpoch {
	for _, e := range slices.Backward(s.Epochs) {
		if e.Start <= s.Last {
			return e.Epoch
		}
	}
	return kafka.NoEpoch
}

// Arrival is a time by which a segment's records had reached the cluster, in seconds, which keeps a catalog entry small. It is 0 for a segment of Apache Kafka.
type Arrival uint32

func arrivalAt(ms int64) Arrival { return Arrival(min(max(ms+999, 0)/1000, math.MaxUint32)) }

// Ms returns the time in milliseconds.
func (a Arrival) Ms() int64 { return int64(a) * 1000 }

// LastWrittenMs returns the time by which retention judges the segment.
func (s *Segment) LastWrittenMs() int64 { return max(s.MaxTimestampMs, s.Arrival.Ms()) }
