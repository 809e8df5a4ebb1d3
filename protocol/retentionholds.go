package protocol

import "kvorum/internal/kafka"

// MaxRetentionHoldTopics limits the topics in a DescribeRetentionHolds or AlterRetentionHolds request, and in a response.
const MaxRetentionHoldTopics = 1000

// RetentionHoldsQuery is the document of a DescribeRetentionHolds request.
type RetentionHoldsQuery struct {
	// Topics selects topics by name. If it is empty, all held topics are selected.
	Topics []string `json:"topics,omitempty"`
	// From is the Next of the previous response.
	From string `json:"from,omitempty"`
}

// RetentionHolds is the document of a DescribeRetentionHolds response. Its topics are ordered by name.
type RetentionHolds struct {
	Topics []HeldTopic `json:"topics"`
	// Next is the name of the first topic that did not fit, or "" if the list is complete.
	Next string `json:"next,omitempty"`
}

// NamedTopic identifies a topic by both its name and its ID.
type NamedTopic struct {
	Name string        `json:"name"`
	ID   kafka.TopicID `json:"id"`
}

// HeldTopic is a topic whose retention and compaction are suspended, with the configs that apply after its release.
type HeldTopic struct {
	NamedTopic
	Cause          string `json:"cause"`
	CleanupPolicy  string `json:"cleanup_policy"`
	RetentionMs    int64  `json:"retention_ms"`
	RetentionBytes int64  `json:"retention_bytes"`
	PartitionCount int    `json:"partition_count"`
	// Partitions holds the partitions that their leaders have measured.
	Partitions []HeldPartition `json:"partitions"`
}

// HeldPartition is what a release would do to the leader's replica of a partition. Records are counted by their offsets, so the counts include transaction
// markers and the gaps that earlier compactions left.
type HeldPartition struct {
	Partition kafka.PartitionID `json:"partition"`
	// Records and Bytes measure the whole log, including its remote tier.
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`
	// ExpiredRecords and ExpiredBytes measure the prefix that is beyond the retention limits.
	ExpiredRecords int64 `json:"expired_records"`
	ExpiredBytes   int64 `json:"expired_bytes"`
	// CompactableRecords and CompactableBytes measure the rest of the log if the topic is compacted.
	CompactableRecords int64 `json:"compactable_records"`
	CompactableBytes   int64 `json:"compactable_bytes"`
}

// RetentionHoldsChange is the document of an AlterRetentionHolds request. Exactly one of HoldAll and Release is set. The response has no document.
type RetentionHoldsChange struct {
	// HoldAll holds every existing user topic, in preparation for restoring cluster-wide retention configs from a backup.
	HoldAll      bool         `json:"hold_all,omitempty"`
	Release      []NamedTopic `json:"release,omitempty"`
	ValidateOnly bool         `json:"validate_only,omitempty"`
}

// Subject returns the subject of the request. It is empty if the request only validates the change.
func (c RetentionHoldsChange) Subject() string {
	switch {
	case c.ValidateOnly:
		return ""
	case c.HoldAll:
		return "hold"
	}
	return "release"
}
