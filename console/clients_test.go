package console

import (
	"html"
	"iter"
	"net/http"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/clients"
	"kvorum/broker/kvorumtest"
	"kvorum/console/web"
)

// clientPage follows the link of the first client that matches a search.
func (w *watchedCluster) clientPage(search string) string {
	w.Helper()
	link := regexp.MustCompile(`href="(/clients/client[^"]*)"`).FindStringSubmatch(w.page("/clients?q=" + search))
	if link == nil {
		w.Fatalf("no client matches %q", search)
	}
	return w.page(html.UnescapeString(link[1]))
}

func TestClientPagesShowErrorsAndPushedMetrics(t *testing.T) {
	t.Parallel()
	w := watchCluster(t, 2, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 1}))
	cluster, err := admin.Connect(t.Context(), w.console.options.Access)
	w.check(err)
	defer cluster.Close()
	w.check(clients.SetSubscription(t.Context(), cluster, clients.Subscription{Name: "all", Metrics: []string{"*"}, IntervalMs: 100}, false))
	silent := w.client(kgo.ClientID("silent/"+xssPayload), kgo.DisableClientMetrics())
	if _, err := kadm.NewClient(silent).CreateTopic(t.Context(), 1, 1, nil, "orders"); err == nil {
		t.Fatal("the topic was created twice")
	}
	// franz-go omits the metrics that have not changed, so every push but the first would be empty without this gauge.
	gauge := kgo.UserMetricsFn(func() iter.Seq[kgo.Metric] {
		return slices.Values([]kgo.Metric{{Name: "org.apache.kafka.producer.record.queue.time.max", Type: kgo.MetricTypeGauge, ValueInt: 1}})
	})
	w.check(w.client(kgo.ClientID("pusher"), gauge).ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())

	awaitData(w, "/clients?q=pusher", func(l web.Rows[clients.Client]) bool { return l.Total == 1 && !l.Items[0].LastPushAt.IsZero() })
	awaitData(w, "/clients?sort=-errors", func(l web.Rows[clients.Client]) bool { return l.Items[0].ClientID == "silent/"+xssPayload })
	containsAll(t, w.page("/clients"), ">pusher<", ">pushed<", "User:ANONYMOUS", "kgo", "&lt;script&gt;", "!<script>", "!incomplete")
	containsAll(t, w.clientPage("pusher"), ">Produce<", "Metrics of instance", "org.apache.kafka.", "!pushes no metrics")
	containsAll(t, w.clientPage("silent"), "TOPIC_ALREADY_EXISTS", "pushes no metrics", "&lt;script&gt;", "!<script>")
	if status, text := get(t, w.server, "/api/v1/clients/client?client_id=absent", w.console.Token()); status != http.StatusNotFound {
		t.Errorf("a client that is not connected: %d %s", status, text)
	}

	w.brokers.Stop(2)
	containsAll(t, w.page("/clients"), "The result is incomplete", "broker 2")
}
