package otlp

import (
	"compress/gzip"
	"context"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/metrics/v1"
	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"kvorum/broker/telemetry/core"
	"kvorum/broker/telemetry/payload"
	"kvorum/config"
	"kvorum/internal/kafka"
)

// fixture is a forwarder whose requests reach an HTTP handler without a network, so that the tests can use a virtual clock.
type fixture struct {
	*Forwarder
	t       *testing.T
	respond func(attempt int, w http.ResponseWriter, r *http.Request)
	stop    func()

	receivedMu sync.Mutex
	received   []*collectorpb.ExportMetricsServiceRequest
}

func start(t *testing.T, respond func(attempt int, w http.ResponseWriter, r *http.Request)) *fixture {
	forwarder, err := New(Config{
		OTLP: config.OTLP{URL: "https://receiver.example/v1/metrics"}, MaxBytes: 1 << 20, Broker: 3, ClusterID: "cluster", Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{Forwarder: forwarder, t: t, respond: respond}
	f.client.Transport = f
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { f.Run(ctx) })
	f.stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(f.stop)
	return f
}

func (f *fixture) RoundTrip(r *http.Request) (*http.Response, error) {
	unzipped, err := gzip.NewReader(r.Body)
	if err != nil {
		return nil, err
	}
	body, _ := io.ReadAll(unzipped)
	export := new(collectorpb.ExportMetricsServiceRequest)
	if err := proto.Unmarshal(body, export); err != nil {
		f.t.Error(err)
	}
	f.receivedMu.Lock()
	f.received = append(f.received, export)
	f.receivedMu.Unlock()
	w := httptest.NewRecorder()
	f.respond(len(f.requests()), w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func (f *fixture) requests() []*collectorpb.ExportMetricsServiceRequest {
	f.receivedMu.Lock()
	defer f.receivedMu.Unlock()
	return f.received
}

// after checks the statistics and the number of problems once d has passed.
func (f *fixture) after(d time.Duration, want Stats, problems int) {
	f.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if got := f.Stats(); got != want || len(f.Problems()) != problems {
		f.t.Errorf("got %+v and the problems %v, want %+v and %d problems", got, f.Problems(), want, problems)
	}
}

func accept(int, http.ResponseWriter, *http.Request) {}

// push returns a push that has the given attributes, each with the value "client", on two resources and on their scopes and data points.
func push(keys ...string) *Push {
	var attributes []*commonpb.KeyValue
	for _, key := range keys {
		attributes = append(attributes, &commonpb.KeyValue{Key: key, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: "client"}}})
	}
	gauge := &metricspb.Metric_Gauge{Gauge: &metricspb.Gauge{DataPoints: []*metricspb.NumberDataPoint{{Attributes: attributes}}}}
	resource := &metricspb.ResourceMetrics{
		Resource:     &resourcepb.Resource{Attributes: attributes},
		ScopeMetrics: []*metricspb.ScopeMetrics{{Scope: &commonpb.InstrumentationScope{Attributes: attributes}, Metrics: []*metricspb.Metric{{Data: gauge}}}},
	}
	data, _ := proto.Marshal(&metricspb.MetricsData{ResourceMetrics: []*metricspb.ResourceMetrics{resource, resource}})
	return &Push{Push: core.Push{
		Key: core.Key{Principal: "User:alice", ID: kafka.UUID{1}}, Payload: payload.Encoded{Data: data},
		Client: core.Client{ClientID: "app\xff", SoftwareName: "kgo", SoftwareVersion: "1", Address: netip.MustParseAddrPort("192.0.2.1:5000")},
	}}
}

func TestClientsCannotSpoofTheirIdentity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, accept)
		keys := []string{"topic", "Client.ID", "job", "instance"}
		for _, a := range f.identity(core.Key{}, core.Client{}) {
			keys = append(keys, a.GetKey())
		}
		f.Enqueue(push(keys...))
		f.after(linger, Stats{Forwarded: 1}, 0)
		resource, id := f.requests()[0].GetResourceMetrics()[0], kafka.UUID{1}.String()
		got := map[string]string{}
		for _, a := range resource.GetResource().GetAttributes() {
			got[a.GetKey()] += a.GetValue().GetStringValue()
		}
		want := map[string]string{
			"client_instance_id": id, "client_id": `app\xff`, "client_software_name": "kgo", "client_software_version": "1",
			"client_source_address": "192.0.2.1", "client_source_port": "5000", "principal": "User:alice", "broker_id": "3", "cluster_id": "cluster",
			"service.namespace": "User:alice", "service.name": `app\xff`, "service.instance.id": id, "topic": "client",
		}
		if !maps.Equal(got, want) || len(resource.GetScopeMetrics()) != 2 {
			t.Fatalf("got %d scopes and the attributes %v, want 2 and %v", len(resource.GetScopeMetrics()), got, want)
		}
		for _, scope := range resource.GetScopeMetrics() {
			if len(scope.GetScope().GetAttributes()) != 1 || len(scope.GetMetrics()[0].GetGauge().GetDataPoints()[0].GetAttributes()) != 1 {
				t.Errorf("a scope or data point has attributes other than topic: %v", scope)
			}
		}
	})
}

func TestPushesAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, accept)
		for range 30 {
			f.Enqueue(push(strings.Repeat("k", 10_000))) // The key is forwarded five times.
		}
		f.after(linger, Stats{Forwarded: 30}, 0)
		if got := f.requests(); len(got) != 2 || len(got[0].GetResourceMetrics())+len(got[1].GetResourceMetrics()) != 30 {
			t.Errorf("1.5 MB were sent in %d requests, want 2 requests with all pushes", len(got))
		}
	})
}

func TestTemporaryFailuresAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, func(attempt int, w http.ResponseWriter, _ *http.Request) {
			if attempt == 1 {
				w.Header().Set("Retry-After", "20")
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			body, _ := proto.Marshal(&collectorpb.ExportMetricsServiceResponse{PartialSuccess: &collectorpb.ExportMetricsPartialSuccess{RejectedDataPoints: 2}})
			w.Write(body)
		})
		f.Enqueue(push())
		f.after(20*time.Second, Stats{FailedRequests: 1}, 1)
		f.after(linger, Stats{FailedRequests: 1, Forwarded: 1, RejectedPoints: 2}, 0)
	})
}

func TestAQuotedCredentialIsHidden(t *testing.T) {
	f := &Forwarder{cfg: Config{OTLP: config.OTLP{Headers: map[string]string{"Authorization": "Bearer team-secret", "Team": "team", "Tenant": "1"}}}}
	r := f.interpret(&http.Response{StatusCode: http.StatusUnauthorized}, []byte("invalid token team-secret for tenant 1"))
	if want := "HTTP status 401: invalid token [hidden] for tenant 1"; r.err == nil || r.err.Error() != want {
		t.Errorf("got %v, want %s", r.err, want)
	}
}

func TestFailuresEndInADrop(t *testing.T) {
	for status, attempts := range map[int]int64{http.StatusUnauthorized: 1, http.StatusTemporaryRedirect: 1, http.StatusTooManyRequests: maxAttempts} {
		synctest.Test(t, func(t *testing.T) {
			f := start(t, func(_ int, w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Location", "https://elsewhere.example/")
				http.Error(w, "no\x1b", status)
			})
			f.Enqueue(push())
			f.after(5*time.Minute, Stats{Failed: 1, FailedRequests: attempts}, 1)
			if summary := f.Problems()[0].Summary; len(f.requests()) != int(attempts) || !strings.HasSuffix(summary, `: no\x1b`) {
				t.Errorf("status %d: sent %d requests and reported %q", status, len(f.requests()), summary)
			}
		})
	}
}

func TestAStalledReceiverBlocksNeitherClientsNorShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, func(_ int, _ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		f.Enqueue(push())
		f.after(2*linger, Stats{}, 0)
		large := push(strings.Repeat("k", 100_000))
		fitting := maxQueueBytes / queueBytes(large)
		for range fitting + 5 {
			f.Enqueue(large)
		}
		f.after(0, Stats{QueueFull: 5, QueueBytes: fitting * queueBytes(large)}, 0)
		began := time.Now()
		if f.stop(); time.Since(began) != flushTimeout {
			t.Errorf("shutdown took %v of virtual time, want %v", time.Since(began), flushTimeout)
		}
	})
}

func TestPrincipalsShareTheQueue(t *testing.T) {
	f, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	data := make([]byte, maxQueueBytes/100-pushOverhead)
	for _, principal := range []string{"User:mallory", "User:alice", "User:mallory"} {
		for range 100 {
			f.Enqueue(&Push{Push: core.Push{Key: core.Key{Principal: principal}, Payload: payload.Encoded{Data: data}}})
		}
	}
	queued := map[string]int{}
	for p := f.dequeue(); p != nil; p = f.dequeue() {
		queued[p.Key.Principal]++
	}
	if !maps.Equal(queued, map[string]int{"User:mallory": 50, "User:alice": 50}) || f.Stats() != (Stats{QueueFull: 200}) {
		t.Errorf("the queue held %v, and now reports %+v", queued, f.Stats())
	}
}

func TestShutdownSendsQueuedPushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, accept)
		f.Enqueue(push())
		f.stop()
		f.after(0, Stats{Forwarded: 1}, 0)
	})
}

func TestMissingCAFileIsAnError(t *testing.T) {
	if _, err := New(Config{OTLP: config.OTLP{CAFile: filepath.Join(t.TempDir(), "ca.pem")}}); err == nil || !strings.Contains(err.Error(), "otlp.ca.file") {
		t.Errorf("got %v, want an error that names the config", err)
	}
}
