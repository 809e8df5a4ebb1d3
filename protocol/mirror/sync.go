package mirror

import "kvorum/internal/kafka"

// SyncRequest is the document of a SyncMirror request, which makes a broker contact the source.
type SyncRequest struct {
	Mirror string `json:"mirror"`
	// Preflight, which any broker serves, checks a planned mirror and changes nothing. Without it, the request must go to the mirror's coordinator, which
	// synchronizes immediately, even if the mirror is paused. Other brokers respond with NOT_COORDINATOR.
	Preflight *PreflightRequest `json:"preflight,omitempty"`
	// Topics limits AcceptConfigs and SyncResult.Ends. If it is empty, they cover all topics that are being mirrored.
	Topics []string `json:"topics,omitempty"`
	// AcceptConfigs applies the configs that wait for confirmation.
	AcceptConfigs bool `json:"accept_configs,omitempty"`
	// LogStarts, which the coordinator sends to a leader, lets that broker follow the source's log start offsets. The broker does nothing else.
	LogStarts []LogStart `json:"log_starts,omitempty"`
}

// LogStart is the offset below which neither the source nor a mirrored group needs the records of a partition.
type LogStart struct {
	TopicID   kafka.TopicID     `json:"topic_id"`
	Partition kafka.PartitionID `json:"partition"`
	// LeaderEpoch is the epoch in which the groups were read. A leader in another epoch ignores the offset.
	LeaderEpoch kafka.LeaderEpoch `json:"leader_epoch"`
	Offset      kafka.Offset      `json:"offset"`
}

// Subject describes the request for the audit log.
func (r SyncRequest) Subject() string {
	switch {
	case r.Preflight != nil:
		return "preflight " + r.Mirror
	case len(r.LogStarts) > 0:
		return "follow-log-start " + r.Mirror
	case r.AcceptConfigs:
		return "accept-configs " + r.Mirror
	}
	return "sync " + r.Mirror
}

// PreflightRequest describes a mirror before it is created or updated.
type PreflightRequest struct {
	Settings Settings `json:"settings"`
	// Credentials is nil to use the stored credentials of an existing mirror, which requires Settings.Source to be unchanged.
	Credentials Credentials `json:"credentials"`
}

// SyncResult is the document of a SyncMirror response. It has either Preflight, or Status and Ends.
type SyncResult struct {
	Preflight *Preflight  `json:"preflight,omitempty"`
	Status    *SyncStatus `json:"status,omitempty"`
	// Ends was read from the source after the group offsets had been copied. A partition whose offsets could not be read is missing.
	Ends []SourceEnd `json:"ends,omitempty"`
}

// SourceEnd is the end of a partition in the source cluster.
type SourceEnd struct {
	Topic            string            `json:"topic"`
	Partition        kafka.PartitionID `json:"partition"`
	HighWatermark    kafka.Offset      `json:"high_watermark"`
	LastStableOffset kafka.Offset      `json:"last_stable_offset"`
}

// Preflight is what a broker found out about the source of a planned mirror.
type Preflight struct {
	SourceClusterID string           `json:"source_cluster_id"`
	Topics          []PreflightTopic `json:"topics"`
	Groups          int              `json:"groups"`
	// BytesPerSecond is the rate of a short test fetch, or 0 if there was too little data to measure.
	BytesPerSecond int64     `json:"bytes_per_second,omitempty"`
	Findings       []Finding `json:"findings,omitempty"`
	// Matched describes what each pattern selects, except for the topics that Topics lists.
	Matched []string `json:"matched,omitempty"`
	// Unmatched describes the patterns, and the names in them, that select nothing.
	Unmatched []string `json:"unmatched,omitempty"`
	// NotCopied describes what the destination will lack even if the mirror has no finding.
	NotCopied []string `json:"not_copied,omitempty"`
}

// PreflightTopic is a source topic that the pattern selects.
type PreflightTopic struct {
	Name       string        `json:"name"`
	ID         kafka.TopicID `json:"id"`
	Partitions int           `json:"partitions"`
	Records    int64         `json:"records"`
	// Bytes is the size of one replica, or -1 if it is unknown. Estimated is true if the size was derived from a sample.
	Bytes     int64 `json:"bytes"`
	Estimated bool  `json:"estimated,omitempty"`
}

