package scrubbing

import "kvorum/internal/kafka"

// MaxFindLive limits Compare.FindLive.
const MaxFindLive = 100

// History is what a replica knows about the compaction of its partition.
type History struct {
	// CompactedEnd is the offset below which there is evidence that some replica may have been compacted. It outlasts a change of the cleanup policy.
	CompactedEnd kafka.Offset `json:"compacted_end,omitempty"`
	// TrackedFrom is the lowest log end offset at which a scrubber has seen an in-sync replica. The history of earlier records is unknown.
	TrackedFrom kafka.Offset `json:"tracked_from,omitempty"`
}

// Merge combines the knowledge of two replicas. The cleanup policy belongs to the topic, so the earliest tracking applies to both.
func (h History) Merge(other History) History {
	return History{CompactedEnd: max(h.CompactedEnd, other.CompactedEnd), TrackedFrom: min(h.TrackedFrom, other.TrackedFrom)}
}

// UncompactedFrom returns the offset from which compaction cannot explain a gap.
func (h History) UncompactedFrom() kafka.Offset { return max(h.CompactedEnd, h.TrackedFrom) }

// Compare is the document of a CompareReplica request. The receiver scrubs a range of its replica and returns a Summary. Both brokers must be in the ISR.
type Compare struct {
	History
	Sender      kafka.BrokerID    `json:"sender"`
	TopicID     kafka.TopicID     `json:"topic_id"`
	Partition   kafka.PartitionID `json:"partition"`
	LeaderEpoch kafka.LeaderEpoch `json:"leader_epoch"`
	// Read is the range to scrub.
	Read Range `json:"read"`
	// Comparable is the part of Read that is local and committed on the sender.
	Comparable Range `json:"comparable"`
	// ListBatches requests the input of the digest, in the Data of the response.
	ListBatches bool `json:"list_batches,omitempty"`
	// Last is true if the sender's pass ends with this range.
	Last bool `json:"last,omitempty"`
	// Requested is true if an operator waits for the sender's pass, which the receiver then does not limit like a periodic one.
	Requested bool `json:"requested,omitempty"`
	// Reread is true if the read does not count toward the receiver's pass.
	Reread bool `json:"reread,omitempty"`
	// FindLive, if set, lists ascending ranges that the sender lacks. The receiver returns only Summary.Live.
	FindLive []Range `json:"find_live,omitempty"`
	// Missing, if set, is an offset that the receiver lacks although the sender has it. The receiver starts a repair and reads nothing.
	Missing *kafka.Offset `json:"missing,omitempty"`
}

// Summary is the document of a CompareReplica response.
type Summary struct {
	History
	// Next is the first offset that was not read. A broker limits the bytes that it reads for one request.
	Next kafka.Offset `json:"next"`
	// Comparable is the part of the request's comparable range that was read, and is local and committed. Digest covers the batches that overlap it.
	Comparable Range  `json:"comparable"`
	Digest     []byte `json:"digest"`
	// Corrupt lists the known corruption in the range.
	Corrupt []Range `json:"corrupt,omitempty"`
	// CleanedEnd is the offset that this replica's cleaner has reached.
	CleanedEnd kafka.Offset `json:"cleaned_end"`
	// Live lists the ranges of FindLive that contain the latest value of a key.
	Live []Range `json:"live,omitempty"`
}
