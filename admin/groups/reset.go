package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawgroups"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/offsets"
)

// Seek is a planned change of one partition's committed offset. Old or New is -1 if there is no offset.
type Seek struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Old       int64  `json:"old"`
	New       int64  `json:"new"`

	planned bool // Old was read from the group
}

// SeekTo is the target of an offset reset: a position, the offsets of another group, or explicit offsets. Set one field.
type SeekTo struct {
	At     *offsets.Position
	Group  string
	Listed map[string]map[int32]int64
}

// PlanReset returns the offsets that ResetOffsets would commit. A nil topics means the topics for which the group has committed offsets. It can also plan the
// first offsets of a new group. It fails if the group has members, because they would continue from their positions and overwrite the new offsets.
func PlanReset(ctx context.Context, cl connection.Cluster, group string, topics []string, to SeekTo) ([]Seek, error) {
	c := conn.Of(cl)
	within, cancel := c.Within(ctx)
	defer cancel()
	// A cluster that has never had a group creates the offsets topic on the first request, and has no coordinator until then.
	g, err := describeOne(within, c, group, kerr.CoordinatorNotAvailable)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, groupError("describe", group, err)
	}
	if len(g.Members) > 0 {
		return nil, fmt.Errorf("group %s has active members (state %s): stop them first, or they will overwrite the new offsets", group, g.State)
	}
	old, err := Committed(ctx, c, group)
	if err != nil {
		return nil, err
	}
	target, err := targets(ctx, c, group, old, topics, to)
	if err != nil {
		return nil, err
	}
	plan := []Seek{}
	for topic, partitions := range target {
		if topics != nil && !slices.Contains(topics, topic) {
			continue
		}
		for p, offset := range partitions {
			s := Seek{Topic: topic, Partition: p, Old: -1, New: offset, planned: true}
			if o, ok := old[topic][p]; ok {
				s.Old = o
			}
			plan = append(plan, s)
		}
	}
	if len(plan) == 0 {
		return nil, fmt.Errorf("nothing to commit for group %s: the source has no offsets for the selected topics", group)
	}
	slices.SortFunc(plan, func(a, b Seek) int {
		if n := strings.Compare(a.Topic, b.Topic); n != 0 {
			return n
		}
		return int(a.Partition - b.Partition)
	})
	return plan, nil
}

func targets(
	ctx context.Context, c *conn.Cluster, group string, old map[string]map[int32]int64, topics []string, to SeekTo,
) (map[string]map[int32]int64, error) {
	switch {
	case to.Listed != nil:
		return to.Listed, exist(ctx, c, to.Listed)
	case to.Group != "":
		return Committed(ctx, c, to.Group)
	}
	if topics == nil {
		for t := range old {
			topics = append(topics, t)
		}
	}
	if len(topics) == 0 {
		return nil, advice.Errorf(advice.NameTopics, "group %s not found, or it has no committed offsets: specify the topics to set offsets for", group)
	}
	if err := c.CheckTopics(ctx, topics); err != nil {
		return nil, err
	}
	b, err := rawoffsets.ListBounds(ctx, c, false, topics...)
	if err != nil {
		return nil, err
	}
	return rawoffsets.Resolve(ctx, c, b, *to.At)
}

// Committed returns a group's committed offsets by topic and partition.
func Committed(ctx context.Context, cl connection.Cluster, group string) (map[string]map[int32]int64, error) {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	responses, err := rawgroups.FetchOffsets(ctx, c, group)
	if err == nil {
		err = responses.Error()
	}
	// For a share group, kvorum returns GROUP_ID_NOT_FOUND, and Apache Kafka returns no offsets.
	if errors.Is(err, kerr.GroupIDNotFound) || err == nil && len(responses) == 0 && isShareGroup(ctx, c, group) {
		if shared, err := committedShares(ctx, c, group); err == nil && len(shared) > 0 {
			return shared, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("fetch the offsets of group %s: %w", group, err)
	}
	found := map[string]map[int32]int64{}
	responses.Each(func(r kadm.OffsetResponse) { topicpart.Put(found, r.Topic, r.Partition, r.At) })
	return found, nil
}

// exist returns an error if a listed partition does not exist. No consumer would ever use an offset that is committed for it.
func exist(ctx context.Context, c *conn.Cluster, listed map[string]map[int32]int64) error {
	topics := slices.Sorted(maps.Keys(listed))
	if err := c.CheckTopics(ctx, topics); err != nil {
		return err
	}
	m, err := c.Metadata(ctx, topics...)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		for _, p := range slices.Sorted(maps.Keys(listed[topic])) {
			if _, ok := m.Topics[topic].Partitions[p]; !ok {
				return fmt.Errorf("topic %s has no partition %d", topic, p)
			}
		}
	}
	return nil
}

// unchanged returns an error if the group's offsets have changed since the plan was made.
func unchanged(ctx context.Context, c *conn.Cluster, group string, plan []Seek) error {
	now, err := Committed(ctx, c, group)
	if err != nil {
		return err
	}
	for _, s := range plan {
		is, ok := now[s.Topic][s.Partition]
		if !ok {
			is = -1
		}
		if s.planned && is != s.Old {
			return fmt.Errorf("group %s now has offset %d for %s-%d, but the plan was to reset it from %d to %d: no offsets were changed; check for running "+
				"group members",
				group, is, s.Topic, s.Partition, s.Old, s.New)
		}
	}
	return nil
}

// ResetOffsets commits the offsets in a plan. It fails if the group has committed other offsets since PlanReset.
func ResetOffsets(ctx context.Context, cl connection.Cluster, group string, plan []Seek) error {
	c := conn.Of(cl)
	if err := unchanged(ctx, c, group, plan); err != nil {
		return err
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	if isShareGroup(ctx, c, group) {
		return groupError("set the offsets of", group, AlterShareOffsets(ctx, c, group, plan))
	}
	return CommitOffsets(ctx, c, group, plan)
}

// CommitOffsets commits the New offsets of a plan for a classic, consumer or streams group, whatever its current offsets are.
//
// Unstable: CommitOffsets is exported only for kvorum's own packages.
func CommitOffsets(ctx context.Context, c *conn.Cluster, group string, plan []Seek) error {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	var offsets kadm.Offsets
	for _, s := range plan {
		offsets.AddOffset(s.Topic, s.Partition, s.New, -1)
	}
	if err := c.Admin.CommitAllOffsets(ctx, group, offsets); err != nil {
		return fmt.Errorf("commit offsets for group %s: %w", group, err)
	}
	return nil
}
