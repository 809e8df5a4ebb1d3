package admin

import (
	"context"

	"kvorum/admin/groups"
)

// Group describes a group, its members and its offsets. See [groups.Group].
type Group = groups.Group

// GroupMember is one member of a group. See [groups.Member].
type GroupMember = groups.Member

// GroupOffset is a group's position in one partition. See [groups.Offset].
type GroupOffset = groups.Offset

// ListedGroup is an entry in the result of ListGroups. See [groups.Listed].
type ListedGroup = groups.Listed

// ListGroups returns all groups, or only the groups in the given states. See [groups.List].
func (c *Cluster) ListGroups(ctx context.Context, states ...string) ([]ListedGroup, error) {
	return groups.List(ctx, c, states...)
}

// DescribeGroups describes groups with their members and lag. See [groups.Describe].
func (c *Cluster) DescribeGroups(ctx context.Context, names ...string) ([]Group, error) {
	return groups.Describe(ctx, c, names...)
}

// GroupSummary is a group's state and lag, without its members and partitions. See [groups.Summary].
type GroupSummary = groups.Summary

// GroupTopicLag is a group's lag in one topic. See [groups.TopicLag].
type GroupTopicLag = groups.TopicLag

// SummarizeGroups returns the state and lag of the named groups, or of all groups if there are no names, sorted by name. See [groups.Summarize].
func (c *Cluster) SummarizeGroups(ctx context.Context, names ...string) ([]GroupSummary, error) {
	return groups.Summarize(ctx, c, names...)
}

// DeleteGroups deletes groups and their offsets. See [groups.Delete].
func (c *Cluster) DeleteGroups(ctx context.Context, names ...string) error {
	return groups.Delete(ctx, c, names...)
}

// GroupConfigs returns all effective configs of a group, including inherited ones, sorted by name. See [groups.Configs].
func (c *Cluster) GroupConfigs(ctx context.Context, group string) ([]BrokerConfig, error) {
	return groups.Configs(ctx, c, group)
}

// AlterGroupConfigs sets and removes configs of a group. See [groups.AlterConfigs].
func (c *Cluster) AlterGroupConfigs(ctx context.Context, group string, set map[string]string, remove []string, dryRun bool) error {
	return groups.AlterConfigs(ctx, c, group, set, remove, dryRun)
}

// GroupConfigChanges returns the changes that AlterGroupConfigs would make. See [groups.ConfigChanges].
func (c *Cluster) GroupConfigChanges(ctx context.Context, group string, set map[string]string, remove []string) ([]ConfigChange, error) {
	return groups.ConfigChanges(ctx, c, group, set, remove)
}

// Answered returns a kadm result with a nil error if the request failed only for some brokers or for partitions without a leader. See [groups.Answered].
func Answered[T any](found T, err error) (T, error) { return groups.Answered(found, err) }

// PlanForget returns the committed offsets of a group that DeleteOffsets would delete, each with New set to -1. See [groups.PlanDeleteOffsets].
func (c *Cluster) PlanForget(ctx context.Context, group string, topics map[string][]int32) ([]Seek, error) {
	return groups.PlanDeleteOffsets(ctx, c, group, topics)
}

// DeleteOffsets deletes the offsets in a plan from PlanForget. See [groups.DeleteOffsets].
func (c *Cluster) DeleteOffsets(ctx context.Context, group string, plan []Seek) error {
	return groups.DeleteOffsets(ctx, c, group, plan)
}

// GroupRebalance describes one rebalance of a group. See [groups.Rebalance].
type GroupRebalance = groups.Rebalance

// GroupCause is one cause of a rebalance. See [groups.Cause].
type GroupCause = groups.Cause

// Seek is a planned change of one partition's committed offset. See [groups.Seek].
type Seek = groups.Seek

// SeekTo is the target of an offset reset: a position, the offsets of another group, or explicit offsets. See [groups.SeekTo].
type SeekTo = groups.SeekTo

// PlanSeek returns the offsets that Seek would commit. See [groups.PlanReset].
func (c *Cluster) PlanSeek(ctx context.Context, group string, topics []string, to SeekTo) ([]Seek, error) {
	return groups.PlanReset(ctx, c, group, topics, to)
}

// Seek commits the offsets in a plan. See [groups.ResetOffsets].
func (c *Cluster) Seek(ctx context.Context, group string, plan []Seek) error {
	return groups.ResetOffsets(ctx, c, group, plan)
}

// Totals is a snapshot of cluster activity, derived from offsets. See [groups.Totals].
type Totals = groups.Totals

// Totals queries all partition leaders and group coordinators. See [groups.SumOffsets].
func (c *Cluster) Totals(ctx context.Context) (*Totals, error) { return groups.SumOffsets(ctx, c) }

// GroupEvent is a change in a group. See [groups.Event].
type GroupEvent = groups.Event

// Values of GroupEvent.Kind.
const (
	GroupIs         = groups.GroupIs         // the group's state, epochs, member count and lag
	GroupJoined     = groups.GroupJoined     // a member joined
	GroupLeft       = groups.GroupLeft       // a member left; Revoked holds its partitions
	GroupMoved      = groups.GroupMoved      // a member's epoch or assignment changed
	GroupRebalanced = groups.GroupRebalanced // the cause of a rebalance; only kvorum brokers report it
	GroupUnknown    = groups.GroupUnknown    // the group does not exist or could not be described
)

// WatchGroup calls each for every change of a group, until each returns an error or ctx ends, which is not an error. See [groups.Watch].
func (c *Cluster) WatchGroup(ctx context.Context, name string, each func(GroupEvent) error) error {
	return groups.Watch(ctx, c, name, each)
}
