// Package mirror defines the JSON documents of the requests that manage mirrors: DescribeMirrors, AlterMirror, SyncMirror and ReportMirror. A mirror
// copies topics from a source cluster with their offsets (docs/internals/design/0023-mirroring.md). The types in this file are also the entries that
// package metadatalog/mirrorstate stores, so their JSON names must not change.
//
//kvorum:pure
package mirror

import "kvorum/internal/kafka"

// Limits on what a cluster mirrors. They bound the metadata and the status documents.
const (
	MaxMirrors    = 32
	MaxTopics     = 10_000
	MaxPartitions = 100_000
	// MaxBatchBytes is the largest record batch that is mirrored.
	MaxBatchBytes = 64 << 20
	// MaxAbortedListed is the number of aborted transactions that a StopPoint lists.
	MaxAbortedListed = 32
)

// Settings are what an operator specifies for a mirror. The patterns are RE2 expressions that must match a whole name. An empty pattern matches nothing.
type Settings struct {
	// Source lists the source cluster's bootstrap servers as HOST:PORT.
	Source        []string `json:"source"`
	Topics        string   `json:"topics"`
	ExcludeTopics string   `json:"exclude_topics,omitempty"`
	// Groups selects the groups whose offsets and configs are copied.
	Groups        string `json:"groups,omitempty"`
	ExcludeGroups string `json:"exclude_groups,omitempty"`
	// ACLs is true if the ACLs of the mirrored topics and groups are copied.
	ACLs bool `json:"acls,omitempty"`
	// FollowLogStart selects the mirror topics whose log start offsets follow the source.
	FollowLogStart string `json:"follow_log_start,omitempty"`
	// BytesPerSecond limits what all brokers together fetch from the source. 0 means no limit.
	BytesPerSecond int64 `json:"bytes_per_second,omitempty"`
	// ReplicationFactor applies to new mirror topics. 0 means default.replication.factor.
	ReplicationFactor int16 `json:"replication_factor,omitempty"`
}

// Credentials are the Apache Kafka client properties for connecting to the source, such as security.protocol and sasl.jaas.config. A value may contain
// config provider placeholders, which each broker resolves. No response includes them.
type Credentials map[string]string

// Mirror is the definition and the state of a mirror.
type Mirror struct {
	Settings
	// SourceClusterID is the ID that the source had when the mirror was created. Brokers fetch from no other cluster. It is empty if the source has no ID.
	SourceClusterID string `json:"source_cluster_id,omitempty"`
	// Paused stops all fetching and synchronization.
	Paused bool `json:"paused,omitempty"`
	// Unstarted is true if the mirror was created paused and has not been resumed, so that its topics have no mirrored records.
	Unstarted bool `json:"unstarted,omitempty"`
	// Ended is true once the mirror was promoted or failed over as a whole. It then adds no topics.
	Ended     bool   `json:"ended,omitempty"`
	Principal string `json:"principal"`
	CreatedMs int64  `json:"created_ms"`
	// ReversalOf is the CreatedMs of the source cluster's mirror that this mirror reverses, or 0. It orders the mirrors of two clusters without comparing
	// their clocks.
	ReversalOf int64 `json:"reversal_of,omitempty"`
	// Only, unless it is empty, lists the only topics that the patterns select. The reversal of single topics sets it. It is sorted.
	Only []string `json:"only,omitempty"`
}

// Phase is the stage of a mirror topic's life. A topic passes through the phases in order, and only Promoted accepts writes.
type Phase string

// The phases.
const (
	// Mirroring topics are fetched from the source.
	Mirroring Phase = "mirroring"
	// Sealing topics are not fetched. Each leader aborts the open transactions, and reports its StopPoint.
	Sealing Phase = "sealing"
	// Promoted topics are ordinary topics. Their entries remain as a record until the mirror or the topic is deleted.
	Promoted Phase = "promoted"
)

