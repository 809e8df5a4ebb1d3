package admin

import (
	"context"

	"kvorum/admin/internal/clone"
)

// TopicClone is a plan to copy a topic to another name or another cluster. The copy has the same configs and partitions, and the same records in the
// same order, with their keys, values, headers and timestamps. Records of aborted transactions are omitted. Offsets differ if the source does not
// start at offset 0 or has gaps. See [clone.Topic].
type TopicClone = clone.Topic

// ClonePartition is one partition of a TopicClone. See [clone.Partition].
type ClonePartition = clone.Partition

// PlanClone plans a copy of topic to the topic name in target, which may be c itself. Pass -1 for replicas to keep the replication factor of the
// source. Call Run on the result to make the copy.
func (c *Cluster) PlanClone(ctx context.Context, topic string, target *Cluster, name string, replicas int) (*TopicClone, error) {
	return clone.PlanTopic(ctx, c.conn, topic, target.conn, name, replicas)
}

// FoundBy is the method that translated an offset in a source topic to an offset in its copy.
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

// ClonedOffset is a planned offset for the target group of a clone. Old and New refer to the target group. See [clone.Offset].
type ClonedOffset = clone.Offset

// PlanGroupClone translates the committed offsets of group in c for the group name in target, which may be c itself. Commit the result with
// target.Seek. topics maps each topic to include to its name in target; nil means all topics under the same names.
//
// The target group must have no members. Topics that target lacks are reported as Failures, and the other topics are still planned.
func (c *Cluster) PlanGroupClone(ctx context.Context, group string, target *Cluster, name string, topics map[string]string) ([]ClonedOffset, error) {
	return clone.PlanGroup(ctx, c.conn, group, target.conn, name, topics)
}
