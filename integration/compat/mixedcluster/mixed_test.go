//go:build processes

package mixedcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

const (
	timeout = 3 * time.Minute
	records = 30
)

// stateTopics configures the internal topics with a replica on each broker, and with enough partitions for each broker to lead some.
var stateTopics = map[string]string{
	"offsets.topic.replication.factor": "3", "offsets.topic.num.partitions": "6",
	"transaction.state.log.replication.factor": "3", "transaction.state.log.num.partitions": "6", "transaction.state.log.min.isr": "2",
}

// node is an Apache Kafka or kvorum broker.
type node struct {
	name, address string
	id            int32
}

// fixture is a cluster with brokers of both implementations, and the Java client.
type fixture struct {
	*testing.T
	*cluster.Clients
	ctx    context.Context
	driver *peer.Driver
	nodes  []node
}

// connect sets the brokers of the fixture, with the Apache Kafka brokers first.
func (w *fixture) connect(apache []*peer.Node, kvorum []*cluster.Node) {
	var bootstrap []string
	for _, b := range apache {
		w.nodes, bootstrap = append(w.nodes, node{b.String(), b.Listener, b.ID}), append(bootstrap, b.Listener)
	}
	for _, b := range kvorum {
		w.nodes, bootstrap = append(w.nodes, node{b.String(), b.Client, b.ID}), append(bootstrap, b.Client)
	}
	w.Clients = cluster.Connect(w.T, bootstrap, kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(50*time.Millisecond))
}

// TestMixed runs one broker of each implementation. It places partitions on each broker alone and on all three, has each broker coordinate groups,
// and sends metadata changes through each broker.
func TestMixed(t *testing.T) {
	kits := []*peer.Kit{peer.Require(t, peer.V39), peer.Require(t, peer.V43)}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	w := &fixture{T: t, ctx: ctx, driver: kits[1].StartDriver(t)}
	// A 3.9 broker needs feature levels that it supports.
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 3, ReleaseVersion: "3.9-IV0"})
	w.connect(q.Brokers(ctx, t, w.driver, stateTopics, kits...), q.StartKvorumBrokers(ctx, t, 1, stateTopics))
	for _, n := range w.nodes {
		w.Eventually(n.name+" to list all brokers", func(context.Context) error {
			ids, err := peer.Brokers(ctx, n.address)
			if err == nil && len(ids) != len(w.nodes) {
				err = fmt.Errorf("it lists %v", ids)
			}
			return err
		})
	}
	w.topics()
	w.authors(q)
	w.groups()
	w.changes()
	w.replicas()
	w.transactions(olderClients)
}

// create creates a topic through the given broker, with partition i on the brokers in replicas[i].
func (w *fixture) create(by node, name string, replicas ...[]int32) {
	w.Helper()
	cluster.TopicSpec{Name: name, Assignment: replicas}.CreateAt(w.ctx, w.T, by.address)
}

// topics creates a topic through each broker, with one partition on every broker. franz-go produces to the topic and the Java client consumes it,
// both bootstrapping from that broker only.
func (w *fixture) topics() {
	start := time.Now()
	for i, by := range w.nodes {
		topic := fmt.Sprintf("each-%d", i)
		w.create(by, topic, []int32{w.nodes[0].id}, []int32{w.nodes[1].id}, []int32{w.nodes[2].id})
		want := w.write(w.NewClient(kgo.SeedBrokers(by.address), kgo.RecordPartitioner(kgo.RoundRobinPartitioner())), topic)
		var read struct{ Values []string }
		w.NoError(w.driver.Do(w.ctx, "consume", peer.Args{"bootstrap": by.address, "topic": topic, "group": "java-" + topic, "count": len(want)},
			&read))
		w.checkValues(topic+" through "+by.name, read.Values, want)
	}
	w.Logf("topics on each broker: %v", time.Since(start).Round(time.Millisecond))
}

