package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/sorting"
)

// PlanForget says which of a group's offsets DeleteOffsets would delete: those of the partitions of topics, nil for all
// partitions of the topic. The names may be patterns, which are compared with the topics that the group has offsets of.
// New is -1 in each.
func (c *Cluster) PlanForget(ctx context.Context, group string, topics map[string][]int32) ([]Seek, error) {
	old, err := c.committed(ctx, group)
	if err != nil {
		return nil, err
	}
	if len(old) == 0 {
		return nil, advise(ListGroups, "there is no group %s, or it has no committed offsets", group)
	}
	var all []Topic
	for _, name := range slices.Sorted(maps.Keys(old)) {
		all = append(all, Topic{Name: name})
	}
	plan, failed := []Seek{}, Failures{}
	for word, partitions := range topics {
		names, err := ParseTopicNames([]string{word}, false)
		if err != nil {
			return nil, err
		}
		found, _ := names.Select(all, false)
		if len(found) == 0 {
			failed[word] = fmt.Errorf("group %s has no committed offsets of %s", group, word)
		}
		for _, topic := range found {
			plan = append(plan, forgotten(topic.Name, partitions, old[topic.Name])...)
		}
		for _, p := range partitions {
			if len(found) > 0 && !slices.ContainsFunc(plan, func(s Seek) bool { return s.Partition == p && names[0].matches(Topic{Name: s.Topic}, false) }) {
				failed[nameOfPartition(word, p)] = fmt.Errorf("group %s has no committed offset of %s-%d", group, word, p)
			}
		}
	}
	sorting.By(plan, func(a, b Seek) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return slices.CompactFunc(plan, func(a, b Seek) bool { return a.Topic == b.Topic && a.Partition == b.Partition }), failed.err()
}

func forgotten(topic string, partitions []int32, committed map[int32]int64) (plan []Seek) {
	for p, offset := range committed {
		if partitions == nil || slices.Contains(partitions, p) {
			plan = append(plan, Seek{Topic: topic, Partition: p, Old: offset, New: -1})
		}
	}
	return plan
}

// DeleteOffsets deletes the offsets that a plan of PlanForget names. Where some are refused the error is Failures, by
// TOPIC-PARTITION. Share groups forget whole topics only.
func (c *Cluster) DeleteOffsets(ctx context.Context, group string, plan []Seek) error {
	ctx, cancel := c.within(ctx)
	defer cancel()
	if is, err := c.describeNewer(ctx, group); err == nil && is.Type == shareType {
		return c.forgetShares(ctx, group, plan)
	}
	var set kadm.TopicsSet
	for _, s := range plan {
		set.Add(s.Topic, s.Partition)
	}
	answers, err := c.admin.DeleteOffsets(ctx, group, set)
	if err != nil {
		return groupError("delete offsets of", group, err)
	}
	failed := Failures{}
	for _, s := range plan {
		if err, _ := answers.Lookup(s.Topic, s.Partition); err != nil {
			failed[nameOfPartition(s.Topic, s.Partition)] = keptOffset(group, s, err)
		}
	}
	return failed.err()
}

func keptOffset(group string, s Seek, err error) error {
	if errors.Is(err, kerr.GroupSubscribedToTopic) {
		return fmt.Errorf("%s-%d: members of group %s read the topic: stop them first", s.Topic, s.Partition, group)
	}
	return fmt.Errorf("%s-%d: %w", s.Topic, s.Partition, err)
}

func (c *Cluster) forgetShares(ctx context.Context, group string, plan []Seek) error {
	all, err := c.committedShares(ctx, group)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
	req.GroupID = group
	planned := map[string]int{}
	for _, s := range plan {
		if planned[s.Topic]++; planned[s.Topic] == 1 {
			req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: s.Topic})
		}
	}
	for topic, n := range planned {
		if n < len(all[topic]) {
			return fmt.Errorf("group %s shares records, and can forget topic %s only as a whole: name no partitions", group, topic)
		}
	}
	answer, err := req.RequestWith(ctx, c.client)
	if err == nil {
		err = kerr.ErrorForCode(answer.ErrorCode)
	}
	if err != nil {
		return groupError("delete offsets of", group, err)
	}
	failed := Failures{}
	for _, t := range answer.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			for _, s := range plan {
				if s.Topic == t.Topic {
					failed[nameOfPartition(s.Topic, s.Partition)] = keptOffset(group, s, err)
				}
			}
		}
	}
	return failed.err()
}
