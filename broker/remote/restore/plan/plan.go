// Package plan decides what a restore from a bucket contains: the recovery point of each partition, and the metadata of the new cluster. The result
// depends only on the input, so nodes that read the same bucket compute the same plan.
//
//kvorum:pure
package plan

import (
	"errors"
	"fmt"
	"math"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
)

// Plan describes a restore completely. It is stored in the bucket, so that every node restores the same state.
type Plan struct {
	Source Cluster `json:"source"`
	Target Target  `json:"target"`
	// Metadata is the name of the source's metadata backup, and MetadataAtMs is its time.
	Metadata     string `json:"metadata"`
	MetadataAtMs int64  `json:"metadata_at_ms"`
	// LastBackupMs is the latest time in any backup object. It is also the timestamp of the records that the restore writes.
	LastBackupMs int64 `json:"last_backup_ms"`
	// LeaderEpoch is the first leader epoch of every partition.
	LeaderEpoch kafka.LeaderEpoch `json:"leader_epoch"`
	// WithSecrets is true if the secrets in the metadata backup are restored. Missing lists the secrets otherwise, and Decryptable is true if the right
	// key would restore them.
	WithSecrets bool               `json:"with_secrets"`
	Decryptable bool               `json:"decryptable"`
	Missing     format.SecretNames `json:"missing"`
	// Prefixes lists the prefixes that hold the restored segments.
	Prefixes []string `json:"prefixes"`
	// Topics is sorted by name.
	Topics []Topic `json:"topics"`
	// UnknownTopics have segments in the bucket that belong to no partition in the metadata backup.
	UnknownTopics []string `json:"unknown_topics"`
	// UnknownOffsets is the number of offsets that the leaders have reported for partitions that the metadata backup lacks.
	UnknownOffsets int64 `json:"unknown_offsets,omitempty"`
	// Skipped describes the objects that are corrupt or incomplete.
	Skipped []string `json:"skipped"`
	// PausedMirrors were running in the source cluster, and are restored paused.
	PausedMirrors []string `json:"paused_mirrors,omitempty"`
}

// Cluster identifies a cluster and its objects.
type Cluster = format.Cluster

// Target is the new cluster.
type Target struct {
	Cluster
	// Brokers is sorted.
	Brokers []kafka.BrokerID `json:"brokers"`
}

// Origin is the source of a topic's restored records.
type Origin string

// The origins of a topic's records.
const (
	// FromSegments is a tiered topic, whose records stay in the bucket.
	FromSegments Origin = "remote-segments"
	// FromBackup is a topic that is or was compacted, whose records are downloaded.
	FromBackup Origin = "backup"
	// FromNothing is a topic that is restored empty.
	FromNothing Origin = "none"
	// FromManifests is the catalog of remote segments, which is rebuilt.
	FromManifests Origin = "rebuilt"
)

// Topic is the plan for one topic.
type Topic struct {
	Name   string        `json:"name"`
	ID     kafka.TopicID `json:"id"`
	Origin Origin        `json:"origin"`
	// Partitions is indexed by partition ID.
	Partitions []Partition `json:"partitions"`
}

// Partition is the plan for one partition.
type Partition struct {
	RecoveryPoint
	Replicas []kafka.BrokerID `json:"replicas"`
	// Segments holds a SegmentAdded record for each remote segment, in offset order. Its custom metadata locates the objects. Only release 0.9.0 stores
	// this field in a plan.
	Segments [][]byte `json:"segments,omitempty"`
	// SegmentLists replaces Segments, so that a plan stays small. It holds the digests of the objects with those records, in offset order.
	SegmentLists []string `json:"segment_lists,omitempty"`
	// CatalogBytes is an upper estimate of the memory that each broker needs for the segments.
	CatalogBytes int64 `json:"catalog_bytes,omitempty"`
	// Tip is the record of the segment whose leader epochs and producer state the log starts with.
	Tip []byte `json:"tip,omitempty"`
	// Generation is the backup of a compacted partition.
	Generation *format.Generation `json:"generation,omitempty"`
}