// write produces records to a topic and returns their values.
func (w *fixture) write(c *kgo.Client, topic string) (values []string) {
	w.Helper()
	for i := range records {
		value := fmt.Sprintf("%s-%d", topic, i)
		w.NoError(c.ProduceSync(w.ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
		values = append(values, value)
	}
	return values
}

func (w *fixture) checkValues(what string, got, want []string) {
	w.Helper()
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		w.Errorf("%s: consumed %v, want %v", what, got, want)
	}
}

// groups runs, for each broker, a group that the broker coordinates. The committed offsets must be visible through every bootstrap broker.
func (w *fixture) groups() {
	start := time.Now()
	missing := map[int32]string{}
	for _, n := range w.nodes {
		missing[n.id] = n.name
	}
	for i := 0; len(missing) > 0; i++ {
		if i > 100 {
			w.Fatalf("none of 100 groups is coordinated by %v", missing)
		}
		group := fmt.Sprintf("group-%d", i)
		var at int32
		w.Eventually("the coordinator of "+group, func(context.Context) error {
			found := w.Admin().FindGroupCoordinators(w.ctx, group)[group]
			at = found.NodeID
			return found.Err
		})
		if missing[at] == "" {
			continue
		}
		delete(missing, at)
		w.group(group)
	}
	w.Logf("groups on each broker: %v", time.Since(start).Round(time.Millisecond))
}

// group consumes, with two members, a topic that has a partition on every broker, and commits the offsets.
func (w *fixture) group(name string) {
	w.Helper()
	const topic = "each-0"
	var members []*kgo.Client
	for range 2 {
		members = append(members, w.NewClient(kgo.ConsumerGroup(name), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(100*time.Millisecond), kgo.HeartbeatInterval(100*time.Millisecond)))
	}
	seen := map[string]bool{}
	w.Eventually("all records for "+name, func(context.Context) error {
		for _, m := range members {
			ctx, cancel := context.WithTimeout(w.ctx, 200*time.Millisecond)
			fetches := m.PollFetches(ctx)
			cancel()
			fetches.EachRecord(func(r *kgo.Record) { seen[string(r.Value)] = true })
			// A commit fails during a rebalance, and the partition's next owner consumes the records again.
			if err := m.CommitUncommittedOffsets(w.ctx); err != nil {
				return err
			}
		}
		if sum, err := w.committed(w.Admin(), name); len(seen) < records || sum != records {
			return fmt.Errorf("consumed %d of %d records, committed %d: %w", len(seen), records, sum, err)
		}
		return nil
	})
	for _, m := range members {
		m.Close()
	}
	for _, n := range w.nodes {
		if sum, err := w.committed(kadm.NewClient(w.NewClient(kgo.SeedBrokers(n.address))), name); err != nil || sum != records {
			w.Errorf("%s reports that %s committed %d of %d records: %v", n.name, name, sum, records, err)
		}
	}
}

// committed returns the sum of a group's committed offsets.
func (w *fixture) committed(admin *kadm.Client, group string) (sum int64, err error) {
	offsets, err := admin.FetchOffsets(w.ctx, group)
	offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
	return sum, errors.Join(err, offsets.Error())
}

// changes sends each kind of metadata change through each broker, and checks with the Apache Kafka 4.3.1 tools that every broker reports the result.
func (w *fixture) changes() {
	start := time.Now()
	for i, by := range w.nodes {
		topic := fmt.Sprintf("each-%d", i)
		admin := kadm.NewClient(w.NewClient(kgo.SeedBrokers(by.address)))
		// The client sends controller requests to any broker, in this case the bootstrap broker.
		results, err := admin.CreatePartitions(w.ctx, 1, topic)
		w.NoError(errors.Join(err, results.Error()))
		altered, err := admin.AlterTopicConfigs(w.ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: kadm.StringPtr("7777777")}}, topic)
		w.NoError(err)
		for _, a := range altered {
			w.NoError(a.Err)
		}
		for _, other := range w.nodes {
			w.Eventually(other.name+" to report the changes made through "+by.name, func(context.Context) error {
				out, err := w.driver.Tool(w.ctx, peer.Topics, "--bootstrap-server", other.address, "--describe", "--topic", topic)
				if err == nil && (!strings.Contains(out.Stdout, "PartitionCount: 4") || !strings.Contains(out.Stdout, "retention.ms=7777777")) {
					err = errors.New(out.String())
				}
				return err
			})
		}
	}
	w.Logf("changes through each broker: %v", time.Since(start).Round(time.Millisecond))
}

// replicas produces with acks=all to a topic that is replicated on all three brokers, each of which leads one partition.
func (w *fixture) replicas() {
	start := time.Now()
	a, b, c := w.nodes[0].id, w.nodes[1].id, w.nodes[2].id
	w.create(w.nodes[2], "all", []int32{a, b, c}, []int32{b, c, a}, []int32{c, a, b})
	writer := w.NewClient(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	want := w.write(writer, "all")
	cluster.AwaitISR(w.ctx, w.T, w.Admin(), "all", len(w.nodes))
	var read struct{ Values []string }
	w.NoError(w.driver.Do(w.ctx, "consume", peer.Args{"bootstrap": w.nodes[2].address, "topic": "all", "group": "java-all", "count": len(want)},
		&read))
	w.checkValues("the topic on all brokers", read.Values, want)
	w.Logf("a topic on all brokers: %v", time.Since(start).Round(time.Millisecond))
}
