package group

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core"
	"kvorum/broker/coordinator/group/core/consumer"
	"kvorum/broker/coordinator/group/core/share"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// ConsumerGroupHeartbeat keeps a member of a consumer group alive and returns its assignment (GroupCoordinatorService.consumerGroupHeartbeat).
func (g *Groups) ConsumerGroupHeartbeat(
	ctx context.Context, c core.Client, q *kmsg.ConsumerGroupHeartbeatRequest,
) *kmsg.ConsumerGroupHeartbeatResponse {
	if err := consumer.Validate(q, g.config.Load().Consumer.Assignors); err != nil {
		a := consumer.ErrorResponse(err)
		a.Version = q.Version
		return a
	}
	return g.dispatch(ctx, q.Group, c, q).(*kmsg.ConsumerGroupHeartbeatResponse)
}

// ConsumerGroupDescribe describes consumer groups. The handler fills in AuthorizedOperations.
func (g *Groups) ConsumerGroupDescribe(ctx context.Context, q *kmsg.ConsumerGroupDescribeRequest) *kmsg.ConsumerGroupDescribeResponse {
	a := kmsg.NewPtrConsumerGroupDescribeResponse()
	a.Version = q.Version
	for _, id := range q.Groups {
		a.Groups = append(a.Groups, g.describeConsumers(ctx, id))
	}
	return a
}

func (g *Groups) describeConsumers(ctx context.Context, id string) kmsg.ConsumerGroupDescribeResponseGroup {
	d := kmsg.NewConsumerGroupDescribeResponseGroup()
	d.Group = id
	if id == "" {
		d.ErrorCode = int16(errcode.InvalidGroupID)
		return d
	}
	p, err := g.PartitionOf(id)
	code := errcode.CodeOf(err)
	if err == nil {
		var found kmsg.ConsumerGroupDescribeResponseGroup
		if code = g.read(ctx, p, func(s *core.State) { found = s.DescribeConsumers(g.config.Load(), id) }); code == errcode.None {
			return found
		}
	}
	d.ErrorCode = int16(code)
	return d
}

// runTask executes a task that a group has requested. It logs the reason for a rebalance, initializes or verifies partitions at the share
// coordinators, or resolves regular expressions, which can be slow if there are many topics. ctx is canceled when the broker stops coordinating the
// partition.
func (g *Groups) runTask(ctx context.Context, p kafka.PartitionID, _ kafka.LeaderEpoch, task any) {
	if r, ok := task.(core.Rebalanced); ok {
		g.Logger.Info("group rebalanced", "group", r.Group, "epoch", r.Epoch, "members", r.Members, "reason", r.Reason())
		return
	}
	if l, ok := task.(core.Lowering); ok {
		g.Logger.Warn("lowered a committed offset because the partition has lost records", "group", l.Group, "partition", l.TopicPartition,
			"from", l.From.Offset, "to", l.To, "leader_epoch", l.From.Evidence.Epoch)
		return
	}
	if task, ok := task.(share.Initialize); ok {
		g.tasks.Go(func() { g.initialize(ctx, p, task) })
		return
	}
	if task, ok := task.(share.Verify); ok {
		g.tasks.Go(func() { g.verify(ctx, p, task) })
		return
	}
	lookup, ok := task.(consumer.LookUp)
	if !ok {
		return
	}
	g.tasks.Go(func() {
		topics := g.config.Load().Topics
		found := consumer.LookUpResult{Offset: topics.Offset(), AtMs: g.Clock.Now().UnixMilli()}
		if found.Topics = consumer.Match(lookup, topics, func() bool { return ctx.Err() != nil }); found.Topics != nil {
			g.Submit(ctx, p, logcore.Request{Event: core.GroupEvent{Group: lookup.Group, Event: found}})
		}
	})
}
