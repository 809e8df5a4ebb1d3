package format

import (
	"errors"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// The objects that record a restore, below the root of the restored cluster.
const (
	// PlanDir holds plans, named by their digest.
	PlanDir = "restore/plans/"
	// SegmentListDir holds the lists of remote segments that plans refer to, named by their digest.
	SegmentListDir = "restore/segments/"
	// PlanVoteDir records which plan each node uses, in empty objects named NODE-DIGEST.
	PlanVoteDir = "restore/nodes/"
	// FinalizedName is an empty object that exists once every source of the cluster has a SuccessorName object.
	FinalizedName = "restore/finalized"
)

// SuccessorName is the object, below the root of a source, that names the restored cluster that has taken over the source's segments.
const SuccessorName = "successor"

// Cluster identifies a cluster and its objects.
type Cluster struct {
	ID     string `json:"cluster_id"`
	Prefix string `json:"prefix"`
}

// Limit implements Document.
func (*Cluster) Limit() int { return 64 << 10 }

// Validate implements Document.
func (c *Cluster) Validate() error {
	if c.ID == "" || len(c.ID) > kafka.MaxClusterID {
		return errors.New("the cluster ID is empty or too long")
	}
	return nil
}

// The entry in the metadata of a restored cluster that holds the source's cluster ID.
const restoreResource, sourceKey = "restore", "source.cluster.id"

// RestoredRecord returns the metadata record that marks a cluster as restored from another one.
func RestoredRecord(sourceID string) record.Record {
	return &record.ConfigRecord{ResourceType: int8(image.ResourceController), ResourceName: restoreResource, Name: sourceKey, Value: &sourceID}
}

// Restored reports whether an image has the entry that RestoredRecord writes.
func Restored(im *image.Image) bool {
	_, found := im.ConfigValue(image.Resource{Type: image.ResourceController, Name: restoreResource}, sourceKey)
	return found
}
