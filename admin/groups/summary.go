package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/failure"
	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
)

// Summary is a group's state and lag, without its members and partitions.
type Summary struct {
	Name string `json:"group"`
	// Coordinator is -1 if it is unknown.
	Coordinator int32 `json:"coordinator"`
	// ProtocolType is what the members use the group for, such as consumer or connect. It is empty for a group that only stores offsets.
	ProtocolType string `json:"protocol_type"`
	State        string `json:"state"`
	// GroupType is the rebalance protocol: classic, consumer, share or streams.
	GroupType string `json:"type"`
	Assignor  string `json:"assignor,omitempty"`
	Members   int    `json:"members"`
	// Topics lists the topics that the group consumes or has offsets for, sorted by name.
	Topics []TopicLag `json:"topics"`
	// TotalLag equals the TotalLag of the group's description. It is a lower bound if LagIncomplete is set.
	TotalLag      int64 `json:"total_lag"`
	LagIncomplete bool  `json:"lag_incomplete"`
	// Error is the reason why the group could not be described. LagIncomplete is then set, and Members and Topics may be missing.
	Error string `json:"error,omitempty"`
}

// TopicLag is a group's lag in one topic. Lag is a lower bound if Incomplete is set.
type TopicLag struct {
	Topic      string `json:"topic"`
	Lag        int64  `json:"lag"`
	Incomplete bool   `json:"lag_incomplete"`
}

// Summarize returns the state and lag of the named groups, or of all groups if there are no names, sorted by name. It sends a few requests to each broker,
// whatever the number of groups, and does not wait for a coordinator failover.
//
// A group that could not be described is in the result, with Error set. If groups are missing from the result, because a named group does not exist or a
// coordinator is unavailable, Summarize returns the other groups together with [failure.Failures]. After any other error the result is nil.
func Summarize(ctx context.Context, cl connection.Cluster, names ...string) ([]Summary, error) {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	var listed map[string]Summary
	failed := failure.Failures{}
	if len(names) == 0 {
		step, cancel := halfOfRemaining(ctx)
		defer cancel()
		var err error
		if listed, failed, err = listAll(step, c); err != nil {
			return nil, fmt.Errorf("list groups: %w", err)
		}
		names = slices.Collect(maps.Keys(listed))
	}
	all := describeWithLag(ctx, c, names)
	if listed != nil {
		markUndescribable(ctx, c, all)
	}
	summaries := make([]Summary, 0, len(all))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		d := all[name]
		known, wasListed := listed[name]
		switch {
		case errors.Is(d.err, kerr.GroupIDNotFound):
			if !wasListed { // Otherwise the group has just been deleted.
				failed[name] = groupError("describe", name, d.err)
			}
		case d.err != nil && wasListed:
			known.Members, known.Topics, known.LagIncomplete, known.Error = len(d.Members), []TopicLag{}, true, d.err.Error()
			summaries = append(summaries, known)
		default:
			summaries = append(summaries, d.summary())
		}
	}
	return summaries, failed.Err()
}

// errUndescribable is the error for a group that its coordinator lists but does not describe.
var errUndescribable = errors.New("the coordinator does not describe groups of this type: their feature may be disabled")

// markUndescribable distinguishes the listed groups that were not found. Either they have just been deleted, or their type cannot be described.
func markUndescribable(ctx context.Context, c *conn.Cluster, all descriptions) {
	missing := all.names(func(d *description) bool { return errors.Is(d.err, kerr.GroupIDNotFound) })
	if len(missing) == 0 {
		return
	}
	remaining, _, _ := listAll(ctx, c) // Without a response, the groups count as deleted.
	all.fail(slices.DeleteFunc(missing, func(name string) bool { _, exists := remaining[name]; return !exists }), errUndescribable)
}

func (d *description) summary() Summary {
	s := Summary{
		Name: d.Name, Coordinator: d.Coordinator, ProtocolType: d.Type, State: d.State, GroupType: d.GroupType, Assignor: d.Assignor,
		Members: len(d.Members), Topics: []TopicLag{}, TotalLag: d.TotalLag, LagIncomplete: d.LagIncomplete || d.err != nil, Error: errorText(d.err),
	}
	if d.err != nil {
		return s
	}
	for _, o := range d.Offsets { // sorted by topic
		if n := len(s.Topics); n == 0 || s.Topics[n-1].Topic != o.Topic {
			s.Topics = append(s.Topics, TopicLag{Topic: o.Topic})
		}
		t := &s.Topics[len(s.Topics)-1]
		t.Lag += max(o.Lag, 0)
		t.Incomplete = t.Incomplete || o.lagMissing()
	}
	return s
}

// listAll returns what ListGroups reports about each group, and the reasons why other groups may be missing. It fails if no broker responds.
func listAll(ctx context.Context, c *conn.Cluster) (map[string]Summary, failure.Failures, error) {
	// This request also refreshes the list of brokers, so that a broker that has left the cluster is not queried.
	metadata, err := topicMetadata(ctx, c, kafka.OffsetsTopic)
	if err != nil {
		return nil, nil, err
	}
	listed, failed := map[string]Summary{}, failure.Failures{}
	shards := c.Client.RequestSharded(ctx, kmsg.NewPtrListGroupsRequest())
	for _, shard := range shards {
		if err = shard.Err; err == nil {
			resp := shard.Resp.(*kmsg.ListGroupsResponse)
			err = kerr.ErrorForCode(resp.ErrorCode)
			for _, g := range resp.Groups {
				listed[g.Group] = Summary{Name: g.Group, Coordinator: shard.Meta.NodeID, ProtocolType: g.ProtocolType, State: g.GroupState, GroupType: g.GroupType}
			}
		}
		if err != nil {
			broker := fmt.Sprint("broker ", shard.Meta.NodeID)
			failed[broker] = fmt.Errorf("the groups of %s are missing: %w", broker, err)
		}
	}
	if len(listed) == 0 && len(failed) == len(shards) {
		return nil, nil, err
	}
	// No broker lists the groups of an offline partition, and no broker reports an error for them.
	for _, t := range metadata {
		online := slices.DeleteFunc(slices.Clone(t.Partitions), func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 })
		if offline := len(t.Partitions) - len(online); offline > 0 {
			failed[kafka.OffsetsTopic] = fmt.Errorf("groups may be missing, because %d of %d partitions of %s are offline",
				offline, len(t.Partitions), kafka.OffsetsTopic)
		}
	}
	return listed, failed, nil
}
