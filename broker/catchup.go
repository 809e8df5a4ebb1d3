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
	// settleTime is how long the broker waits after a process pause before it queries the controllers. A record that fences this broker may not be
	// committed yet, and a controller in this process may not know yet that it has been replaced.
	settleTime = 500 * time.Millisecond
	// responseTimeout is how long the controllers then have to respond. After that, the broker assumes that no controller is available.
	responseTimeout = 2 * time.Second
)

// catchUp implements replica.Config.CatchUp. It takes at most one session timeout, so that a broker that cannot keep up its copy of the metadata log
// continues like a broker that is disconnected from the controllers.
func (b *Broker) catchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Node.Broker.SessionTimeout)
	defer cancel()
	awaitCommitted(ctx, b.requests, b.visible)
}

// awaitCommitted waits until everything that the active controller has committed is visible. It gives up if no controller reports a high watermark in
// time.
func awaitCommitted(ctx context.Context, active replica.Controller, visible *metadata.Visible) {
	queryCtx, cancel := context.WithTimeout(ctx, settleTime+responseTimeout)
	defer cancel()
	for pause := settleTime; clock.Sleep(queryCtx, pause); pause = settleTime / 2 {
		if end := committedEnd(queryCtx, active); end > 0 {
			_ = visible.Wait(ctx, func(im *image.Image) bool { return im.At().Offset >= end-1 }) // fails only if ctx is canceled
			return
		}
	}
}

// committedEnd returns the high watermark of the metadata log, or kafka.NoOffset if no leader reports it.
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
