//go:build processes

package randomized

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
	"kvorum/integration/kit/peer"
)

// recordsTopic receives the produced records. It is created before the load starts.
const recordsTopic = cluster.LoadTopic

const (
	partitions = 3
	// operationTimeout limits one client operation. After a timeout, the outcome is unknown (history.Maybe).
	operationTimeout = 20 * time.Second
	// recoveryTimeout limits the time from the end of a fault until the clients are served. Exceeding it is a liveness failure.
	recoveryTimeout = 3 * time.Minute
)

var number = cluster.EnvInt

// readRecords reads all records of recordsTopic.
func readRecords(ctx context.Context, t *testing.T, bootstrap string) map[history.Position]string {
	t.Helper()
	observed, err := cluster.Observe(ctx, bootstrap)
	if err != nil {
		t.Fatal(err)
	}
	return observed.Records
}

// topicsAt lists a node's topics with a direct Metadata request, which bypasses the client's metadata cache.
func topicsAt(ctx context.Context, t *testing.T, address string) map[string]bool {
	t.Helper()
	exists := map[string]bool{}
	err := peer.Request(ctx, address, func(ctx context.Context, b *kgo.Broker) error {
		req := kmsg.NewPtrMetadataRequest()
		resp, err := req.RequestWith(ctx, b)
		if err != nil {
			return err
		}
		for _, topic := range resp.Topics {
			exists[*topic.Topic] = topic.ErrorCode == 0
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return exists
}
