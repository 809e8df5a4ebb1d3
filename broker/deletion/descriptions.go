package deletion

import "kvorum/internal/kafka"

// A broker stores these descriptions of the records that it keeps, and sends them to clients as JSON. They are declared here so that a client does not
// depend on the storage engine.

// SetAside describes a copy of records that a replica discarded, or a stray log. Package setaside stores and reads them.
type SetAside struct {
	// ID is derived from the content, so replicas that discard the same records report the same ID. A stray's ID is derived from its path.
	ID        string            `json:"id,omitempty"`
	Topic     string            `json:"topic"`
	TopicID   kafka.TopicID     `json:"topic_id"`
	Partition kafka.PartitionID `json:"partition"`
	// StartOffset is the first offset and EndOffset the offset after the last record.
	StartOffset kafka.Offset `json:"start_offset"`
	EndOffset   kafka.Offset `json:"end_offset"`
	// HighWatermark is the replica's high watermark at that time. The records below it are known to have been committed.
	HighWatermark kafka.Offset `json:"high_watermark"`
	// Committed is true if some of the records are known to have been committed. Such a copy never expires.
	Committed bool `json:"committed"`
	// Bytes is the size of the record batches.
	Bytes     int64 `json:"bytes"`
	CreatedMs int64 `json:"created_ms"`
	// Path is the path of the file, or of the stray's directory, on the broker.
	Path string `json:"path,omitempty"`
	// Stray is nil unless the records are a stray log.
	Stray *StrayDetails `json:"stray,omitempty"`
}

// TopicPartition returns the partition that the records came from.
func (a SetAside) TopicPartition() kafka.TopicPartition {
	return kafka.TopicPartition{Topic: a.Topic, Partition: a.Partition}
}

// StrayDetails is the part of a SetAside that only a stray log has.
type StrayDetails struct {
	Stray
	Directory kafka.DirectoryID `json:"directory"`
	// Tiered is true if earlier records of the log may be in remote storage.
	Tiered bool `json:"tiered,omitempty"`
	// Mirrored is true if the log may have the producer IDs of another cluster.
	Mirrored bool `json:"mirrored,omitempty"`
}

// RetainedLog describes the retained log of a partition whose topic was deleted, including the partition's cluster metadata.
type RetainedLog struct {
	Topic      string            `json:"topic"`
	TopicID    kafka.TopicID     `json:"topic_id"`
	Partition  kafka.PartitionID `json:"partition"`
	Partitions int               `json:"partitions"` // partition count of the topic
	// Configs contains the topic's config overrides.
	Configs map[string]string `json:"configs,omitempty"`
	// MetadataOffset is the offset of the broker's last image that had the topic, or 0 if an earlier release retained the log.
	MetadataOffset kafka.Offset `json:"metadata_offset,omitempty"`

	Replicas       []kafka.BrokerID     `json:"replicas"`
	ISR            []kafka.BrokerID     `json:"isr"`
	LeaderEpoch    kafka.LeaderEpoch    `json:"leader_epoch"`
	PartitionEpoch kafka.PartitionEpoch `json:"partition_epoch"`
	// Adding and Removing are the replicas of a reassignment that was in progress.
	Adding   []kafka.BrokerID `json:"adding,omitempty"`
	Removing []kafka.BrokerID `json:"removing,omitempty"`

	// The offsets of the log at deletion. LogEnd is NoOffset if the log had not been opened since startup.
	LogStart      kafka.Offset `json:"log_start"`
	LogEnd        kafka.Offset `json:"log_end"`
	HighWatermark kafka.Offset `json:"high_watermark"`
	RecoveryPoint kafka.Offset `json:"recovery_point"`
	Size          int64        `json:"size"` // size of the records in bytes
	// Transactions is the number of open transactions at deletion.
	Transactions int `json:"transactions,omitempty"`

	Directory kafka.DirectoryID `json:"directory"`
	// LeftMs is the remaining retention time. It counts down only while the broker runs, so neither a clock jump nor an outage expires the log.
	LeftMs int64 `json:"left_ms"`
	// Synced is true once the entire log has been fsynced after the deletion. Until then, a power loss may lose the end of the log.
	Synced bool `json:"synced"`
	// Whole is true if the files, once synced, are in the same state as after a clean shutdown, so that the log needs no recovery.
	Whole bool `json:"whole"`
}

// Tiered reports whether the topic used tiered storage when it was deleted.
func (k *RetainedLog) Tiered() bool { return kafka.EnablesTiering(k.Configs[kafka.TieringConfig]) }
