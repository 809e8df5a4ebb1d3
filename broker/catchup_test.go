package broker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/metadata"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// committedTo is a fake active controller that reports this high watermark. Zero simulates the absence of an active controller.
type committedTo int64

func (end committedTo) Do(ctx context.Context, _ kmsg.Request) (kmsg.Response, error) {
	if end == 0 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	parts := []kmsg.DescribeQuorumResponseTopicPartition{{HighWatermark: int64(end)}}
	return &kmsg.DescribeQuorumResponse{Topics: []kmsg.DescribeQuorumResponseTopic{{Partitions: parts}}}, nil
}

func TestCatchUpWaitsForCommittedMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		visible, caughtUp := metadata.NewVisible(), make(chan struct{})
		go func() {
			awaitCommitted(t.Context(), committedTo(10), visible)
			close(caughtUp)
		}()
		for _, offset := range []kafka.Offset{8, 9} {
			time.Sleep(time.Minute)
			select {
			case <-caughtUp:
				t.Fatalf("caught up before offset %d was visible", offset)
			default:
			}
			visible.Publish(image.NewDelta(image.Empty()).Apply(image.Position{Offset: offset}))
		}
		<-caughtUp
	})
}

func TestCatchingUpEndsWithoutControllers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { awaitCommitted(t.Context(), committedTo(0), metadata.NewVisible()) })
}
