package admin

import (
	"context"

	"kvorum/admin/internal/groups"
)

// Group describes a group, its members and its offsets. See [groups.Group].
type Group = groups.Group

// GroupMember is one member of a group. See [groups.Member].
type GroupMember = groups.Member

// GroupOffset is a group's position in one partition. See [groups.Offset].
type GroupOffset = groups.Offset

// ListedGroup is an entry in the result of ListGroups. See [groups.Listed].
type ListedGroup = groups.Listed

// ListGroups returns all groups, or only the groups in the given states. Unlike kafka-go's ListGroups, it queries every broker and requests the
// state. If a coordinator is offline, it returns the other groups with an error, provided that the principal may describe __consumer_offsets.
func (c *Cluster) ListGroups(ctx context.Context, states ...string) ([]ListedGroup, error) {
	return groups.List(ctx, c.conn, states...)
}

// DescribeGroups describes groups with their members and lag. If some groups do not exist or cannot be described, it returns the others together with
// Failures.
func (c *Cluster) DescribeGroups(ctx context.Context, names ...string) ([]Group, error) {
	return groups.Describe(ctx, c.conn, names...)
}

// GroupSummary is a group's state and lag, without its members and partitions. See [groups.Summary].
type GroupSummary = groups.Summary

// GroupTopicLag is a group's lag in one topic. See [groups.TopicLag].
type GroupTopicLag = groups.TopicLag

// SummarizeGroups returns the state and lag of the named groups, or of all groups if there are no names, sorted by name. It sends a few requests to each
// broker, whatever the number of groups, and does not wait for a coordinator failover.
//
// A group that could not be described is in the result, with Error set. If groups are missing from the result, because a named group does not exist or a
// coordinator is unavailable, SummarizeGroups returns the other groups together with Failures. After any other error the result is nil.
func (c *Cluster) SummarizeGroups(ctx context.Context, names ...string) ([]GroupSummary, error) {
	return groups.Summarize(ctx, c.conn, names...)
}

// DeleteGroups deletes groups and their offsets. A group must have no members. If only some deletions fail, the error is Failures.
func (c *Cluster) DeleteGroups(ctx context.Context, names ...string) error {
	return groups.Delete(ctx, c.conn, names...)
}

// GroupConfigs returns all effective configs of a group, including inherited ones, sorted by name. Configs that are set on the group have the Source
// DYNAMIC_GROUP_CONFIG. The group does not need to exist.
func (c *Cluster) GroupConfigs(ctx context.Context, group string) ([]BrokerConfig, error) {
	return groups.Configs(ctx, c.conn, group)
}

// AlterGroupConfigs sets and removes configs of a group. If dryRun is set, it only validates the change.
func (c *Cluster) AlterGroupConfigs(ctx context.Context, group string, set map[string]string, remove []string, dryRun bool) error {
	return groups.AlterConfigs(ctx, c.conn, group, set, remove, dryRun)
}

// GroupConfigChanges returns the changes that AlterGroupConfigs would make.
func (c *Cluster) GroupConfigChanges(ctx context.Context, group string, set map[string]string, remove []string) ([]ConfigChange, error) {
	return groups.ConfigChanges(ctx, c.conn, group, set, remove)
}

// Answered returns a kadm result with a nil error if the request failed only for some brokers or for partitions without a leader. Those partitions
// are missing from the result. Other errors are returned unchanged.
func Answered[T any](found T, err error) (T, error) { return groups.Answered(found, err) }

// PlanForget returns the committed offsets of a group that DeleteOffsets would delete, each with New set to -1. topics maps a topic to its
// partitions; nil means all partitions. A topic name may be a pattern, which is matched against the topics that the group has offsets for.
func (c *Cluster) PlanForget(ctx context.Context, group string, topics map[string][]int32) ([]Seek, error) {
	return groups.PlanDeleteOffsets(ctx, c.conn, group, topics)
}

// DeleteOffsets deletes the offsets in a plan from PlanForget. If only some deletions fail, the error is Failures, keyed by TOPIC-PARTITION. A share
// group's offsets can be deleted only for whole topics.
func (c *Cluster) DeleteOffsets(ctx context.Context, group string, plan []Seek) error {
	return groups.DeleteOffsets(ctx, c.conn, group, plan)
}

// GroupRebalance describes one rebalance of a group. See [groups.Rebalance].
type GroupRebalance = groups.Rebalance

// GroupCause is one cause of a rebalance. Kind is member_joined, member_left, session_timeout, rebalance_timeout, member_changed, member_asked,
// topics_changed, assignor_changed, config_changed, protocol_changed, coordinator_changed or write_failed. See [groups.Cause].
type GroupCause = groups.Cause

// Seek is a planned change of one partition's committed offset. Old or New is -1 if there is no offset. See [groups.Seek].
type Seek = groups.Seek

// SeekTo is the target of an offset reset: a position, the offsets of another group, or explicit offsets. Set one field. See [groups.SeekTo].
type SeekTo = groups.SeekTo

// PlanSeek returns the offsets that Seek would commit. A nil topics means the topics for which the group has committed offsets. It can also plan the
// first offsets of a new group. It fails if the group has members, because they would continue from their positions and overwrite the new offsets.
func (c *Cluster) PlanSeek(ctx context.Context, group string, topics []string, to SeekTo) ([]Seek, error) {
	return groups.PlanReset(ctx, c.conn, group, topics, to)
}

// Seek commits the offsets in a plan. It fails if the group has committed other offsets since PlanSeek.
func (c *Cluster) Seek(ctx context.Context, group string, plan []Seek) error {
	return groups.ResetOffsets(ctx, c.conn, group, plan)
}

// Totals is a snapshot of cluster activity, derived from offsets. See [groups.Totals].
type Totals = groups.Totals

// Totals queries all partition leaders and group coordinators. The result reports whether it omits unavailable partitions or groups.
func (c *Cluster) Totals(ctx context.Context) (*Totals, error) { return groups.SumOffsets(ctx, c.conn) }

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

// WatchGroup calls each for every change of a group, until each returns an error or ctx ends, which is not an error. It keeps polling if the group
// does not exist yet or the brokers do not respond.
func (c *Cluster) WatchGroup(ctx context.Context, name string, each func(GroupEvent) error) error {
	return groups.Watch(ctx, c.conn, name, each)
}
