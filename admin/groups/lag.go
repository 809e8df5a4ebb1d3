package groups

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawgroups"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/kafka"
	"kvorum/protocol/listoffsets"
)

// This file holds the only computation of consumer lag in this package, so that a group's description, its summary and the cluster's total agree.

// describeWithLag describes groups with their offsets and lag. The number of requests depends on the number of brokers, not on the number of groups.
func describeWithLag(ctx context.Context, c *conn.Cluster, names []string) descriptions {
	// An unavailable coordinator uses up the time of each step. It must leave some for the groups of the other coordinators.
	step, cancel := halfOfRemaining(ctx)
	all := describeMembers(step, c, names)
	cancel()
	step, cancel = halfOfRemaining(ctx)
	addCommitted(step, c, all)
	addShareOffsets(step, c, all)
	cancel()

	described := all.names(func(d *description) bool { return d.err == nil })
	topics := map[string]bool{}
	for _, name := range described {
		for _, topic := range all[name].topics() {
			topics[topic] = true
		}
	}
	// The end offsets are read after the committed offsets, so a consumer that has caught up is never ahead of them.
	logs, err := listLogs(ctx, c, slices.Sorted(maps.Keys(topics)))
	if err != nil {
		all.fail(described, err)
		return all
	}
	for _, name := range described {
		all[name].computeLag(logs)
	}
	return all
}

// halfOfRemaining returns a context that ends halfway to the deadline of ctx.
func halfOfRemaining(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Until(deadline)/2)
}

// addCommitted adds the committed offsets of all groups except share groups.
func addCommitted(ctx context.Context, c *conn.Cluster, all descriptions) {
	names := all.names(func(d *description) bool { return d.err == nil && d.GroupType != shareType })
	responses := c.Admin.FetchManyOffsets(ctx, names...)
	for _, name := range names {
		d := all[name]
		r, ok := responses[name]
		if d.err = r.Err; !ok {
			d.err = errNotInResponse
		}
		r.Fetched.Each(func(o kadm.OffsetResponse) {
			d.Offsets = append(d.Offsets, Offset{Topic: o.Topic, Partition: o.Partition, Committed: o.At, Error: errorText(o.Err)})
		})
	}
}

// addShareOffsets adds the offsets of share groups, and the lag that their coordinators report. The committed offset is the share-partition start
// offset, which is the first unfinished record.
func addShareOffsets(ctx context.Context, c *conn.Cluster, all descriptions) {
	names := all.names(func(d *description) bool { return d.err == nil && d.GroupType == shareType })
	if len(names) == 0 {
		return
	}
	all.fail(names, errNotInResponse)
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, name := range names {
		req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: name})
	}
	for _, shard := range c.Client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			for _, g := range shard.Req.(*kmsg.DescribeShareGroupOffsetsRequest).Groups {
				all[g.GroupID].err = shard.Err
			}
			continue
		}
		for _, g := range shard.Resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups {
			if d := all.accept(g.GroupID, g.ErrorCode); d != nil {
				for _, p := range rawgroups.ShareOffsetsOf(&g) {
					d.Offsets = append(d.Offsets, Offset{Topic: p.Topic, Partition: p.Partition, Committed: p.StartOffset, Lag: p.Lag, Error: errorText(p.Err)})
				}
			}
		}
	}
}

