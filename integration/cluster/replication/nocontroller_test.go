//go:build processes

package replication

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
)

// minOutage returns the minimum time for which the load runs without controllers: KVORUM_ALONE (for example 10m), or 10 seconds by default.
func minOutage(t *testing.T) time.Duration {
	length := os.Getenv("KVORUM_ALONE")
	if length == "" {
		return 10 * time.Second
	}
	d, err := time.ParseDuration(length)
	if err != nil || d <= 0 {
		t.Fatalf("invalid KVORUM_ALONE=%s: must be a positive duration: %v", length, err)
	}
	return d
}

// TestBrokersServeWithoutControllers kills all controllers under load. Producing, consuming, offset commits, transactions and describe requests must keep
// working, and requests that need a controller must fail promptly. Brokers that are killed or stopped during the outage must serve again from their
// own copies of the metadata log. When the controllers return, the cluster must recover by itself, with nothing acknowledged lost and with identical
// replicas.
func TestBrokersServeWithoutControllers(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 40*time.Minute)
	defer cancel()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 3})
	brokers := q.FormatKvorumBrokers(ctx, t, 4, map[string]string{"offsets.topic.num.partitions": "3"})
	corrupt, fresh, brokers := brokers[2], brokers[3], brokers[:3]
	metrics := []string{corrupt.EnableMetrics(t), fresh.EnableMetrics(t)}
	q.RunKvorumBrokers(ctx, t, brokers)
	seeds, dirs := cluster.Bootstrap(brokers), cluster.DataDirs(brokers...)
	admin := kadm.NewClient(newClient(t, kgo.SeedBrokers(seeds...)))
	const topic, partitions = "t", 6
	createReplicated(ctx, t, admin, topic, partitions)
	p := startProducer(t, seeds, topic, partitions)
	g := startGroup(t, seeds, topic)
	p.more(ctx, 300)
	g.more(ctx, 5)
	cluster.AwaitISR(ctx, t, admin, "__consumer_offsets", 3)
	createReplicated(ctx, t, admin, "transactions", 3)
	x := startTransactors(ctx, t, seeds, "transactions")
	cluster.AwaitISR(ctx, t, admin, "__transaction_state", 3)

	cluster.Kill(q.Controllers...)
	gone, minimum := time.Now(), minOutage(t)
	checkCreateTopicFails(ctx, t, admin)
	for round := 0; round < rounds(t, 1) || time.Since(gone) < minimum; round++ {
		p.more(ctx, 300)
		g.more(ctx, 5)
		checkBrokerRequests(ctx, t, seeds, topic)

		killed := brokers[round%len(brokers)]
		killed.Kill()
		restartWithoutController(ctx, t, killed, topic)
		p.more(ctx, 300)
		g.more(ctx, 5)
		x.more(ctx, t)

		stopped := brokers[(round+1)%len(brokers)]
		stopped.Stop(t)
		restartWithoutController(ctx, t, stopped, topic)
		p.more(ctx, 300)
		g.more(ctx, 5)
		checkBrokerRequests(ctx, t, seeds, topic)
	}
	t.Logf("without any controller for %v: %d records acknowledged, %d offsets committed", time.Since(gone).Round(time.Second),
		p.written(), g.done())

	t.Logf("unanswered controller requests of broker %d:\n%s", corrupt.ID, unanswered(ctx, metrics[0]))
	corrupt.Kill()
	if err := os.WriteFile(filepath.Join(corrupt.DataDir(), "kvorum-journal"), []byte("corrupt"), 0o644); err != nil {
		t.Fatal(err)
	}
	corrupt.Start(t)
	stayFenced(ctx, t, corrupt, metrics[0], "directory does not record which broker incarnation wrote it")
	fresh.Start(t)
	stayFenced(ctx, t, fresh, metrics[1], "directory does not record which broker incarnation wrote it")
	for _, c := range q.Controllers {
		c.Start(t)
	}
	back := time.Now()
	cluster.CreateTopic(ctx, t, admin, 1, 3, nil, "after")
	created := time.Since(back)
	cluster.AwaitISR(ctx, t, admin, topic, 3)
	cluster.AwaitISR(ctx, t, admin, "after", 3)
	inSync := time.Since(back)
	for _, address := range metrics {
		cluster.Eventually(ctx, t, "the brokers that had to wait are ready", func(ctx context.Context) error {
			if code, text, err := cluster.Get(ctx, address, "/ready"); code != http.StatusOK {
				return errors.Join(fmt.Errorf("%d %s", code, text), err)
			}
			return nil
		})
	}
	if n := cluster.Logged(t, bySession, q.Nodes()...); n > 0 {
		t.Errorf("%d brokers were fenced because their session expired: a restarted broker waited for the session of its previous process", n)
	}
	t.Logf("time from the controllers' start: topic created %v, all replicas in sync %v, waiting brokers ready %v",
		created.Round(time.Millisecond), inSync.Round(time.Millisecond), time.Since(back).Round(time.Millisecond))
	p.more(ctx, 300)
	g.more(ctx, 5)
	g.finish()
	x.finish(ctx, t)
	p.finish(ctx, seeds)
	t.Logf("%d bytes are identical on all replicas", cluster.SameBytes(ctx, t, dirs, topic, partitions))
}

