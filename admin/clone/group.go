package clone

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/failure"
	"kvorum/admin/groups"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
)

// FoundBy is the method that translated an offset in a source topic to an offset in its copy.
type FoundBy string

const (
	// FoundByOffset means that source and target are the same topic, so the offset is unchanged.
	FoundByOffset FoundBy = "offset"
	// FoundByRecord means that the copy contains the group's next record or its last consumed record.
	FoundByRecord FoundBy = "record"
	// FoundByTime means that the copy contains neither record. The result is the first record that is not older.
	FoundByTime FoundBy = "time"
	// FoundNothing means that the source has no records. The result is the start of the copy.
	FoundNothing FoundBy = "start"
)

// Offset is a planned offset for the target group of a clone. Old and New refer to the target group.
type Offset struct {
	groups.Seek
	// Committed is the committed offset of the source group.
	Committed int64   `json:"committed"`
	FoundBy   FoundBy `json:"found_by"`
}

// PlanGroup translates the committed offsets of group in cl for the group name in the cluster to, which may be cl itself. Commit the result with
// [groups.ResetOffsets]. topics maps each topic to include to its name in that cluster; nil means all topics under the same names.
//
// The target group must have no members. Topics that the target cluster lacks are reported as [failure.Failures], and the other topics are still planned.
func PlanGroup(ctx context.Context, cl connection.Cluster, group string, to connection.Cluster, name string, topics map[string]string) ([]Offset, error) {
	c := conn.Of(cl)
	target := conn.Of(to)
	committed, err := groups.Committed(ctx, c, group)
	if err != nil {
		return nil, err
	}
	if len(committed) == 0 {
		return nil, advice.Errorf(advice.ListGroups, "group %s not found, or it has no committed offsets", group)
	}
	if err := groups.CheckSameKind(ctx, c, group, target, name); err != nil {
		return nil, err
	}
	t := &translation{from: c, to: target, names: maps.Clone(topics), committed: committed}
	if topics == nil {
		t.names = map[string]string{}
		for topic := range committed {
			t.names[topic] = topic
		}
	}
	missing, err := t.inspectTarget(ctx, group, name)
	if err != nil {
		return nil, err
	}
	if len(t.names) == 0 {
		return nil, missing.Err()
	}
	if err := t.find(ctx); err != nil {
		return nil, err
	}
	plan, err := groups.PlanReset(ctx, target, name, nil, groups.SeekTo{Listed: t.offsets()})
	if err != nil {
		return nil, err
	}
	return t.explain(plan), missing.Err()
}

// translation maps committed offsets to the corresponding offsets in copies of the topics.
type translation struct {
	from, to    *conn.Cluster
	sameCluster bool
	names       map[string]string // name of the copy, by source topic
	committed   map[string]map[int32]int64
	found       map[topicpart.Key]translatedOffset // by source partition
}

type translatedOffset struct {
	offset int64
	by     FoundBy
}

// inspectTarget checks the target topics and drops those for which no offsets can be committed.
func (t *translation) inspectTarget(ctx context.Context, group, name string) (failure.Failures, error) {
	sourceMeta, err := t.from.Metadata(ctx, slices.Collect(maps.Keys(t.committed))...)
	if err != nil {
		return nil, err
	}
	targetMeta, err := t.to.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	t.sameCluster = sourceMeta.Cluster == targetMeta.Cluster
	renamed := false
	for topic, copied := range t.names {
		renamed = renamed || topic != copied
	}
	if t.sameCluster && group == name && !renamed {
		return nil, fmt.Errorf("cannot clone group %s onto itself: choose another name or another cluster", group)
	}
	return t.dropUnusable(group, sourceMeta, targetMeta), nil
}

// dropUnusable drops the topics that have no committed offsets or no copy, and returns an error for each.
func (t *translation) dropUnusable(group string, sourceMeta, targetMeta kadm.Metadata) failure.Failures {
	missing := failure.Failures{}
	for topic, copied := range t.names {
		copyOf, has := targetMeta.Topics[copied]
		switch wants := len(sourceMeta.Topics[topic].Partitions); {
		case t.committed[topic] == nil:
			missing[topic] = fmt.Errorf("group %s has no committed offsets for %s", group, topic)
		case !has:
			missing[topic] = fmt.Errorf("skipped %s: target topic %s not found", topic, copied)
		case len(copyOf.Partitions) < wants:
			missing[topic] = fmt.Errorf("skipped %s: target topic %s is not a copy of it: it has %d partitions, expected %d", topic, copied, len(copyOf.Partitions),
				wants)
		default:
			continue
		}
		delete(t.names, topic)
	}
	return missing
}

// offsets returns the translated offsets, keyed by target topic.
func (t *translation) offsets() map[string]map[int32]int64 {
	offsets := map[string]map[int32]int64{}
	for at, found := range t.found {
		topicpart.Put(offsets, t.names[at.Topic], at.Partition, found.offset)
	}
	return offsets
}

// explain adds the source offset and the translation method to each entry of a plan.
func (t *translation) explain(plan []groups.Seek) []Offset {
	bySeek := map[topicpart.Key]topicpart.Key{}
	for at := range t.found {
		bySeek[topicpart.Key{Topic: t.names[at.Topic], Partition: at.Partition}] = at
	}
	cloned := make([]Offset, len(plan))
	for i, s := range plan {
		at := bySeek[topicpart.Key{Topic: s.Topic, Partition: s.Partition}]
		cloned[i] = Offset{Seek: s, Committed: t.committed[at.Topic][at.Partition], FoundBy: t.found[at].by}
	}
	return cloned
}