// topics returns the sorted topics that the group subscribes to, is assigned, or has offsets for.
func (d *description) topics() []string {
	topics := slices.AppendSeq(slices.Clone(d.subscribed), maps.Keys(d.owners))
	for _, o := range d.Offsets {
		topics = append(topics, o.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// errNoLeader is the error for a partition that is offline or whose leader did not respond.
var errNoLeader = errors.New("no response from the partition leader")

// topicLogs holds the offset ranges of a topic's partitions, or the reason why the topic has no metadata.
type topicLogs struct {
	start, end map[int32]listedOffset
	err        error
}

type listedOffset struct {
	offset int64
	err    error
}

// listLogs returns the start and end offsets of all partitions of the topics, with two requests per leader. It does not use kadm, which fails the whole
// request if the principal may not describe one of the topics.
func listLogs(ctx context.Context, c *conn.Cluster, topics []string) (map[string]topicLogs, error) {
	logs := map[string]topicLogs{}
	if len(topics) == 0 {
		return logs, nil
	}
	metadata, err := topicMetadata(ctx, c, topics...)
	if err != nil {
		return nil, err
	}
	var start, end map[string]map[int32]listedOffset
	var wg sync.WaitGroup
	wg.Go(func() { start = listOffsets(ctx, c, metadata, listoffsets.Earliest) })
	end = listOffsets(ctx, c, metadata, listoffsets.Latest)
	wg.Wait()
	for _, t := range metadata {
		name := conn.OrEmpty(t.Topic)
		logs[name] = topicLogs{start[name], end[name], kerr.ErrorForCode(t.ErrorCode)}
	}
	return logs, nil
}

// topicMetadata returns the metadata of the topics, or of all topics if there are none. It fills the cache from which the client routes ListOffsets.
func topicMetadata(ctx context.Context, c *conn.Cluster, topics ...string) ([]kmsg.MetadataResponseTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	resp, err := c.Client.RequestCachedMetadata(ctx, req, 0)
	if err != nil {
		return nil, err
	}
	return resp.Topics, nil
}

// listOffsets returns an offset or an error for every partition of the topics.
func listOffsets(ctx context.Context, c *conn.Cluster, topics []kmsg.MetadataResponseTopic, timestamp int64) map[string]map[int32]listedOffset {
	found := map[string]map[int32]listedOffset{}
	var req listoffsets.Request
	for _, t := range topics {
		for _, p := range t.Partitions {
			topicpart.Put(found, conn.OrEmpty(t.Topic), p.Partition, listedOffset{err: errNoLeader})
			if p.Leader >= 0 {
				req.Add(topicpart.Typed(conn.OrEmpty(t.Topic), p.Partition), kafka.NoEpoch, timestamp)
			}
		}
	}
	if req.Empty() {
		return found
	}
	var responses []*kmsg.ListOffsetsResponse
	for _, shard := range c.Client.RequestSharded(ctx, req.Message()) {
		if shard.Err == nil {
			responses = append(responses, shard.Resp.(*kmsg.ListOffsetsResponse))
		}
	}
	for tp, r := range req.Read(responses...) {
		if !r.Omitted { // The partitions of a leader that did not respond keep errNoLeader.
			found[tp.Topic][int32(tp.Partition)] = listedOffset{int64(r.Offset), kerr.ErrorForCode(int16(r.Code))}
		}
	}
	return found
}

// computeLag completes the group's offsets with the log offsets, the lag and the member of each partition, and sums the lag.
func (d *description) computeLag(logs map[string]topicLogs) {
	if d.GroupType != shareType {
		d.addUncommitted(logs)
	}
	slices.SortFunc(d.Offsets, func(a, b Offset) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	byMember := map[string]int64{}
	for i := range d.Offsets {
		o := &d.Offsets[i]
		reported := o.Lag
		o.setBounds(logs[o.Topic])
		if d.GroupType == shareType {
			o.Lag = reported // Only the coordinator knows which records after the start offset are already acknowledged.
		}
		owner := d.owners[o.Topic][o.Partition]
		o.Member, o.ClientID, o.Host = owner.ID, owner.ClientID, owner.Host
		byMember[o.Member] += max(o.Lag, 0)
		d.TotalLag += max(o.Lag, 0)
		d.LagIncomplete = d.LagIncomplete || o.lagMissing()
	}
	for i := range d.Members {
		d.Members[i].Lag = byMember[d.Members[i].ID]
	}
}

// addUncommitted adds the partitions that the group has yet to commit an offset for: the assigned partitions and, for a classic group, all other
// partitions of its topics, because a classic group reports no assignment during a rebalance.
func (d *description) addUncommitted(logs map[string]topicLogs) {
	committed := kadm.TopicsSet{}
	for _, o := range d.Offsets {
		committed.Add(o.Topic, o.Partition)
	}
	for _, topic := range d.topics() {
		partitions := slices.Collect(maps.Keys(logs[topic].end))
		switch err := logs[topic].err; {
		case errors.Is(err, kerr.TopicAuthorizationFailed):
			d.LagIncomplete = true // The coordinator hides the offsets of this topic from the principal.
		case err != nil:
			partitions = slices.Collect(maps.Keys(d.owners[topic]))
		}
		for _, p := range partitions {
			if _, assigned := d.owners[topic][p]; (assigned || d.GroupType == classicType) && !committed.Lookup(topic, p) {
				d.Offsets = append(d.Offsets, Offset{Topic: topic, Partition: p, Committed: -1})
			}
		}
	}
}

// setBounds sets the start offset, end offset and lag of the partition. Without a committed offset, all records count as lag.
func (o *Offset) setBounds(logs topicLogs) {
	start, end := logs.start[o.Partition], logs.end[o.Partition]
	err := cmp.Or(logs.err, end.err, start.err)
	if _, exists := logs.end[o.Partition]; !exists && err == nil {
		err = kerr.UnknownTopicOrPartition
	}
	o.Start, o.End, o.Lag = -1, -1, -1
	if err == nil {
		o.Start, o.End = start.offset, end.offset
	}
	switch o.Error = cmp.Or(o.Error, errorText(err)); {
	case o.Error != "":
	case o.Committed >= 0:
		o.Lag = max(o.End-o.Committed, 0)
	default:
		o.Lag = max(o.End-o.Start, 0)
	}
}

// lagMissing reports whether the partition may have lag that is unknown. A share partition that no member has started to consume has no lag.
func (o *Offset) lagMissing() bool { return o.Lag < 0 && (o.Error != "" || o.Committed >= 0) }

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
