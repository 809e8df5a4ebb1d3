package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/failure"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawgroups"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/topics"
)

// PlanDeleteOffsets returns the committed offsets of a group that DeleteOffsets would delete, each with New set to -1. topics maps a topic to its
// partitions; nil means all partitions. A topic name may be a pattern, which is matched against the topics that the group has offsets for.
func PlanDeleteOffsets(ctx context.Context, c connection.Cluster, group string, selection map[string][]int32) ([]Seek, error) {
	old, err := Committed(ctx, c, group)
	if err != nil {
		return nil, err
	}
	if len(old) == 0 {
		return nil, advice.Errorf(advice.ListGroups, "group %s not found, or it has no committed offsets", group)
	}
	var all []topics.Topic
	for _, name := range slices.Sorted(maps.Keys(old)) {
		all = append(all, topics.Topic{Name: name})
	}
	plan, failed := []Seek{}, failure.Failures{}
	for word, partitions := range selection {
		names, err := topics.ParseNames([]string{word}, false)
		if err != nil {
			return nil, err
		}
		found, _ := names.Select(all, false)
		if len(found) == 0 {
			failed[word] = fmt.Errorf("group %s has no committed offsets for %s", group, word)
		}
		for _, topic := range found {
			plan = append(plan, offsetsToDelete(topic.Name, partitions, old[topic.Name])...)
		}
		for _, p := range partitions {
			if len(found) > 0 && !slices.ContainsFunc(plan, func(s Seek) bool { return s.Partition == p && names[0].Matches(topics.Topic{Name: s.Topic}, false) }) {
				failed[topicpart.Name(word, p)] = fmt.Errorf("group %s has no committed offset for %s-%d", group, word, p)
			}
		}
	}
	slices.SortFunc(plan, func(a, b Seek) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return slices.CompactFunc(plan, func(a, b Seek) bool { return a.Topic == b.Topic && a.Partition == b.Partition }), failed.Err()
}

func offsetsToDelete(topic string, partitions []int32, committed map[int32]int64) (plan []Seek) {
	for p, offset := range committed {
		if partitions == nil || slices.Contains(partitions, p) {
			plan = append(plan, Seek{Topic: topic, Partition: p, Old: offset, New: -1})
		}
	}
	return plan
}

// DeleteOffsets deletes the offsets in a plan from PlanDeleteOffsets. If only some deletions fail, the error is [failure.Failures], keyed by
// TOPIC-PARTITION. A share group's offsets can be deleted only for whole topics.
func DeleteOffsets(ctx context.Context, cl connection.Cluster, group string, plan []Seek) error {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	if isShareGroup(ctx, c, group) {
		return deletePlannedShares(ctx, c, group, plan)
	}
	var set kadm.TopicsSet
	for _, s := range plan {
		set.Add(s.Topic, s.Partition)
	}
	responses, err := c.Admin.DeleteOffsets(ctx, group, set)
	if err != nil {
		return groupError("delete offsets of", group, err)
	}
	failed := failure.Failures{}
	for _, s := range plan {
		if err, _ := responses.Lookup(s.Topic, s.Partition); err != nil {
			failed[topicpart.Name(s.Topic, s.Partition)] = deleteOffsetError(group, s, err)
		}
	}
	return failed.Err()
}

func deleteOffsetError(group string, s Seek, err error) error {
	if errors.Is(err, kerr.GroupSubscribedToTopic) {
		return fmt.Errorf("%s-%d: group %s has members that are subscribed to the topic: stop them first", s.Topic, s.Partition, group)
	}
	return fmt.Errorf("%s-%d: %w", s.Topic, s.Partition, err)
}

func deletePlannedShares(ctx context.Context, c *conn.Cluster, group string, plan []Seek) error {
	all, err := committedShares(ctx, c, group)
	if err != nil {
		return err
	}
	planned := map[string]int{}
	for _, s := range plan {
		planned[s.Topic]++
	}
	for topic, n := range planned {
		if n < len(all[topic]) {
			return fmt.Errorf("group %s is a share group, so its offsets can be deleted only for all of topic %s: do not specify partitions", group, topic)
		}
	}
	err = rawgroups.DeleteShareOffsets(ctx, c, group, slices.Sorted(maps.Keys(planned))...)
	byTopic, ok := errors.AsType[failure.Failures](err)
	if !ok {
		return groupError("delete offsets of", group, err)
	}
	failed := failure.Failures{}
	for _, s := range plan {
		if err := byTopic[s.Topic]; err != nil {
			failed[topicpart.Name(s.Topic, s.Partition)] = deleteOffsetError(group, s, err)
		}
	}
	return failed.Err()
}