// SyncStatus is the outcome of the latest synchronization.
type SyncStatus struct {
	// SucceededMs is when a synchronization last completed without Error, and OffsetsMs is when the offsets of all groups were last copied. Both are 0 if
	// that has not happened under this coordinator.
	SucceededMs int64 `json:"succeeded_ms"`
	OffsetsMs   int64 `json:"offsets_ms"`
	// Error is why the latest synchronization failed. ErrorMs is how long synchronizations have been failing.
	Error    string    `json:"error,omitempty"`
	ErrorMs  int64     `json:"error_ms,omitempty"`
	Groups   []Group   `json:"groups,omitempty"`
	Findings []Finding `json:"findings,omitempty"`
}

// Group is the outcome for one group that has offsets in mirror topics, or that has only configs.
type Group struct {
	Name   string   `json:"name"`
	Topics []string `json:"topics"`
	// Active is true if the group has members in the source cluster.
	Active bool `json:"active,omitempty"`
	// Clamped is the number of offsets that were lowered to the end of the mirrored log.
	Clamped int `json:"clamped,omitempty"`
	// Skipped is why offsets or configs of the group were not copied, or empty.
	Skipped string `json:"skipped,omitempty"`
	// Unread is true if the source did not return all offsets of the group. The group may then have offsets in more than Topics.
	Unread bool `json:"unread,omitempty"`
}

// FindingKind classifies a Finding.
type FindingKind string

// The kinds of findings.
const (
	MissingPermission FindingKind = "missing-permission"
	UnsupportedConfig FindingKind = "unsupported-config"
	// TopicExists means that the destination has an unrelated topic with the same name. The source topic is not mirrored.
	TopicExists FindingKind = "topic-exists"
	// TopicRejected means that the destination's controller has rejected the topic or a change to it.
	TopicRejected   FindingKind = "topic-rejected"
	SourceDeleted   FindingKind = "source-deleted"
	SourceRecreated FindingKind = "source-recreated"
	// ConfigPending means that a changed config would delete records, and waits for confirmation.
	ConfigPending FindingKind = "config-pending"
	// TieredSource, which only a preflight reports, means that the source topic may retain more data than the destination's disks can hold.
	TieredSource FindingKind = "tiered-source"
	// ACLNotCopied means that ACLs of the source are missing at the destination.
	ACLNotCopied FindingKind = "acl-not-copied"
	// ACLNotAtSource means that a mirrored topic or group has ACLs that the source does not have, and that the mirror may not delete.
	ACLNotAtSource FindingKind = "acl-not-at-source"
	// OffsetsNotCopied means that the copying of some groups' offsets has been failing for a while.
	OffsetsNotCopied FindingKind = "offsets-not-copied"
	// GroupConfigsNotCopied means that configs of some groups are missing at the destination, or may be.
	GroupConfigsNotCopied FindingKind = "group-configs-not-copied"
	// GroupConfigsUnread means that the source does not disclose the configs of classic groups. Such configs have no effect until a group changes its protocol.
	GroupConfigsUnread FindingKind = "group-configs-unread"
	// GroupNotAtSource, which only a requested synchronization reports, means that the source no longer has offsets that were copied earlier.
	GroupNotAtSource FindingKind = "group-not-at-source"
	// LogStartNotFollowed means that a failure keeps the destination from deleting the records that the source has deleted.
	LogStartNotFollowed FindingKind = "log-start-not-followed"
	// LimitExceeded means that the mirror or its list of findings is incomplete because of a limit.
	LimitExceeded FindingKind = "limit-exceeded"
)

// Incomplete reports whether a finding of this kind means that the destination lacks something that the mirror is meant to copy.
func (k FindingKind) Incomplete() bool {
	switch k {
	case MissingPermission, TopicExists, TopicRejected, SourceRecreated, ACLNotCopied, OffsetsNotCopied, GroupConfigsNotCopied, LimitExceeded:
		return true
	}
	return false
}

// Finding is something about a mirror that an operator should know.
type Finding struct {
	Kind FindingKind `json:"kind"`
	// Topic is empty if the finding is not about one topic.
	Topic   string `json:"topic,omitempty"`
	Message string `json:"message"`
}
