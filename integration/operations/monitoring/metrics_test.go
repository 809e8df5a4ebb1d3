//go:build processes

package monitoring

import (
	"context"
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/internal/testkit/testcert"
)

// waitTimeout limits each wait for an operation that normally takes seconds.
const waitTimeout = 2 * time.Minute

// labels is the set of a metric's label names.
type labels map[string]bool

// exposed returns the metrics that a node exports, plus the metrics and labels that Prometheus adds.
func exposed(ctx context.Context, t *testing.T, address string) map[string]labels {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]labels{"up": {}, "ALERTS": {"alertname": true, "alertstate": true}}
	for name, f := range families {
		own := labels{}
		for _, m := range f.Metric {
			for _, l := range m.Label {
				own[l.GetName()] = true
			}
		}
		if f.GetType() != dto.MetricType_HISTOGRAM {
			all[name] = own
			continue
		}
		all[name+"_sum"], all[name+"_count"] = own, own
		all[name+"_bucket"] = labels{"le": true}
		for l := range own {
			all[name+"_bucket"][l] = true
		}
	}
	for _, of := range all {
		for _, target := range []string{"cluster", "instance", "job"} {
			of[target] = true
		}
	}
	return all
}

// These expressions extract the metrics and labels from a query. They are an approximation for machines without Prometheus. TestAlerts has Prometheus
// parse the queries.
var (
	selector = regexp.MustCompile(`\b((?:kafka|kvorum|process)_\w+|up|ALERTS)\b(?:\{([^}]*)\})?`)
	matcher  = regexp.MustCompile(`(\w+) *(?:=|!=|!~)`)
	grouping = regexp.MustCompile(`\bby \(([^)]*)\)`)
)

// missing returns the metrics and labels that a query uses but that are not exported.
func missing(q query, present map[string]labels) (missing []string) {
	var by []string
	for _, m := range grouping.FindAllStringSubmatch(q.expr, -1) {
		by = append(by, strings.Split(m[1], ", ")...)
	}
	for _, m := range selector.FindAllStringSubmatch(q.expr, -1) {
		name, wanted := m[1], slices.Clone(by)
		if present[name] == nil {
			missing = append(missing, fmt.Sprintf("%s, for %s", name, q.from))
			continue
		}
		for _, l := range matcher.FindAllStringSubmatch(m[2], -1) {
			wanted = append(wanted, l[1])
		}
		for _, l := range wanted {
			if !present[name][l] {
				missing = append(missing, fmt.Sprintf("the label %s of %s, for %s", l, name, q.from))
			}
		}
	}
	return missing
}

// TestQueriedMetricsAreExported checks that a node exports every metric and label that the alerts and the dashboard query.
func TestQueriedMetricsAreExported(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*waitTimeout)
	defer cancel()
	_, rules := alerts(t)
	queries := dashboard(t)
	for _, r := range rules {
		queries = append(queries, query{from: r.Alert, expr: r.Expr})
	}
	queries = slices.DeleteFunc(queries, query.optional) // TestTieredStorageAlerts and TestMirrorMonitoring cover them.
	address := loopback.Address(t)
	properties := cluster.RaftTLS(t, t.TempDir(), time.Hour, "127.0.0.1")
	properties["kvorum.metrics.listener"] = address
	node := cluster.FormatSingleKvorum(ctx, t, properties)
	secure(t, node)
	node.StartReady(ctx, t)
	user := reader(t, node.Bootstrap)
	produceAndConsume(ctx, t, user)
	corruptFirstBatch(t, node.DataDir())
	corrupt := firstPartitionConsumer(t, node.Bootstrap)
	var absent []string
	for start := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		produceAndConsume(ctx, t, user)
		readCorruptBatch(ctx, corrupt)
		present := exposed(ctx, t, address)
		absent = nil
		for _, q := range queries {
			absent = append(absent, missing(q, present)...)
		}
		if len(absent) == 0 {
			return
		}
		if time.Since(start) > waitTimeout {
			t.Fatalf("the node does not export\n%s", strings.Join(absent, "\n"))
		}
	}
}

