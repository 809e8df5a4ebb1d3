//go:build processes

package dependencies

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testrepo"
	"kvorum/internal/testkit/testtier"
	"kvorum/protocol/batch"
)

// TestOTLPReceiver checks that brokers keep accepting client metrics that they cannot forward.
func TestOTLPReceiver(t *testing.T) {
	testtier.Soak(t)
	t.Parallel()
	var received atomic.Bool
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/x-protobuf")
		received.Store(true)
	}))
	t.Cleanup(receiver.Close)
	p := startProxy(t, receiver.Listener.Addr().String())
	d := startReference(t, map[string]string{"kvorum.telemetry.otlp.endpoint": "http://" + p.address})
	client := d.NewClient(kgo.DisableClientMetrics())
	_, err := client.Request(t.Context(), &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: "all",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "metrics", Value: new("*")}},
	}}})
	d.NoError(err)
	metrics, err := os.ReadFile(testrepo.Path("broker/telemetry/payload/testdata/java-producer.zst"))
	d.NoError(err)
	push := func(ctx context.Context) (err error) {
		for _, n := range d.Brokers {
			if n.Running() {
				err = errors.Join(err, pushMetrics(ctx, client.Broker(int(n.ID)), metrics))
			}
		}
		return err
	}
	runOutages(t, d, dependency{
		fail: p.fail, hang: p.hang, restore: p.restore, named: "client metrics cannot be forwarded", unaffected: push,
		use: func(ctx context.Context) error {
			received.Store(false)
			return errors.Join(push(ctx), cluster.Until(ctx, 5*time.Second, func(context.Context) error {
				if !received.Load() {
					return errors.New("the receiver has no new metrics")
				}
				return nil
			}))
		},
	})
}

// pushMetrics pushes a zstd payload as a new client instance.
func pushMetrics(ctx context.Context, to *kgo.Broker, metrics []byte) error {
	s, err := kmsg.NewPtrGetTelemetrySubscriptionsRequest().RequestWith(ctx, to)
	if err != nil {
		return err
	}
	resp, err := (&kmsg.PushTelemetryRequest{
		ClientInstanceID: s.ClientInstanceID, SubscriptionID: s.SubscriptionID, CompressionType: int8(batch.Zstd), Metrics: metrics,
	}).RequestWith(ctx, to)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}
