package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/metadata"
	"kvorum/broker/replica"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

const (
	// settleTime passes after a pause before the controllers are asked. A verdict on this broker
	// may be on its way into the log, and a controller in this process may not know yet that it has
	// a successor.
	settleTime = 500 * time.Millisecond
	// answerTime is how long they have to answer then; after it there are taken to be none.
	answerTime = 2 * time.Second
)

// catchUp is replica.Config.CatchUp. It takes a session at most, so that a broker that cannot keep
// the metadata log goes on as one does that is cut off from the controllers.
func (b *Broker) catchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Node.Broker.SessionTimeout)
	defer cancel()
	awaitCommitted(ctx, b.requests, b.visible)
}

// awaitCommitted waits until all is visible that the active controller has committed, or none says
// how much that is.
func awaitCommitted(ctx context.Context, active replica.Controller, visible *metadata.Visible) {
	asking, cancel := context.WithTimeout(ctx, settleTime+answerTime)
	defer cancel()
	for pause := settleTime; clock.Rest(asking, pause); pause = settleTime / 2 {
		if end := committedEnd(asking, active); end > 0 {
			_ = visible.Wait(ctx, func(im *image.Image) bool { return im.At().Offset >= end-1 }) // fails with ctx only
			return
		}
	}
}

// committedEnd is the high watermark of the metadata log, kafka.NoOffset if no leader tells it.
func committedEnd(ctx context.Context, active replica.Controller) kafka.Offset {
	req := kmsg.NewPtrDescribeQuorumRequest()
	first := make([]kmsg.DescribeQuorumRequestTopicPartition, 1)
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: kafka.MetadataTopic, Partitions: first}}
	body, err := active.Do(ctx, req)
	if err != nil {
		return kafka.NoOffset
	}
	resp := body.(*kmsg.DescribeQuorumResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return kafka.NoOffset
	}
	return kafka.Offset(resp.Topics[0].Partitions[0].HighWatermark)
}