// secure adds a TLS listener to a formatted node, with a certificate that expires in an hour. The returned function replaces the certificate with one
// that has the given lifetime.
func secure(t *testing.T, n *cluster.Single) (certify func(life time.Duration)) {
	t.Helper()
	keys, authority := filepath.Join(t.TempDir(), "listener.pem"), testcert.New(t, "authority")
	certify = func(life time.Duration) {
		if err := os.WriteFile(keys, testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "node"}, life)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	certify(time.Hour)
	n.Server.(*cluster.Node).AddProperties(t, map[string]string{
		"ssl.keystore.location": keys, "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SSL",
		"listeners": fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s,SECURE://%s", n.Bootstrap, n.ControllerListener, loopback.Address(t)),
	})
	return certify
}

const topic = "orders"

func client(t testing.TB, bootstrap string, o ...kgo.Opt) *kgo.Client {
	t.Helper()
	return cluster.NewClient(t, append(o, kgo.SeedBrokers(bootstrap), kgo.AllowAutoTopicCreation())...)
}

// reader returns a client that both produces and consumes in a group.
func reader(t *testing.T, bootstrap string) *kgo.Client {
	t.Helper()
	return client(t, bootstrap, kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumeTopics(topic), kgo.ConsumerGroup("readers"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
}

// produceAndConsume produces a record to partition 0, polls briefly and commits the offsets.
func produceAndConsume(ctx context.Context, t *testing.T, c *kgo.Client) {
	t.Helper()
	cluster.Produce(ctx, t, c, &kgo.Record{Value: []byte("an order")})
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	c.PollFetches(ctx)
	if err := c.CommitUncommittedOffsets(ctx); err != nil {
		t.Logf("commit offsets: %v", err) // The caller retries.
	}
}

// firstPartitionConsumer returns a client that consumes partition 0 from the beginning.
func firstPartitionConsumer(t *testing.T, bootstrap string) *kgo.Client {
	t.Helper()
	return client(t, bootstrap, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
}

// readCorruptBatch fetches records so that the broker detects the corrupt batch.
func readCorruptBatch(ctx context.Context, c *kgo.Client) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	c.PollFetches(ctx)
}

// corruptFirstBatch corrupts the first batch of the topic's partition 0 in a log directory.
func corruptFirstBatch(t *testing.T, dataDir string) {
	t.Helper()
	f, err := os.OpenFile(filepath.Join(dataDir, topic+"-0", "00000000000000000000.log"), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte{0xff, 0xff, 0xff, 0xff}, 8); err != nil { // the batch length field
		t.Fatal(err)
	}
}

// TestAlertDescriptions checks that each alert's description suggests commands that exist. Package lint checks the runbooks.
func TestAlertDescriptions(t *testing.T) {
	binary := cluster.Binary(t)
	_, rules := alerts(t)
	placeholders := strings.NewReplacer("ID", "1", "TOPIC", topic)
	for _, r := range rules {
		commands := regexp.MustCompile("`([a-z]+ [^`]+)`").FindAllStringSubmatch(r.Annotations["description"], -1)
		if r.Annotations["summary"] == "" || r.Annotations["manual"] == "" || r.Labels["severity"] == "" || len(commands) == 0 {
			t.Errorf("%s lacks a summary, a manual link, a command or a severity", r.Alert)
		}
		for _, c := range commands {
			words := strings.Fields(placeholders.Replace(c[1]))
			if words[0] != "kvorum" {
				continue
			}
			if out, err := exec.CommandContext(t.Context(), binary, append(words[1:], "--help")...).CombinedOutput(); err != nil {
				t.Errorf("%s: %s: %v\n%s", r.Alert, c[1], err, out)
			}
		}
	}
}