// RecoveryPoint describes what remains of a partition.
type RecoveryPoint struct {
	// Start and End delimit the restored offsets. End is exclusive.
	Start kafka.Offset `json:"start_offset"`
	End   kafka.Offset `json:"end_offset"`
	// TimeMs is the time up to which the partition is restored, in Unix milliseconds, or -1 if it is unknown or nothing is restored.
	TimeMs int64 `json:"time_ms"`
	// LostOffsets is the number of offsets that are known to be lost: before Start, in holes, from End on, and AbortedRecords. The bucket has no trace
	// of records that were written after the last backup, so they are not counted.
	LostOffsets int64 `json:"lost_offsets"`
	// AbortedRecords is the number of records in the transactions that the restore aborts.
	AbortedRecords int64 `json:"aborted_records,omitempty"`
	// Holes lists the ranges between Start and End that no remote segment holds.
	Holes []Range `json:"holes,omitempty"`
	// OpenTransactions is true if the restore aborts transactions that are open at End.
	OpenTransactions bool `json:"open_transactions,omitempty"`
}

// Range is a range of offsets. End is exclusive.
type Range struct {
	Start kafka.Offset `json:"start_offset"`
	End   kafka.Offset `json:"end_offset"`
}

// Partition returns the identity of one of the topic's partitions in tiered storage.
func (t *Topic) Partition(id int) core.Partition {
	return core.Partition{TopicPartition: kafka.TopicPartition{Topic: t.Name, Partition: kafka.PartitionID(id)}, TopicID: t.ID}
}

// CatalogBytes returns an upper estimate of the memory that each new broker needs for the catalog. It is 0 for a plan of release 0.9.0.
func (p *Plan) CatalogBytes() (sum int64) {
	for _, t := range p.Topics {
		for _, part := range t.Partitions {
			sum += part.CatalogBytes
		}
	}
	return sum
}

// Limit implements format.Document.
func (*Plan) Limit() int { return format.MaxPlanBytes }

// Validate implements format.Document. [Plan.Image] checks in addition that the topics match the metadata backup.
func (p *Plan) Validate() error {
	if !format.IsMetadataName(p.Metadata) || p.LeaderEpoch < 0 || p.LeaderEpoch > math.MaxInt32-jump {
		return errors.New("the name of the metadata backup or the leader epoch is invalid")
	}
	if err := format.ValidateBrokers(p.Target.Brokers); err != nil {
		return err
	}
	for i := range p.Topics {
		t := &p.Topics[i]
		if !validTopicName(t.Name) || i > 0 && p.Topics[i-1].Name >= t.Name || len(t.Partitions) == 0 {
			return fmt.Errorf("topic %.250q has an invalid name or no partitions, or is out of order", t.Name)
		}
		for id := range t.Partitions {
			if err := t.Partitions[id].validate(t.Partition(id)); err != nil {
				return fmt.Errorf("partition %d of topic %s: %w", id, t.Name, err)
			}
		}
	}
	return nil
}

func (p *Partition) validate(id core.Partition) error {
	if len(p.Replicas) == 0 || (len(p.Segments)+len(p.SegmentLists) == 0) != (p.Tip == nil) || p.Tip != nil && p.Generation != nil {
		return errors.New("it has no replicas, or an inconsistent source of records")
	}
	if g := p.Generation; g != nil {
		if g.Key != (format.Key{TopicID: id.TopicID, Partition: id.Partition}) || g.Start != p.Start || g.End != p.End {
			return errors.New("its backup belongs to another partition or range")
		}
		return g.Validate()
	}
	if p.Tip != nil {
		if err := validateSegments(id, append([][]byte{p.Tip}, p.Segments...)); err != nil {
			return err
		}
	}
	return format.ValidateRange(p.Start, p.End)
}

// SegmentOf decodes Tip or an element of Segments. The plan must be valid.
func SegmentOf(encoded []byte) core.Segment {
	r, _ := core.DecodeRecord(encoded)
	return r.Segment
}
