//go:build processes

package monitoring

import (
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/metrics/v1"
	"google.golang.org/protobuf/proto"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testcert"
	"kvorum/protocol/clients"
)

// pushingClients maps the client ID of each real client to its software name, and to a metric that it pushes.
var pushingClients = map[string]struct{ software, metric string }{
	"java-producer":       {"apache-kafka-java", "org.apache.kafka.producer.request.latency.max"},
	"java-consumer":       {"apache-kafka-java", "org.apache.kafka.consumer.fetch.manager.fetch.latency.max"},
	"librdkafka-producer": {"confluent-kafka-python", "org.apache.kafka.producer.node.request.latency.max"},
	"librdkafka-consumer": {"confluent-kafka-python", "org.apache.kafka.consumer.node.request.latency.max"},
	"franz-go-consumer":   {"kgo", "org.apache.kafka.consumer.node.request.latency.max"},
}

// TestClientTelemetry follows the metrics of real clients to the CLI, to Prometheus and to an OTLP receiver.
func TestClientTelemetry(t *testing.T) {
	requirePrometheus(t)
	java, python := peer.Require(t, peer.V43), peer.Python(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*waitTimeout)
	defer cancel()
	address, otlp := loopback.Address(t), startReceiver(t)
	properties := otlp.properties()
	properties["kvorum.metrics.listener"] = address
	node := cluster.FormatSingleKvorum(ctx, t, properties)
	node.StartReady(ctx, t)
	var topics []string
	for i := range 10 {
		topics = append(topics, fmt.Sprint("orders-", i))
	}
	admin := client(t, node.Bootstrap, kgo.DisableClientMetrics())
	created, err := kadm.NewClient(admin).CreateTopics(ctx, 3, 1, nil, topics...)
	if err := errors.Join(err, created.Error()); err != nil {
		t.Fatal(err)
	}
	subscribe(ctx, t, admin, "all", "metrics", "*", "interval.ms", "1000", "match", "client_id=(java|librdkafka|franz-go)-.*")
	ignore := func(string) {}
	java.Follow(t, ignore, "testdata/Pushing.java", node.Bootstrap)
	librdkafka := peer.Follow(t, ignore, python, "testdata/pushing.py", node.Bootstrap)
	franz := client(t, node.Bootstrap, kgo.ClientID("franz-go-consumer"), kgo.ConsumeTopics(topics[0]), kgo.FetchMaxWait(200*time.Millisecond))
	poll := func() {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		defer cancel()
		franz.PollFetches(ctx)
	}
	p := startPrometheus(ctx, t, []string{address})

	const javaErrors = `kvorum_client_counter_total{client_id="java-producer",metric="org.apache.kafka.producer.record.error.total"} == 1`
	p.wait("Prometheus and the OTLP receiver have the metrics of each client", poll, func() ([]string, error) {
		still := p.withoutData(javaErrors, `kvorum_telemetry_otlp_forwarded_pushes_total > 0`)
		for id, c := range pushingClients {
			still = append(still, p.withoutData(fmt.Sprintf(
				`kvorum_client_gauge_max{client_id=%q,client_software_name=%q,principal="User:ANONYMOUS",metric=%q}`, id, c.software, c.metric))...)
			if !otlp.has(id, c.software, c.metric) {
				still = append(still, "OTLP: "+id)
			}
		}
		return still, nil
	})
	for id, c := range pushingClients {
		p.wait("kvorum client describe shows the metrics of "+id, poll, func() ([]string, error) {
			return nil, checkDescribed(ctx, t, node.Bootstrap, id, c.metric)
		})
	}
	if unexpected := `kvorum_telemetry_pushes_total{error!="NONE"}`; len(p.withoutData(unexpected)) == 0 {
		t.Errorf("the broker rejected pushes of real clients: %s has data", unexpected)
	}

	subscribe(ctx, t, admin, "all", "metrics", "org.apache.kafka.consumer.node.request.latency.max")
	p.wait("running clients apply a changed subscription", poll, func() ([]string, error) {
		return p.withoutData(`absent(kvorum_client_gauge_max{client_id="java-producer"})`, `count(kvorum_client_gauge_max{client_id="librdkafka-consumer"}) == 1`,
			`count(kvorum_client_gauge_max{client_id="franz-go-consumer"}) == 1`), nil
	})
	librdkafka.Stop()
	p.wait("a client that has stopped keeps its counters and loses its gauges", nil, func() ([]string, error) {
		return p.withoutData(`kvorum_client_counter_total{client_id="librdkafka-consumer"} > 0`,
			`absent(kvorum_client_gauge_max{client_id="librdkafka-consumer"})`), nil
	})
}