// Topic is the state of a mirror topic, which has the same name as its source topic.
type Topic struct {
	// Name makes the metadata history readable, because the entry's key is the topic's ID.
	Name   string `json:"name,omitempty"`
	Mirror string `json:"mirror"`
	// SourceID is the topic's ID in the source cluster, or zero if the source does not report IDs.
	SourceID kafka.TopicID `json:"source_id"`
	Phase    Phase         `json:"phase"`
	// SinceMs is when the phase began.
	SinceMs int64 `json:"since_ms"`
	// Failover is true if sealing was requested without waiting for the source.
	Failover bool `json:"failover,omitempty"`
	Paused   bool `json:"paused,omitempty"`
	// ResetProducers is set when the sealing begins. Without it, a leader of release 0.10.0 appends a producer barrier instead of requesting a
	// kafka.ProducerReset.
	ResetProducers bool `json:"reset_producers,omitempty"`
	// Round increases with each Join of the topic in either cluster. Like Mirror.ReversalOf, it shows which cluster has mirrored the topic last.
	Round int `json:"round,omitempty"`
	// Unstarted is true if the topic has not been resumed since its Join.
	Unstarted bool `json:"unstarted,omitempty"`
	// Attempt increases with each resume, which makes the leaders retry the partitions that have stopped.
	Attempt int `json:"attempt,omitempty"`
	// Configs holds the source's values of the followed configs, as of their last synchronization. A config is written only if its value at the source
	// changes, so that an operator's override at the destination lasts.
	Configs map[string]string `json:"configs,omitempty"`
	// ACLs holds a digest of each ACL that the mirror has created on the topic and may delete. A promotion empties it. After a failover, it only serves to
	// delete those ACLs together with the topic.
	ACLs []string `json:"acls,omitempty"`
}

// Partition is the state of a partition of a mirror topic. Most partitions have none until they are sealed.
type Partition struct {
	// AcceptGapAt is the log end offset from which the leader may skip to the source's log start offset. It is 0 in a new partition whose
	// first records had already been deleted at the source.
	AcceptGapAt *kafka.Offset `json:"accept_gap_at,omitempty"`
	Truncate    *Truncation   `json:"truncate,omitempty"`
	Stop        *StopPoint    `json:"stop,omitempty"`
	Suspect     *Suspicion    `json:"suspect,omitempty"`
}

// Suspicion records that compaction may have left a log with other keys than its source. Either the source has removed records that may have been
// tombstones before they were mirrored, or the log was truncated after its diverged records may have replaced earlier records. A leader stores it before
// it changes the log.
type Suspicion struct {
	// EndOffset is the offset up to which the leader mirrors without another report. A comparison must reach it to refute the suspicion.
	EndOffset kafka.Offset `json:"end_offset"`
	// Repairable is true if the log can only have too many records, so that each replica can repair itself by dropping those that the source lacks.
	Repairable bool `json:"repairable,omitempty"`
	// Repaired lists the replicas that have done so. The suspicion ends with the last one.
	Repaired []kafka.BrokerID `json:"repaired,omitempty"`
}

// Recopy marks a truncation that removes a whole log, which is then copied again from the source's log start offset.
type Recopy struct {
	// EndOffset is the offset up to which the old log had the source's offsets. Group offsets up to it remain valid while the log is shorter.
	EndOffset kafka.Offset `json:"end_offset"`
	SinceMs   int64        `json:"since_ms"`
}

// Truncation is an operator's instruction to set aside and remove the records from Offset on that were appended before LeaderEpoch. The controller starts
// that leader epoch in the batch that stores the instruction, so the instruction cannot apply to records that are mirrored afterward.
type Truncation struct {
	Offset      kafka.Offset      `json:"offset"`
	LeaderEpoch kafka.LeaderEpoch `json:"leader_epoch"`
	Recopy      *Recopy           `json:"recopy,omitempty"`
}

// StopPoint is where the mirroring of a partition ended. After a failover, it is the recovery point.
type StopPoint struct {
	// EndOffset is the offset after the last mirrored record.
	EndOffset kafka.Offset `json:"end_offset"`
	// TimestampMs is the largest timestamp in the last mirrored batch, or -1.
	TimestampMs int64 `json:"timestamp_ms"`
	// SourceEndOffset is the source's high watermark as the leader last saw it, or -1 if the leader never reached the source.
	SourceEndOffset kafka.Offset `json:"source_end_offset"`
	// AbortedCount is the number of transactions that were open and were aborted. Aborted lists at most MaxAbortedListed of them.
	AbortedCount int           `json:"aborted_count,omitempty"`
	Aborted      []Transaction `json:"aborted,omitempty"`
	// ProducerCount is the number of transactional producers that the partition knew. Producers lists at most MaxAbortedListed of them, the latest first.
	ProducerCount int        `json:"producer_count,omitempty"`
	Producers     []Producer `json:"producers,omitempty"`
}

// Producer is a transactional producer. Its last transactions can be committed in one partition and be missing from another.
type Producer struct {
	ID kafka.ProducerID `json:"id"`
	// LastMs is the timestamp of its last batch or marker.
	LastMs int64 `json:"last_ms"`
}

// Transaction identifies a transaction in one partition.
type Transaction struct {
	ProducerID kafka.ProducerID `json:"producer_id"`
	// FirstOffset is -1 if it is unknown.
	FirstOffset kafka.Offset `json:"first_offset"`
}
