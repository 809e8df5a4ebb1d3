//go:build processes

package monitoring

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/internal/testkit/testrepo"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// recordedPush returns a zstd payload that was captured from a Java client with 10 topics of 3 partitions.
func recordedPush(t testing.TB, role string) []byte {
	t.Helper()
	data, err := os.ReadFile(testrepo.Path("broker/telemetry/payload/testdata/java-" + role + ".zst"))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestTelemetryRequests(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	address := loopback.Address(t)
	node := cluster.FormatSingleKvorum(ctx, t, map[string]string{"kvorum.metrics.listener": address})
	node.StartReady(ctx, t)
	c := client(t, node.Bootstrap, kgo.DisableClientMetrics(), kgo.ClientID("bad\xff\n\"id"))
	get := func() *kmsg.GetTelemetrySubscriptionsResponse {
		resp, err := kmsg.NewPtrGetTelemetrySubscriptionsRequest().RequestWith(ctx, c)
		if err != nil || resp.ErrorCode != 0 || resp.ClientInstanceID == [16]byte{} {
			t.Fatalf("GetTelemetrySubscriptions: %+v, %v", resp, err)
		}
		return resp
	}
	if r := get(); len(r.RequestedMetrics) > 0 || r.PushIntervalMillis != 300_000 || r.TelemetryMaxBytes != 1<<20 || !r.DeltaTemporality ||
		!slices.Equal(r.AcceptedCompressionTypes, []int8{4, 3, 1, 2}) {
		t.Errorf("without a subscription, got %+v", r)
	}
	subscribe(ctx, t, c, "lookahead", "metrics", "*", "match", "client_id=(?!test).*")
	subscribe(ctx, t, c, "standard", "metrics", "org.apache.kafka.")
	for len(get().RequestedMetrics) == 0 { // The loop ends when the broker has applied the subscription.
	}

	for name, p := range map[string]struct {
		codec batch.Codec
		data  []byte
		want  errcode.Code
	}{
		"valid":             {batch.Zstd, recordedPush(t, "producer"), errcode.None},
		"empty":             {batch.Gzip, nil, errcode.None},
		"oversized":         {batch.None, make([]byte, 1<<20+1), errcode.TelemetryTooLarge},
		"highly compressed": {batch.Zstd, batch.Zstd.Default().AppendCompressed(nil, make([]byte, 16<<20)), errcode.TelemetryTooLarge},
		"malformed":         {batch.None, []byte("not protobuf"), errcode.InvalidRecord},
		"unknown codec":     {9, nil, errcode.UnsupportedCompressionType},
	} {
		subscription := get()
		resp, err := (&kmsg.PushTelemetryRequest{
			ClientInstanceID: subscription.ClientInstanceID, SubscriptionID: subscription.SubscriptionID, CompressionType: int8(p.codec), Metrics: p.data,
		}).RequestWith(ctx, c)
		if err != nil || errcode.Code(resp.ErrorCode) != p.want || len(subscription.RequestedMetrics) != 1 {
			t.Errorf("%s push for %q: got %+v and %v, want %v", name, subscription.RequestedMetrics, resp, err, p.want)
		}
	}
	if metrics := exposed(ctx, t, address); !metrics["kvorum_client_gauge_max"]["client_id"] || !metrics["kvorum_client_counter_total"]["metric"] {
		t.Error("the valid push is missing from the scrape")
	}
	health, err := exec.CommandContext(ctx, cluster.Binary(t), "cluster", "health", "-b", node.Bootstrap).CombinedOutput()
	if err != nil || !strings.Contains(string(health), `subscription "lookahead" is ignored`) {
		t.Errorf("cluster health must warn about the Java-only pattern and succeed: %v\n%s", err, health)
	}

	node.Stop(t)
	node.Server.(*cluster.Node).AddProperties(t, map[string]string{"kvorum.telemetry.enable": "false"})
	node.StartReady(ctx, t)
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, client(t, node.Bootstrap))
	if err != nil || slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
		return strings.Contains(kmsg.NameForKey(k.ApiKey), "Telemetry")
	}) {
		t.Errorf("with kvorum.telemetry.enable=false, ApiVersions returned %+v, %v", versions, err)
	}
}
