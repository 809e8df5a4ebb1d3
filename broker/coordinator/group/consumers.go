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
	a := q.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	for _, id := range q.Groups {
		d, code := g.describe(ctx, id, func(s *core.State) kmsg.ConsumerGroupDescribeResponseGroup {
			return s.DescribeConsumers(g.config.Load(), id)
		})
		if code != errcode.None {
			d = kmsg.NewConsumerGroupDescribeResponseGroup()
			d.Group, d.ErrorCode = id, int16(code)
		}
		a.Groups = append(a.Groups, d)
	}
	return a
}

// runTask executes a task that a group has requested. It logs the reason for a rebalance, initializes or verifies partitions at the share
// coordinators, or resolves regular expressions, which can be slow if there are many topics. ctx is canceled when the broker stops coordinating the
// partition.
func (g *Groups) runTask(ctx context.Context, p kafka.PartitionID, _ kafka.LeaderEpoch, task any) {
	switch task := task.(type) {
	case core.Rebalanced:
		g.Logger.Info("group rebalanced", "group", task.Group, "epoch", task.Epoch, "members", task.Members, "reason", task.Reason())
	case core.Lowering:
		g.Logger.Warn("lowered a committed offset because the partition has lost records", "group", task.Group, "partition", task.TopicPartition,
			"from", task.From.Offset, "to", task.To, "leader_epoch", task.From.Evidence.Epoch)
	case share.Initialize:
		g.tasks.Go(func() { g.initialize(ctx, p, task) })
	case share.Verify:
		g.tasks.Go(func() { g.verify(ctx, p, task) })
	case consumer.LookUp:
		g.tasks.Go(func() {
			topics := g.config.Load().Topics
			found := consumer.LookUpResult{Offset: topics.Offset(), AtMs: g.Clock.Now().UnixMilli()}
			if found.Topics = consumer.Match(task, topics, func() bool { return ctx.Err() != nil }); found.Topics != nil {
				g.Submit(ctx, p, logcore.Request{Event: core.GroupEvent{Group: task.Group, Event: found}})
			}
		})
	}
}
