package metadata

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/conntest"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/batch"
)

// newLeader serves an Apache Kafka log on a controller listener. Its first responses have records but no high watermark, as Apache Kafka's
// LeaderState returns them until a majority has fetched.
func newLeader(t *testing.T, log []byte, unknown int) (address string) {
	t.Helper()
	var end int64 // log end offset; the whole log is committed
	for rest := log; len(rest) > 0; {
		v, after, err := batch.Next(rest)
		if err != nil {
			t.Fatal(err)
		}
		end, rest = int64(v.EndOffset()), after
	}
	return serveFetches(t, func(requested kmsg.FetchRequestTopicPartition, part *kmsg.FetchResponseTopicPartition) {
		part.HighWatermark = -1
		if requested.FetchOffset == 0 {
			part.RecordBatches = log
		}
		if unknown--; unknown < 0 {
			part.HighWatermark = end
		}
	})
}

// serveFetches serves a controller listener on which respond fills in each Fetch response.
func serveFetches(t *testing.T, respond func(kmsg.FetchRequestTopicPartition, *kmsg.FetchResponseTopicPartition)) (address string) {
	t.Helper()
	h := protocol.NewHandlers[listener.Handler](protocol.Controller)
	h.Bind(protocol.Key(kmsg.Fetch), func(_ context.Context, r *listener.Request) (listener.Response, error) {
		requested := r.Body.(*kmsg.FetchRequest).Topics[0]
		part := kmsg.NewFetchResponseTopicPartition()
		respond(requested.Partitions[0], &part)
		topic := kmsg.NewFetchResponseTopic()
		topic.Topic, topic.TopicID, topic.Partitions = requested.Topic, requested.TopicID, []kmsg.FetchResponseTopicPartition{part}
		resp := kmsg.NewPtrFetchResponse()
		resp.Topics = append(resp.Topics, topic)
		return listener.Reply(resp), nil
	})
	return conntest.Serve(t, h)
}

// TestFetchFromANewLeader checks that a response without a high watermark is retried and not treated as an empty log.
func TestFetchFromANewLeader(t *testing.T) {
	log, err := os.ReadFile(filepath.Join(goldenLogs, "4.3.1-main", "00000000000000000000.log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Run("high watermark arrives", func(t *testing.T) {
		dir := t.TempDir()
		if err := Fetch(t.Context(), conn.Access{Brokers: []string{newLeader(t, log, 2)}, Timeout: time.Minute}, dir); err != nil {
			t.Fatal(err)
		}
		copied, err := os.ReadFile(filepath.Join(dir, "00000000000000000000.log"))
		if err != nil || !bytes.Equal(copied, log) {
			t.Errorf("copied %d of %d bytes: %v", len(copied), len(log), err)
		}
	})
	t.Run("high watermark never arrives", func(t *testing.T) {
		const want = "has no high watermark yet"
		var err error
		for _, within := range []time.Duration{300 * time.Millisecond, 10 * time.Second} { // retry with a longer timeout on a busy machine
			err = Fetch(t.Context(), conn.Access{Brokers: []string{newLeader(t, log, 1<<30)}, Timeout: within}, t.TempDir())
			if err == nil || strings.Contains(err.Error(), want) {
				break
			}
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatal(err)
		}
	})
}
