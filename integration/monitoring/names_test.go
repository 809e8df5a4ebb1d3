package monitoring

import (
	"context"
	"crypto/x509/pkix"
	"errors"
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
	"kvorum/internal/testcert"
)

// patience bounds each wait for what takes seconds.
const patience = 2 * time.Minute

// labels are those of a metric.
type labels map[string]bool

// exposed are the metrics that a node shows, and those that Prometheus adds.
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

// What a query names. Prometheus reads the queries properly, in TestAlerts; this is for
// machines without it.
var (
	selector = regexp.MustCompile(`\b((?:kafka|kvorum|process)_\w+|up|ALERTS)\b(?:\{([^}]*)\})?`)
	matcher  = regexp.MustCompile(`(\w+) *(?:=|!=|!~)`)
	grouping = regexp.MustCompile(`\bby \(([^)]*)\)`)
)

// missing are the metrics and labels of a query that are not there.
func missing(q query, there map[string]labels) (missing []string) {
	var by []string
	for _, m := range grouping.FindAllStringSubmatch(q.expr, -1) {
		by = append(by, strings.Split(m[1], ", ")...)
	}
	for _, m := range selector.FindAllStringSubmatch(q.expr, -1) {
		name, wanted := m[1], slices.Clone(by)
		if there[name] == nil {
			missing = append(missing, fmt.Sprintf("%s, for %s", name, q.from))
			continue
		}
		for _, l := range matcher.FindAllStringSubmatch(m[2], -1) {
			wanted = append(wanted, l[1])
		}
		for _, l := range wanted {
			if !there[name][l] {
				missing = append(missing, fmt.Sprintf("the label %s of %s, for %s", l, name, q.from))
			}
		}
	}
	return missing
}

// TestNames: a node has every metric, with the labels, that the alerts and the dashboard ask for.
func TestNames(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	_, rules := alerts(t)
	queries := dashboard(t)
	for _, r := range rules {
		queries = append(queries, query{from: r.Alert, expr: r.Expr})
	}
	address := loopback.Address(t)
	properties := cluster.RaftTLS(t, t.TempDir(), time.Hour, "127.0.0.1")
	properties["kvorum.metrics.listener"] = address
	node := cluster.FormatSingleKvorum(ctx, t, properties)
	secure(t, node)
	node.StartReady(ctx, t)
	user := reader(t, node.Bootstrap)
	use(ctx, t, user)
	spoil(t, node.DataDir())
	damaged := first(t, node.Bootstrap)
	var absent []string
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		use(ctx, t, user)
		readDamage(ctx, damaged)
		there := exposed(ctx, t, address)
		absent = nil
		for _, q := range queries {
			absent = append(absent, missing(q, there)...)
		}
		if len(absent) == 0 {
			return
		}
		if time.Since(began) > patience {
			t.Fatalf("a node does not show\n%s", strings.Join(absent, "\n"))
		}
	}
}

// set adds lines to the settings of a formatted node.
func set(t *testing.T, n *cluster.Node, lines ...string) {
	t.Helper()
	f, err := os.OpenFile(n.PropertiesFile(), os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = fmt.Fprintln(f, strings.Join(lines, "\n"))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// secure gives a formatted node one more listener, which shows a certificate that ends in an
// hour, and returns what gives it one that ends at another time.
func secure(t *testing.T, n *cluster.Single) (certify func(life time.Duration)) {
	t.Helper()
	keys, authority := filepath.Join(t.TempDir(), "listener.pem"), testcert.New(t, "authority")
	certify = func(life time.Duration) {
		if err := os.WriteFile(keys, testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "node"}, life)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	certify(time.Hour)
	set(t, n.Server.(*cluster.Node), "ssl.keystore.location="+keys,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SSL",
		fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s,SECURE://%s", n.Bootstrap, n.ControllerListener, loopback.Address(t)))
	return certify
}

const topic = "orders"

func client(t *testing.T, bootstrap string, o ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append(o, kgo.SeedBrokers(bootstrap), kgo.AllowAutoTopicCreation())...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// reader is a client that writes, and reads in a group.
func reader(t *testing.T, bootstrap string) *kgo.Client {
	t.Helper()
	return client(t, bootstrap, kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumeTopics(topic), kgo.ConsumerGroup("readers"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
}

// use writes a record to the first partition, and reads for a moment.
func use(ctx context.Context, t *testing.T, c *kgo.Client) {
	t.Helper()
	if err := c.ProduceSync(ctx, &kgo.Record{Value: []byte("an order")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	c.PollFetches(ctx)
	if err := c.CommitUncommittedOffsets(ctx); err != nil {
		t.Logf("commit offsets: %v", err) // its turn comes again
	}
}

// first is a client that reads the first partition from its beginning.
func first(t *testing.T, bootstrap string) *kgo.Client {
	t.Helper()
	return client(t, bootstrap, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
}

// readDamage lets the broker come across it.
func readDamage(ctx context.Context, c *kgo.Client) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	c.PollFetches(ctx)
}

// spoil damages the first batch of the topic's first partition in a data directory.
func spoil(t *testing.T, dataDir string) {
	t.Helper()
	f, err := os.OpenFile(filepath.Join(dataDir, topic+"-0", "00000000000000000000.log"), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte{0xff, 0xff, 0xff, 0xff}, 8); err != nil { // the batch's length
		t.Fatal(err)
	}
}

// TestTexts: each alert says what to do by commands that there are, and the manual has it.
func TestTexts(t *testing.T) {
	binary := cluster.Binary(t)
	_, rules := alerts(t)
	manual := regexp.MustCompile("(?m)^\\| `(Kvorum\\w+)` ").FindAllStringSubmatch(string(read(t, "../../docs/operate/monitoring.md")), -1)
	var named, there []string
	for _, m := range manual {
		named = append(named, m[1])
	}
	placeholders := strings.NewReplacer("ID", "1", "TOPIC", topic)
	for _, r := range rules {
		there = append(there, r.Alert)
		commands := regexp.MustCompile("`([a-z]+ [^`]+)`").FindAllStringSubmatch(r.Annotations["description"], -1)
		if r.Annotations["summary"] == "" || r.Annotations["manual"] == "" || r.Labels["severity"] == "" || len(commands) == 0 {
			t.Errorf("%s lacks a text, a command or a severity", r.Alert)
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
	if !slices.Equal(named, there) {
		t.Errorf("docs/operate/monitoring.md has\n%s\nand alerts.yml\n%s", strings.Join(named, "\n"), strings.Join(there, "\n"))
	}
}
