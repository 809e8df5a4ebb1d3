package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/failure"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawgroups"
	"kvorum/internal/kafka"
)

// Group describes a group, its members and its offsets.
type Group struct {
	Name        string `json:"group"`
	Coordinator int32  `json:"coordinator"`
	State       string `json:"state"`
	Type        string `json:"protocol_type"`
	// GroupType is the rebalance protocol: classic, consumer, share or streams.
	GroupType string `json:"type"`
	Assignor  string `json:"assignor,omitempty"`
	// Epoch increases with every change that affects the assignment. Members are converging on the assignment of AssignmentEpoch. Classic groups have
	// neither epoch.
	Epoch           int32    `json:"epoch,omitempty"`
	AssignmentEpoch int32    `json:"assignment_epoch,omitempty"`
	Members         []Member `json:"members"`
	Offsets         []Offset `json:"offsets"`
	// TotalLag is the sum of the lag of all partitions whose lag is known. LagIncomplete is set if the sum omits a partition.
	TotalLag      int64 `json:"total_lag"`
	LagIncomplete bool  `json:"lag_incomplete,omitempty"`
	// Rebalances lists the recent rebalances, oldest first. Only kvorum brokers report them, and only since they became the group's coordinator.
	Rebalances []Rebalance `json:"rebalances,omitempty"`
}

// Member is one member of a group.
type Member struct {
	ID         string `json:"member_id"`
	InstanceID string `json:"instance_id,omitempty"`
	ClientID   string `json:"client_id"`
	Host       string `json:"host"`
	// Partitions is the number of assigned partitions or Kafka Streams tasks. Assigned lists them as topic-partition or subtopology_partition.
	Partitions int      `json:"partitions"`
	Assigned   []string `json:"assigned,omitempty"`
	// Epoch is the assignment epoch that the member has reached, or 0 if it has none.
	Epoch int32 `json:"epoch,omitempty"`
	// Lag is the total lag of the member's partitions.
	Lag int64 `json:"lag"`
}

// has adds partitions of a topic to the member's assignment.
func (m *Member) has(topic, between string, partitions []int32) {
	m.Partitions += len(partitions)
	for _, p := range partitions {
		m.Assigned = append(m.Assigned, topic+between+strconv.Itoa(int(p)))
	}
}

// Offset is a group's position in one partition.
type Offset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed"` // -1 if there is none
	Start     int64  `json:"start"`
	End       int64  `json:"end"`
	Lag       int64  `json:"lag"` // -1 if unknown
	Member    string `json:"member_id,omitempty"`
	ClientID  string `json:"client_id,omitempty"`
	Host      string `json:"host,omitempty"`
	Error     string `json:"error,omitempty"`
}

// Listed is an entry in the result of ListGroups.
type Listed struct {
	Name        string `json:"group"`
	Coordinator int32  `json:"coordinator"`
	Type        string `json:"protocol_type"`
	State       string `json:"state"`
}

// List returns all groups, or only the groups in the given states. If a coordinator is offline, it returns the other groups with an error, provided that
// the principal may describe __consumer_offsets.
func List(ctx context.Context, cl connection.Cluster, states ...string) ([]Listed, error) {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	groups, err := conn.AwaitFailover(ctx, c, func(ctx context.Context) (kadm.ListedGroups, error) { return c.Admin.ListGroups(ctx, states...) })
	if err != nil {
		return nil, fmt.Errorf("list groups: %w", err)
	}
	out := []Listed{}
	for _, g := range groups.Sorted() {
		out = append(out, Listed{g.Group, g.Coordinator, g.ProtocolType, g.State})
	}
	_, err = conn.CheckCoordinators(ctx, c.Client, kafka.OffsetsTopic)
	return out, err
}

// Describe describes groups with their members and lag, or all groups if there are no names. If some groups do not exist or cannot be described, it
// returns the others together with [failure.Failures].
func Describe(ctx context.Context, cl connection.Cluster, names ...string) ([]Group, error) {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	groups, failed := []Group{}, failure.Failures{}
	if len(names) == 0 {
		listed, err := List(ctx, c)
		if listed == nil {
			return nil, err
		}
		if err != nil {
			failed[kafka.OffsetsTopic] = err
		}
		for _, g := range listed {
			names = append(names, g.Name)
		}
	}
	all := describeAfterFailover(ctx, c, names)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if d := all[name]; d.err != nil {
			failed[name] = groupError("describe", name, d.err)
		} else {
			groups = append(groups, d.Group)
		}
	}
	addRebalances(ctx, c, groups)
	return groups, failed.Err()
}

