//go:build processes

package monitoring

import (
	"bufio"
	"fmt"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/protocol/batch"
	"kvorum/security/link"
)

// The workload of BenchmarkClientTelemetry. The applications have more metrics than the limit on aggregates, so scrapes have their maximum size.
const (
	benchInstances    = 10_000
	benchConnections  = 1_000
	benchApplications = 100
	pushInterval      = 5 * time.Minute
	scrapeInterval    = 15 * time.Second
)

// BenchmarkClientTelemetry measures the CPU usage and memory of a broker process to which 10,000 clients push at the default interval. Half of them
// send the recorded push of a Java producer, and half the push of a consumer. An iteration is 15 seconds of pushes in real time, and one scrape.
// The CPU usage includes the broker's idle usage. Run it with -tags processes and -benchtime 4x or more, so that it includes garbage collection.
func BenchmarkClientTelemetry(b *testing.B) {
	testtier.Manual(b, "KVORUM_BENCH")
	b.Run("prometheus", func(b *testing.B) { benchmarkPushes(b, map[string]string{}) })
	b.Run("prometheus+otlp", func(b *testing.B) { benchmarkPushes(b, startReceiver(b).properties()) })
}

func benchmarkPushes(b *testing.B, properties map[string]string) {
	ctx, address := b.Context(), loopback.Address(b)
	properties["kvorum.metrics.listener"] = address
	node := cluster.FormatSingleKvorum(ctx, b, properties)
	node.StartReady(ctx, b)
	admin := client(b, node.Bootstrap, kgo.DisableClientMetrics())
	subscribe(ctx, b, admin, "all", "metrics", "*")
	connections := connect(b, node.Bootstrap)
	idleRSS := node.Process().ResidentBytes()
	pushes, payloads := make([]*kmsg.PushTelemetryRequest, benchInstances), [][]byte{recordedPush(b, "producer"), recordedPush(b, "consumer")}
	push := func(i int) {
		resp, err := connections[i%benchConnections].Do(ctx, pushes[i%benchInstances])
		if err != nil || resp.(*kmsg.PushTelemetryResponse).ErrorCode != 0 {
			b.Fatalf("push %d: %+v, %v", i, resp, err)
		}
	}
	for i := range pushes {
		resp, err := connections[i%benchConnections].Do(ctx, kmsg.NewPtrGetTelemetrySubscriptionsRequest())
		if err != nil {
			b.Fatal(err)
		}
		s := resp.(*kmsg.GetTelemetrySubscriptionsResponse)
		pushes[i] = &kmsg.PushTelemetryRequest{
			ClientInstanceID: s.ClientInstanceID, SubscriptionID: s.SubscriptionID, CompressionType: int8(batch.Zstd), Metrics: payloads[i%2],
		}
		push(i)
	}
	// A change to the subscriptions lets each client push again without waiting for the interval. This one does not change what they push.
	subscribe(ctx, b, admin, "duplicate", "metrics", "*")
	before := scrapeValues(b, address)
	for ; before["kvorum_telemetry_otlp_queue_bytes"] > 0; before = scrapeValues(b, address) {
		time.Sleep(time.Second)
	}
	const gap = pushInterval / benchInstances
	began, sent, after := time.Now(), 0, before
	for b.Loop() {
		for range scrapeInterval / gap {
			time.Sleep(time.Until(began.Add(time.Duration(sent) * gap)))
			push(sent)
			sent++
		}
		after = scrapeValues(b, address)
	}
	if after["kafka_client_metrics_instance_count"] != benchInstances || after["kvorum_telemetry_evictions_total"] != 0 {
		b.Errorf("the broker retains %v instances and evicted %v", after["kafka_client_metrics_instance_count"], after["kvorum_telemetry_evictions_total"])
	}
	cpu := after["process_cpu_seconds_total"] - before["process_cpu_seconds_total"]
	b.ReportMetric(100*cpu/(time.Duration(sent)*gap).Seconds(), "%core")
	b.ReportMetric(after["kvorum_telemetry_store_bytes"]/(1<<20), "store-MiB")
	b.ReportMetric(float64(node.Process().ResidentBytes()-idleRSS)/(1<<20), "added-RSS-MiB")
}

func connect(b *testing.B, bootstrap string) (connections []*link.Conn) {
	address := netip.MustParseAddrPort(bootstrap)
	for i := range benchConnections {
		c, err := link.Open(b.Context(), kafka.Endpoint{Host: address.Addr().String(), Port: address.Port()}, link.Options{
			Dial: link.Plaintext, ClientID: fmt.Sprintf("service%d-%d", i%benchApplications, i), Peer: "broker", MaxResponse: 1 << 20, Negotiate: true,
		})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(c.Close)
		connections = append(connections, c)
	}
	return connections
}

// scrapeValues returns the metrics of a node that have no labels.
func scrapeValues(b *testing.B, address string) map[string]float64 {
	resp, err := http.Get("http://" + address + "/metrics")
	if err != nil {
		b.Fatal(err)
	}
	defer resp.Body.Close()
	values := map[string]float64{}
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		name, text, _ := strings.Cut(lines.Text(), " ")
		if value, err := strconv.ParseFloat(text, 64); err == nil && !strings.Contains(name, "{") {
			values[name] = value
		}
	}
	return values
}
