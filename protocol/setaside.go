package protocol

import "kvorum/internal/kafka"

// SetAsideAction is the operation of a SetAsideRecords request.
type SetAsideAction string

// The actions of a SetAsideRecords request.
const (
	// ListSetAside returns the broker's copies as a JSON list of storage.SetAside.
	ListSetAside SetAsideAction = "list"
	// ReadSetAside returns a part of a copy's record batches in the Data of the response.
	ReadSetAside SetAsideAction = "read"
	// DeleteSetAside deletes a copy. The Subject of the request must be the copy's ID, for the audit log.
	DeleteSetAside SetAsideAction = "delete"
	// ListStrays is like ListSetAside for the broker's stray logs. ReadSetAside and DeleteSetAside accept their IDs too.
	ListStrays SetAsideAction = "list-strays"
	// PrepareAdoption makes the broker use the stray logs with the given IDs when their partitions are assigned to it.
	PrepareAdoption SetAsideAction = "prepare-adoption"
	// ListPurgedTopics returns the broker's purges as a JSON list of logdirs.PurgedTopic. A broker that may have missed a purge sends it.
	ListPurgedTopics SetAsideAction = "list-purged-topics"
	// DescribeProofs returns the LogProofs of a replica. A broker that has a stray log or set-aside records of the partition sends it.
	DescribeProofs SetAsideAction = "describe-proofs"
)

// LogProofs is what a replica can prove about the records before its log start offset. The zero value proves nothing.
type LogProofs struct {
	// Requested is the offset below which an explicit request has deleted the records.
	Requested kafka.Offset `json:"requested"`
	// Erased is the offset below which a client has deleted the records of the leader epochs up to ErasedEpoch.
	Erased      kafka.Offset      `json:"erased,omitempty"`
	ErasedEpoch kafka.LeaderEpoch `json:"erased_epoch,omitempty"`
	// Size is the size of the local records from the log start offset on.
	Size int64 `json:"size"`
}

// SetAsideQuery is the document of a SetAsideRecords request.
type SetAsideQuery struct {
	Action SetAsideAction `json:"action"`
	// ID identifies the copy to read or delete.
	ID string `json:"id,omitempty"`
	// IDs identifies the stray logs of PrepareAdoption.
	IDs []string `json:"ids,omitempty"`
	// Position is the byte offset in the copy's record batches at which a read starts.
	Position int64 `json:"position,omitempty"`
	// TopicID and Partition identify the replica of DescribeProofs.
	TopicID   kafka.TopicID     `json:"topic_id,omitzero"`
	Partition kafka.PartitionID `json:"partition,omitempty"`
}