// unanswered returns the metric lines that count requests to which no controller responded.
func unanswered(ctx context.Context, address string) string {
	_, text, _ := cluster.Get(ctx, address, "/metrics") // The lines are only logged.
	var found []string
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "kvorum_broker_controller_requests_unanswered_total") {
			found = append(found, line)
		}
	}
	return strings.Join(found, "")
}

// stayFenced waits until a started broker reports on /ready why it cannot serve without a controller.
func stayFenced(ctx context.Context, t *testing.T, b *cluster.Node, metrics, why string) {
	t.Helper()
	cluster.Eventually(ctx, t, b.String()+" reports why it is not serving", func(ctx context.Context) error {
		code, text, err := cluster.Get(ctx, metrics, "/ready")
		if code != http.StatusServiceUnavailable || !strings.Contains(text, why) {
			return errors.Join(fmt.Errorf("%d %s", code, text), err)
		}
		return nil
	})
}

// restartWithoutController starts a broker during the controller outage and waits until it serves a fetch for a partition that it leads.
func restartWithoutController(ctx context.Context, t *testing.T, b *cluster.Node, topic string) {
	t.Helper()
	start := time.Now()
	b.Start(t)
	c := newClient(t, kgo.SeedBrokers(b.Client))
	admin := kadm.NewClient(c)
	var served time.Duration
	cluster.Eventually(ctx, t, b.String()+" serves without a controller", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		topics, err := admin.ListTopics(ctx, topic)
		if err != nil {
			return err
		}
		if served == 0 {
			served = time.Since(start)
		}
		var own int32 = -1
		for _, p := range topics[topic].Partitions {
			if p.Leader == b.ID {
				own = p.Partition
			}
		}
		if own < 0 {
			return fmt.Errorf("the broker leads none of %v", topics[topic].Partitions)
		}
		return fetchFrom(ctx, c, b.ID, topics[topic].ID, own)
	})
	t.Logf("%s: served Metadata %v and Fetch %v after its start", b, served.Round(time.Millisecond), time.Since(start).Round(time.Millisecond))
}

// fetchFrom fetches from the start of a partition on the given broker.
func fetchFrom(ctx context.Context, c *kgo.Client, broker int32, topic kadm.TopicID, partition int32) error {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.MinBytes, req.MaxWaitMillis, req.ReplicaID = 1<<10, 1, 100, -1
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.PartitionMaxBytes, part.CurrentLeaderEpoch = partition, 1<<10, -1
	t := kmsg.NewFetchRequestTopic()
	t.TopicID, t.Partitions = topic, append(t.Partitions, part)
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.Broker(int(broker)))
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && len(p.RecordBatches) > 0 {
				return nil
			}
			err = kerr.ErrorForCode(p.ErrorCode)
		}
	}
	return errors.Join(errors.New("no records"), kerr.ErrorForCode(resp.ErrorCode), err)
}

// checkCreateTopicFails checks that a request that needs a controller fails with a retriable error.
func checkCreateTopicFails(ctx context.Context, t *testing.T, admin *kadm.Client) {
	t.Helper()
	admin.SetTimeoutMillis(1000)
	defer admin.SetTimeoutMillis(15_000)
	cluster.Eventually(ctx, t, "a CreateTopics response without controllers", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
		_, err := admin.CreateTopic(ctx, 1, 3, nil, "never")
		if err != nil && !errors.As(err, new(*kerr.Error)) {
			return err // A client-side error means that the machine stalled for longer than the client's timeout.
		}
		if err == nil || !kerr.IsRetriable(err) {
			t.Errorf("CreateTopics without controllers: got %v, want a retriable error", err)
		}
		t.Logf("CreateTopics without controllers: %v", err)
		return nil
	})
}

// checkBrokerRequests sends each broker the requests that need no controller. This includes InitProducerId, which uses producer IDs that the broker
// reserved earlier.
func checkBrokerRequests(ctx context.Context, t *testing.T, seeds []string, topic string) {
	t.Helper()
	for _, seed := range seeds {
		client := newClient(t, kgo.SeedBrokers(seed), kgo.RequestTimeoutOverhead(20*time.Second))
		init := kmsg.NewPtrInitProducerIDRequest()
		init.ProducerID, init.ProducerEpoch = -1, -1
		resp, err := client.SeedBrokers()[0].Request(ctx, init)
		if err == nil {
			err = kerr.ErrorForCode(resp.(*kmsg.InitProducerIDResponse).ErrorCode)
		}
		if err != nil {
			t.Errorf("InitProducerId to %s: %v", seed, err)
		}
		admin := kadm.NewClient(client)
		m, err := admin.Metadata(ctx, topic)
		if err != nil || len(m.Brokers) != len(seeds) {
			t.Errorf("Metadata to %s: %v, brokers %v", seed, err, m.Brokers)
		}
		if _, err := admin.DescribeTopicConfigs(ctx, topic); err != nil {
			t.Errorf("DescribeConfigs to %s: %v", seed, err)
		}
		if _, err := admin.DescribeGroups(ctx, "g"); err != nil {
			t.Errorf("DescribeGroups to %s: %v", seed, err)
		}
		if _, err := admin.ListEndOffsets(ctx, topic); err != nil {
			t.Errorf("ListOffsets to %s: %v", seed, err)
		}
		if _, err := admin.DescribeAllLogDirs(ctx, nil); err != nil {
			t.Errorf("DescribeLogDirs to %s: %v", seed, err)
		}
	}
}