// describeAfterFailover is like describeWithLag, but waits for the coordinators that are unavailable. It retries only the groups that have failed or whose
// lag is incomplete, and keeps each group's best result, because the last attempts have too little time to describe any group.
func describeAfterFailover(ctx context.Context, c *conn.Cluster, names []string) descriptions {
	all := descriptions{}
	_, _ = conn.AwaitFailover(ctx, c, func(ctx context.Context) (descriptions, error) { // Each group keeps its own error.
		var errs []error // They are joined, so that a permanent error does not hide a retriable one.
		for name, d := range describeWithLag(ctx, c, names) {
			if d.improves(all[name]) {
				all[name] = d
			}
			errs = append(errs, all[name].err)
		}
		names = all.names(func(d *description) bool { return d.err != nil || d.LagIncomplete })
		return all, errors.Join(errs...)
	})
	return all
}

// improves reports whether d is more useful than an earlier description of the same group, which may be nil.
func (d *description) improves(earlier *description) bool {
	switch {
	case earlier == nil:
		return true
	case earlier.err != nil:
		return !errors.Is(d.err, context.DeadlineExceeded) // The earlier error shows the cause.
	}
	return d.err == nil && !d.LagIncomplete
}

// groupError converts a group's error to a readable message.
func groupError(verb, group string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.GroupIDNotFound):
		return advice.Errorf(advice.ListGroups, "%s group %s: %w", verb, group, brokererror.FromBroker(kerr.GroupIDNotFound, "group not found", err))
	case errors.Is(err, kerr.NonEmptyGroup):
		return fmt.Errorf("%s group %s: %w", verb, group, brokererror.FromBroker(kerr.NonEmptyGroup, "the group has active members: stop them first", err))
	}
	return fmt.Errorf("%s group %s: %w", verb, group, err)
}

// Delete deletes groups and their offsets. A group must have no members. If only some deletions fail, the error is [failure.Failures].
func Delete(ctx context.Context, cl connection.Cluster, names ...string) error {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	responses, err := deleteEach(ctx, c, names, c.Admin.DeleteGroups)
	if err != nil {
		return fmt.Errorf("delete groups %s: %w", strings.Join(names, ", "), err)
	}
	failed := failure.Failures{}
	for _, r := range responses.Sorted() {
		if r.Err != nil {
			failed[r.Group] = groupError("delete", r.Group, r.Err)
		}
	}
	return failed.Err()
}

// addUnauthorized adds a result for each group whose coordinator lookup was denied, and returns the remaining error. kadm reports such a group as a
// failure of the whole request, although it has deleted the other groups.
func addUnauthorized(results kadm.DeleteGroupResponses, err error) error {
	shards, ok := errors.AsType[*kadm.ShardErrors](err)
	if !ok {
		return err
	}
	remaining := &kadm.ShardErrors{Name: shards.Name, AllFailed: shards.AllFailed}
	for _, shard := range shards.Errs {
		req, ok := shard.Req.(*kmsg.DeleteGroupsRequest)
		if !ok || !errors.Is(shard.Err, kerr.GroupAuthorizationFailed) {
			remaining.Errs = append(remaining.Errs, shard)
			continue
		}
		for _, group := range req.Groups {
			results[group] = kadm.DeleteGroupResponse{Group: group, Err: rawgroups.ErrLookupDenied}
		}
	}
	if len(remaining.Errs) == 0 {
		return nil
	}
	return remaining
}

// deleteEach deletes groups and retries only the groups that have no result yet. The other groups may already be deleted, and a retry would report
// them as not found.
func deleteEach(
	ctx context.Context, c *conn.Cluster, names []string, send func(context.Context, ...string) (kadm.DeleteGroupResponses, error),
) (kadm.DeleteGroupResponses, error) {
	all, left := kadm.DeleteGroupResponses{}, slices.Clone(names)
	return conn.AwaitFailover(ctx, c, func(ctx context.Context) (kadm.DeleteGroupResponses, error) {
		responses, err := send(ctx, left...)
		maps.Copy(all, responses)
		err = addUnauthorized(all, err)
		left = slices.DeleteFunc(left, func(name string) bool { _, answered := all[name]; return answered })
		return all, err
	})
}

// Answered returns a kadm result with a nil error if the request failed only for some brokers or for partitions without a leader. Those partitions
// are missing from the result. Other errors are returned unchanged.
func Answered[T any](found T, err error) (T, error) {
	if _, some := errors.AsType[*kadm.ShardErrors](err); some {
		err = nil
	}
	return found, err
}
