package mirror

import (
	"slices"

	"kvorum/internal/kafka"
)

// Action is the operation of an AlterMirror request.
type Action string

// The actions.
const (
	// Create stores a new mirror from Settings, Credentials, SourceClusterID and ReversalOf. It starts paused if Paused is set.
	Create Action = "create"
	// Update replaces Settings, Credentials or both.
	Update Action = "update"
	// Adopt turns the existing topics in Sources into mirror topics, and starts a new leader epoch in their partitions.
	Adopt Action = "adopt"
	// Join is like Adopt for a mirror that may be running or may have ended. The adopted topics are paused, and Topics becomes the mirror's Only.
	Join Action = "join"
	// Pause and Resume apply to Topics, or to the whole mirror. Resume also retries stopped partitions, and stores AcceptGaps and Truncate.
	Pause  Action = "pause"
	Resume Action = "resume"
	// Promote and Failover start the sealing of Topics, or of all topics. Neither can be undone. The controller cannot see the source, so the client must
	// make the checks of a planned promotion first.
	Promote  Action = "promote"
	Failover Action = "failover"
	// Delete removes a mirror that has only promoted topics, which remain.
	Delete Action = "delete"
)

// Change is the document of an AlterMirror request. The request's subject must be Subject().
type Change struct {
	Action Action `json:"action"`
	Mirror string `json:"mirror"`
	// Topics is empty if the action applies to the whole mirror.
	Topics   []string  `json:"topics,omitempty"`
	Settings *Settings `json:"settings,omitempty"`
	// Credentials is nil if an update retains the stored credentials.
	Credentials     Credentials       `json:"credentials"`
	SourceClusterID string            `json:"source_cluster_id,omitempty"`
	ReversalOf      int64             `json:"reversal_of,omitempty"`
	Paused          bool              `json:"paused,omitempty"`
	Sources         []SourceTopic     `json:"sources,omitempty"`
	AcceptGaps      []PartitionOffset `json:"accept_gaps,omitempty"`
	Truncate        []PartitionOffset `json:"truncate,omitempty"`
	// AcceptKeys, in a resume, removes each Suspicion that still has the given offset as its EndOffset.
	AcceptKeys []PartitionOffset `json:"accept_keys,omitempty"`
	// Checked, unless it is nil, lists the topics that the client has checked for the promotion of a whole mirror. The controller responds with
	// INVALID_UPDATE_VERSION if another topic is being mirrored.
	Checked      []string `json:"checked,omitzero"`
	ValidateOnly bool     `json:"validate_only,omitempty"`
}

// Subject describes the change for the audit log. It is empty for a change that is only validated.
func (c Change) Subject() string {
	if c.ValidateOnly {
		return ""
	}
	return string(c.Action) + " " + c.Mirror
}

// PartitionOffset is an offset in a partition.
type PartitionOffset struct {
	Topic     string            `json:"topic"`
	Partition kafka.PartitionID `json:"partition"`
	Offset    kafka.Offset      `json:"offset"`
	// LeaderEpoch, in a truncation, is the leader epoch in which the divergence was seen. The controller ignores the truncation if it has stored one since
	// then, so a repeated request cannot remove records that were mirrored in between. If LeaderEpoch is nil, the truncation always applies.
	LeaderEpoch *kafka.LeaderEpoch `json:"leader_epoch,omitempty"`
	// Recopy, in a truncation, removes the whole log. Offset then becomes Recopy.EndOffset.
	Recopy bool `json:"recopy,omitempty"`
}

// SourceTopic describes a topic of the source cluster.
type SourceTopic struct {
	Name string `json:"name"`
	// ID is zero if the source does not report IDs.
	ID         kafka.TopicID `json:"id"`
	Partitions int           `json:"partitions"`
	// Configs becomes Topic.Configs. Nil retains the stored values.
	Configs map[string]string `json:"configs,omitempty"`
	// Trimmed lists the partitions of a new topic that are not known to start at offset 0. Their logs may begin at the source's log start offset.
	Trimmed []kafka.PartitionID `json:"trimmed,omitempty"`
	// Round becomes Topic.Round in a Join.
	Round int `json:"round,omitempty"`
	// Set lists the topic configs to write at the destination.
	Set map[string]string `json:"set,omitempty"`
}

// Report is the document of a ReportMirror request, which a broker sends to the active controller. A broker may repeat a report.
type Report struct {
	Mirror string `json:"mirror"`
	// Topics lists source topics whose mirror topics need to be created, to get more partitions, or to get other configs.
	Topics []SourceTopic `json:"topics,omitempty"`
	// Sealed lists partitions whose in-sync replicas have the sealed log. A topic is promoted in the batch that stores its last StopPoint.
	Sealed []SealedPartition `json:"sealed,omitempty"`
	// Groups lists the group entries to store, and ForgetGroups names the entries to remove.
	Groups       []GroupEntry `json:"groups,omitempty"`
	ForgetGroups []string     `json:"forget_groups,omitempty"`
	// Suspects lists partitions that wait for a Suspicion to be stored.
	Suspects []SuspectPartition `json:"suspects,omitempty"`
	// Repaired lists the replicas that have dropped the records that the source lacks.
	Repaired []RepairedReplica `json:"repaired,omitempty"`
	// TopicACLs holds the next values of Topic.ACLs.
	TopicACLs map[kafka.TopicID][]string `json:"topic_acls,omitempty"`
}

// Essentials returns r without the details of stop points and suspicions that a controller of release 0.10.0 rejects.
func (r Report) Essentials() Report {
	r.Sealed, r.Suspects = slices.Clone(r.Sealed), slices.Clone(r.Suspects)
	for i := range r.Sealed {
		r.Sealed[i].ProducerCount, r.Sealed[i].Producers = 0, nil
	}
	for i := range r.Suspects {
		r.Suspects[i].Repairable = false
	}
	return r
}

// RepairedReplica reports a repair. The controller ignores it unless it covers the stored Suspicion.
type RepairedReplica struct {
	TopicID   kafka.TopicID     `json:"topic_id"`
	Partition kafka.PartitionID `json:"partition"`
	Broker    kafka.BrokerID    `json:"broker"`
	EndOffset kafka.Offset      `json:"end_offset"`
}

// SuspectPartition reports a Suspicion. The controller ignores a report from an earlier leader epoch.
type SuspectPartition struct {
	TopicID     kafka.TopicID     `json:"topic_id"`
	Partition   kafka.PartitionID `json:"partition"`
	LeaderEpoch kafka.LeaderEpoch `json:"leader_epoch"`
	Suspicion
}

// SealedPartition reports that a partition has been sealed.
type SealedPartition struct {
	TopicID   kafka.TopicID     `json:"topic_id"`
	Partition kafka.PartitionID `json:"partition"`
	// LeaderEpoch is the reporting leader's epoch. The controller ignores a report from an earlier epoch.
	LeaderEpoch kafka.LeaderEpoch `json:"leader_epoch"`
	StopPoint
	// ResetOffset is the log end offset if the partition needs a producer reset, and otherwise 0.
	ResetOffset kafka.Offset `json:"reset_offset,omitempty"`
}

// MaxReported limits the length of each list in a Report.
const MaxReported = 500

// ReportResult is the document of a ReportMirror response.
type ReportResult struct {
	// Rejected maps the name of each rejected topic to the reason.
	Rejected map[string]string `json:"rejected,omitempty"`
}
