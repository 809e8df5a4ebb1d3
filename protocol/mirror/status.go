package mirror

import "kvorum/internal/kafka"

// Query is the document of a DescribeMirrors request.
type Query struct {
	// Mirror selects one mirror. If it is empty, all mirrors are described.
	Mirror string `json:"mirror,omitempty"`
	// OmitPartitions leaves out the partitions and the stop points, which make up most of a large response.
	OmitPartitions bool `json:"omit_partitions,omitempty"`
}

// Description is the document of a DescribeMirrors response. It has the metadata as the responding broker knows it, and the status of that broker's work.
// A client combines the descriptions from all brokers.
type Description struct {
	Broker kafka.BrokerID `json:"broker"`
	// MetadataOffset tells which broker has the latest metadata.
	MetadataOffset kafka.Offset   `json:"metadata_offset"`
	Mirrors        []MirrorStatus `json:"mirrors"`
}

// MirrorStatus describes one mirror.
type MirrorStatus struct {
	Name string `json:"name"`
	Mirror
	// Coordinator is the broker that synchronizes topics, configs, group offsets and ACLs, or -1 if no broker is available.
	Coordinator kafka.BrokerID `json:"coordinator"`
	// Sync is set only by the coordinator.
	Sync *SyncStatus `json:"sync,omitempty"`
	// BrokerBytes counts what the responding broker has appended for the mirror since the broker started. It does not decrease when leadership moves.
	BrokerBytes int64 `json:"broker_bytes"`
	// TopicStatuses is sorted by name.
	TopicStatuses []TopicStatus `json:"topic_statuses"`
}

// TopicStatus describes one mirror topic.
type TopicStatus struct {
	Name string `json:"name"`
	Topic
	PartitionCount int `json:"partition_count"`
	// Partitions has the partitions that the responding broker leads, unless the topic is promoted.
	Partitions []PartitionStatus `json:"partitions,omitempty"`
	// Stops has the partitions that are sealed.
	Stops map[kafka.PartitionID]StopPoint `json:"stops,omitempty"`
	// Suspects has the partitions with a Suspicion, in any phase.
	Suspects map[kafka.PartitionID]Suspicion `json:"suspects,omitempty"`
	// Recopies has the end offset of each partition's Recopy, in any phase.
	Recopies map[kafka.PartitionID]kafka.Offset `json:"recopies,omitempty"`
}

// State is what a leader is doing with a mirrored partition.
type State string

// The states in which a partition needs no operator.
const (
	// StateVerifying means that the leader compares the end of its log with the source before it appends. It does so after each leader change or reconnect.
	StateVerifying State = "verifying"
	StateMirroring State = "mirroring"
	StatePaused    State = "paused"
	// StateRetrying means that the source or the local log has returned an error that may be temporary, such as a failed authentication.
	StateRetrying State = "retrying"
	StateSealing  State = "sealing"
)

// StateSuspect replaces StateMirroring while a partition has a Suspicion. The partition is still mirrored, but cannot be promoted.
const StateSuspect State = "suspect"

// The states in which a partition has stopped until an operator resumes it.
const (
	// StateDiverged means that the local log has records that the source does not have, from DivergedAt on.
	StateDiverged State = "diverged"
	// StateGap means that the source has deleted the records from EndOffset to SourceStartOffset before they were mirrored.
	StateGap State = "gap"
	// StateSourceRecreated means that the source topic has another ID than the topic that was mirrored.
	StateSourceRecreated State = "source-recreated"
	// StateInvalidBatch means that the next batch is corrupt, too large, or in an unsupported format.
	StateInvalidBatch State = "invalid-batch"
)

// Stopped reports whether a partition in this state waits for an operator.
func (s State) Stopped() bool {
	return s == StateDiverged || s == StateGap || s == StateSourceRecreated || s == StateInvalidBatch
}

// PartitionStatus is a leader's status of a mirrored partition.
type PartitionStatus struct {
	Partition   kafka.PartitionID `json:"partition"`
	LeaderEpoch kafka.LeaderEpoch `json:"leader_epoch"`
	State       State             `json:"state"`
	// Error explains StateRetrying and the stopped states.
	Error string `json:"error,omitempty"`
	// ErrorMs is how long the partition has had an error without interruption.
	ErrorMs       int64        `json:"error_ms,omitempty"`
	StartOffset   kafka.Offset `json:"start_offset"`
	EndOffset     kafka.Offset `json:"end_offset"`
	HighWatermark kafka.Offset `json:"high_watermark"`
	// SourceStartOffset and SourceEndOffset are the source's log start offset and high watermark as last seen, or -1.
	SourceStartOffset kafka.Offset `json:"source_start_offset"`
	SourceEndOffset   kafka.Offset `json:"source_end_offset"`
	// LagRecords is the number of offsets between the high watermark and SourceEndOffset, or -1 if it is unknown.
	LagRecords int64 `json:"lag_records"`
	// LagMs is the time since the partition last had all records of the source. If it has not had them under this leader, LagMs is the age of the last
	// mirrored batch. It is -1 if both are unknown. Unlike LagRecords, it grows while the source is unreachable.
	LagMs            int64 `json:"lag_ms"`
	OpenTransactions int   `json:"open_transactions,omitempty"`
	// DivergedAt is set in StateDiverged.
	DivergedAt *kafka.Offset `json:"diverged_at,omitempty"`
	// Bytes counts what this leader has appended.
	Bytes int64 `json:"bytes"`
	// Throttled is true if a quota at the source has recently delayed a fetch.
	Throttled bool `json:"throttled,omitempty"`
}
