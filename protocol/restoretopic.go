package protocol

import "kvorum/internal/kafka"

// RestoredTopic is the document of a RestoreTopic request. It describes the deleted topic as it should be recreated.
type RestoredTopic struct {
	Name string `json:"name"`
	// Replace is the ID of the topic that currently has the name, which is deleted atomically with the restore. It is zero if there is no such topic.
	Replace    kafka.TopicID       `json:"replace,omitzero"`
	TopicID    kafka.TopicID       `json:"topic_id"`
	Configs    map[string]string   `json:"configs,omitempty"`
	Partitions []RestoredPartition `json:"partitions"` // indexed by partition
	// CompareLogs is true if the ISRs are only the client's estimate. If possible, the controller then elects each leader by unclean recovery.
	CompareLogs bool `json:"compare_logs,omitempty"`
}

// RestoredPartition is a partition of a RestoredTopic. ISR lists the replicas whose logs hold all committed records; the other replicas start empty.
// The epochs are the values from before the deletion.
type RestoredPartition struct {
	Replicas       []kafka.BrokerID     `json:"replicas"`
	ISR            []kafka.BrokerID     `json:"isr"`
	Directories    []kafka.DirectoryID  `json:"directories"` // parallel to Replicas; zero if unknown
	LeaderEpoch    kafka.LeaderEpoch    `json:"leader_epoch"`
	PartitionEpoch kafka.PartitionEpoch `json:"partition_epoch"`
	// Adding and Removing are the replicas of a reassignment that was in progress.
	Adding   []kafka.BrokerID `json:"adding,omitempty"`
	Removing []kafka.BrokerID `json:"removing,omitempty"`
	// ResetOffset is the log end offset if the partition needs a producer reset, because a mirror has written to it. Otherwise it is 0.
	ResetOffset kafka.Offset `json:"reset_offset,omitempty"`
}

// DeletedTopicsQuery is the document of a DeletedTopics request. The broker responds with a list of storage.Kept.
type DeletedTopicsQuery struct {
	Do      DeletedTopicsAction `json:"do"`
	TopicID kafka.TopicID       `json:"topic_id,omitzero"`
}

// DeletedTopicsAction is the action that a broker performs on the logs of retained topics.
type DeletedTopicsAction string

// The actions of a DeletedTopics request.
const (
	ListDeleted  DeletedTopicsAction = "list"
	HoldDeleted  DeletedTopicsAction = "hold" // postpone the removal of a topic's logs for several minutes
	PurgeDeleted DeletedTopicsAction = "purge"
)