// subscribe sets the configs of a client metrics subscription, which are given as names and values.
func subscribe(ctx context.Context, t testing.TB, c *kgo.Client, name string, configs ...string) {
	t.Helper()
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: name}
	for pair := range slices.Chunk(configs, 2) {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: pair[0], Value: &pair[1]})
	}
	resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}).RequestWith(ctx, c)
	if err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatalf("set subscription %s: %+v, %v", name, resp, err)
	}
}

// withoutData returns the queries that have no result.
func (p *prometheus) withoutData(queries ...string) []string {
	return slices.DeleteFunc(queries, func(q string) bool {
		var data struct{ Result []sample }
		return p.get("query?query="+url.QueryEscape(q), &data) == nil && len(data.Result) > 0
	})
}

// checkDescribed returns an error unless `kvorum client describe` shows a pushed metric and a latency for a client.
func checkDescribed(ctx context.Context, t *testing.T, bootstrap, id, metric string) error {
	out, err := exec.CommandContext(ctx, cluster.Binary(t), "client", "describe", id, "-b", bootstrap, "-o", "json").Output()
	var report clients.Response
	if err := errors.Join(err, json.Unmarshal(out, &report)); err != nil {
		return err
	}
	for _, c := range report.Clients {
		for _, instance := range c.Details.Instances {
			if instance.Summary.LatencyMaxMs != nil && slices.ContainsFunc(instance.Metrics, func(m clients.Metric) bool { return m.Name == metric }) {
				return nil
			}
		}
	}
	return fmt.Errorf("%s or the latency is missing from %s", metric, out)
}

const receiverToken = "Bearer c2VjcmV0=="

// receiver is an OTLP/HTTP receiver that requires TLS and a token.
type receiver struct {
	url, caFile string
	seen        sync.Map // The keys are arrays of a client ID, a software name and a metric name.
}

func startReceiver(t testing.TB) *receiver {
	t.Helper()
	address, authority := loopback.Address(t), testcert.New(t, "authority")
	r := &receiver{url: "https://" + address, caFile: filepath.Join(t.TempDir(), "ca.pem")}
	certificate := authority.Issue(t, pkix.Name{CommonName: "receiver"}, time.Hour, net.IPv4(127, 0, 0, 1))
	l, err := tls.Listen("tcp", address, &tls.Config{Certificates: []tls.Certificate{certificate}})
	if err := errors.Join(err, os.WriteFile(r.caFile, authority.PEM(), 0o600)); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if err := r.receive(req); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) })
	t.Cleanup(func() {
		server.Close()
		serving.Wait()
	})
	return r
}

// properties returns the configs of a broker that forwards to the receiver.
func (r *receiver) properties() map[string]string {
	return map[string]string{
		"kvorum.telemetry.otlp.endpoint": r.url, "kvorum.telemetry.otlp.ca.file": r.caFile, "kvorum.telemetry.otlp.headers": "Authorization=" + receiverToken,
	}
}

func (r *receiver) receive(req *http.Request) error {
	if req.URL.Path != "/v1/metrics" || req.Header.Get("Authorization") != receiverToken || req.Header.Get("Content-Type") != "application/x-protobuf" {
		return fmt.Errorf("unexpected request for %s with the headers %v", req.URL, req.Header)
	}
	unzipped, err := gzip.NewReader(req.Body)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(unzipped)
	var export collectorpb.ExportMetricsServiceRequest
	if err := errors.Join(err, proto.Unmarshal(body, &export)); err != nil {
		return err
	}
	for _, resource := range export.GetResourceMetrics() {
		attributes := map[string]string{}
		for _, a := range resource.GetResource().GetAttributes() {
			attributes[a.GetKey()] = a.GetValue().GetStringValue()
		}
		for _, scope := range resource.GetScopeMetrics() {
			for _, m := range scope.GetMetrics() {
				r.seen.Store([3]string{attributes["client_id"], attributes["client_software_name"], m.GetName()}, true)
			}
		}
	}
	return nil
}

func (r *receiver) has(clientID, software, metric string) bool {
	_, ok := r.seen.Load([3]string{clientID, software, metric})
	return ok
}
