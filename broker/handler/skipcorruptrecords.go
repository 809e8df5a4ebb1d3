package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/repair"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/loss"
	"kvorum/protocol/scrubbing"
)

// skipCorruptRecords handles a kvorum-specific request. The leader gives up records of which no intact copy exists.
func (h *Handlers) skipCorruptRecords(ctx context.Context, c *call, q scrubbing.Skip) (any, error) {
	switch {
	case !c.mayTopic(kmsg.ACLOperationDelete, c.subject()):
		return nil, errcode.New(errcode.TopicAuthorizationFailed, "skipping corrupt records requires DELETE on the topic")
	case q.From < 0 || q.To <= q.From:
		return nil, errcode.New(errcode.InvalidRequest, "invalid offset range %d to %d", q.From, q.To)
	case q.ValidateOnly:
		c.AuditOnlyIfDenied()
	}
	p := kafka.TopicPartition{Topic: c.subject(), Partition: q.Partition}
	skipped, err := h.cfg.Replicas.Repairs().Skip(ctx, p, q.From, q.To, repair.SkipOptions{DryRun: q.ValidateOnly, Force: q.Force})
	ranges := make([]scrubbing.Range, len(skipped))
	for i, r := range skipped {
		if ranges[i] = scrubbing.Range(r); !q.ValidateOnly {
			h.cfg.Replicas.RecordLoss(loss.SkippedRecords, c.image.TopicByName(p.Topic), p.Partition, r.From, r.To)
		}
	}
	return ranges, err
}
