package admin

import (
	"context"

	"kvorum/admin/clone"
)

// TopicClone is a plan to copy a topic to another name or another cluster. See [clone.Topic].
type TopicClone = clone.Topic

// ClonePartition is one partition of a TopicClone. See [clone.Partition].
type ClonePartition = clone.Partition

// PlanClone plans a copy of topic to the topic name in target, which may be c itself. See [clone.PlanTopic].
func (c *Cluster) PlanClone(ctx context.Context, topic string, target *Cluster, name string, replicas int) (*TopicClone, error) {
	return clone.PlanTopic(ctx, c, topic, target, name, replicas)
}

// FoundBy is the method that translated an offset in a source topic to an offset in its copy. See [clone.FoundBy].
type FoundBy = clone.FoundBy

const (
	// FoundByOffset means that source and target are the same topic, so the offset is unchanged.
	FoundByOffset FoundBy = clone.FoundByOffset
	// FoundByRecord means that the copy contains the group's next record or its last consumed record.
	FoundByRecord FoundBy = clone.FoundByRecord
	// FoundByTime means that the copy contains neither record. The result is the first record that is not older.
	FoundByTime FoundBy = clone.FoundByTime
	// FoundNothing means that the source has no records. The result is the start of the copy.
	FoundNothing FoundBy = clone.FoundNothing
)

// ClonedOffset is a planned offset for the target group of a clone. See [clone.Offset].
type ClonedOffset = clone.Offset

// PlanGroupClone translates the committed offsets of group in c for the group name in target, which may be c itself. See [clone.PlanGroup].
func (c *Cluster) PlanGroupClone(ctx context.Context, group string, target *Cluster, name string, topics map[string]string) ([]ClonedOffset, error) {
	return clone.PlanGroup(ctx, c, group, target, name, topics)
}
