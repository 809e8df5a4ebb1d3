package console

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/reassign"
	"kvorum/broker/kvorumtest"
	"kvorum/internal/kafka"
)

// watchedCluster is a cluster with a read-only console.
type watchedCluster struct {
	*testing.T
	brokers *kvorumtest.Cluster
	console *Console
	server  *httptest.Server
}

func watchCluster(t *testing.T, brokers int, opts ...kvorumtest.Option) *watchedCluster {
	t.Helper()
	w := &watchedCluster{T: t, brokers: kvorumtest.StartCluster(t, brokers, opts...)}
	w.console = New(Options{Access: admin.Access{Brokers: strings.Split(w.brokers.Bootstrap, ","), Timeout: 10 * time.Second}})
	w.server = httptest.NewServer(w.console)
	t.Cleanup(w.server.Close)
	return w
}

func (w *watchedCluster) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *watchedCluster) client(opts ...kgo.Opt) *kgo.Client {
	w.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(w.console.options.Access.Brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	w.check(err)
	w.Cleanup(client.Close)
	return client
}

func (w *watchedCluster) page(path string) string {
	w.Helper()
	_, page := get(w.T, w.server, path, w.console.Token())
	return page
}

// awaitData polls the JSON API until the data satisfies done.
func awaitData[T any](w *watchedCluster, path string, done func(T) bool) T {
	w.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		var data T
		status, text := get(w.T, w.server, "/api/v1"+path, w.console.Token())
		if status == http.StatusOK && json.Unmarshal([]byte(text), &data) == nil && done(data) {
			return data
		}
		if time.Now().After(deadline) {
			w.Fatalf("%s: %d %s", path, status, text)
		}
	}
}

func TestBrokerPagesShowTrafficDisksAndFailures(t *testing.T) {
	t.Parallel()
	w := watchCluster(t, 2)
	client := w.client()
	_, err := kadm.NewClient(client).CreateTopic(t.Context(), 2, 2, nil, "orders")
	w.check(err)
	// Partition 0 has 120 records in the window after 30 older ones. They are postdated, so that they stay in the window on a slow machine.
	var records []*kgo.Record
	for i := range 150 {
		records = append(records, &kgo.Record{Topic: "orders", Timestamp: time.Now().Add(50 * time.Second)})
		if i < 30 {
			records[i].Timestamp = time.Now().Add(-time.Hour)
		}
	}
	w.check(client.ProduceSync(t.Context(), records...).FirstErr())
	list := awaitData(w, "/brokers", func(l brokerList) bool {
		return l.Brokers[0].Unmeasured+l.Brokers[1].Unmeasured == 0 && l.Brokers[0].ReplicatedRate+l.Brokers[1].ReplicatedRate == 2
	})
	for _, b := range list.Brokers {
		if b.ProducedRate+b.ReplicatedRate != 2 || b.Replicas != 2 || b.MetadataVersion == "" || len(b.LogDirs) != 1 || b.LogDirs[0].Partitions != 2 {
			t.Errorf("got broker %+v", b)
		}
	}
	containsAll(t, w.page("/brokers"), "2 of 2", `href="/brokers/2"`, ">2/s<", "!≥ 2")
	containsAll(t, w.page("/brokers/2"), `href="/topics/orders"`, "node.id", "server.properties", "!Edit configs")
	containsAll(t, w.page("/brokers/2?topics.sort=-size&topics.from=999"), `href="/topics/orders"`, `aria-sort="descending"`)
	containsAll(t, w.page("/brokers/2/configs?q=log.retention.hours"), "7 d", "Kafka default", "!node.id")

	w.check(client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: 1, Timestamp: time.Now().Add(50 * time.Minute)}).FirstErr())
	containsAll(t, w.page("/brokers"), "≥ 2/s")

	w.brokers.Stop(2)
	awaitData(w, "/brokers", func(l brokerList) bool { return len(l.Brokers) == 2 && !l.Brokers[1].Answers() })
	containsAll(t, w.page("/brokers"), `Size of all replicas</dt><dd><span class="mark warn">incomplete`)
	containsAll(t, w.page("/brokers/2"), "the broker is not responding", noAlert)
	for path, want := range map[string]int{"/9": 404, "/9/configs": 404, "/x": 400, "/-1/change": 400, "/2/configs": 502} {
		if status, text := get(t, w.server, "/api/v1/brokers"+path, w.console.Token()); status != want {
			t.Errorf("%s: got status %d, want %d: %s", path, status, want, text)
		}
	}
}

func TestReassignmentsShowTheirProgress(t *testing.T) {
	t.Parallel()
	w := watchCluster(t, 2)
	containsAll(t, w.page("/reassignments"), "No partitions are being reassigned", "data-follow")
	w.brokers.Stop(2) // The new replica cannot catch up until its broker is back.
	awaitData(w, "/brokers", func(l brokerList) bool { return l.Brokers[1].State == cluster.BrokerDown })
	client := w.client()
	_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "orders")
	w.check(err)
	w.check(client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("paid")}).FirstErr())
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign("orders", 0, []int32{2})
	_, err = kadm.NewClient(client).AlterPartitionAssignments(t.Context(), move)
	w.check(err)
	awaitData(w, "/reassignments", func(all []reassign.Moving) bool { return len(all) == 1 && all[0].Bytes > 0 && all[0].Copied == 0 })
	containsAll(t, w.page("/reassignments"), `href="/topics/orders"`, `href="/brokers/2"`, "0% of ", "0 of 1")
	w.check(w.brokers.Start(t.Context(), 2))
	awaitData(w, "/reassignments", func(all []reassign.Moving) bool { return len(all) == 0 })
}

func TestTransactionsMarkHangingOnes(t *testing.T) {
	t.Parallel()
	w := watchCluster(t, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 3}),
		kvorumtest.Property("transaction.state.log.num.partitions", "1"))
	containsAll(t, w.page("/transactions"), "no transactional IDs", noAlert)
	for partition, id := range []string{"lost", xssPayload, "done"} {
		client := w.client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
		w.check(client.BeginTransaction())
		w.check(client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: int32(partition)}).FirstErr())
		if id == "done" {
			w.check(client.EndTransaction(t.Context(), kgo.TryCommit))
		}
	}
	// The coordinator forgets the ID when it loads its log with this tombstone.
	tombstone := &kgo.Record{Topic: kafka.TransactionsTopic, Key: []byte("\x00\x00\x00\x04lost")}
	w.check(w.client(kgo.ClientID("__admin_client")).ProduceSync(t.Context(), tombstone).FirstErr())
	w.brokers.Stop(1)
	w.check(w.brokers.Start(t.Context(), 1))
	list := awaitData(w, "/transactions", func(l transactionList) bool {
		return len(l.Problems) == 0 && len(l.Hanging) == 1 && len(l.Transactions) == 2 && l.Transactions[1].State == "CompleteCommit"
	})
	if h, open := list.Hanging[0], list.Transactions[0]; h.Partition != 0 || open.Hanging || !slices.Equal(open.Open.Partitions, []string{"orders-1"}) {
		t.Errorf("got %+v", list)
	}
	containsAll(t, w.page("/transactions"), ">hanging<", ">Ongoing<", "orders-1", "10 min", "&lt;script&gt;", "!<script>")
}
