package storage

import (
	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
)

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
	deletion.Stray
	Directory kafka.DirectoryID `json:"directory"`
	// Tiered is true if earlier records of the log may be in remote storage.
	Tiered bool `json:"tiered,omitempty"`
	// Mirrored is true if the log may have the producer IDs of another cluster.
	Mirrored bool `json:"mirrored,omitempty"`
}
