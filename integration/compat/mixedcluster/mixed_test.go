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
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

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

// fixture is the cluster and its clients.
type fixture struct {
	*testing.T
	ctx    context.Context
	driver *peer.Driver
	nodes  []node
	admin  *kadm.Client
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
	for _, b := range q.Brokers(ctx, t, w.driver, stateTopics, kits...) {
		w.nodes = append(w.nodes, node{b.String(), b.Listener, b.ID})
	}
	for _, b := range q.StartKvorumBrokers(ctx, t, 1, stateTopics) {
		w.nodes = append(w.nodes, node{b.String(), b.Client, b.ID})
	}
	for _, n := range w.nodes {
		w.until(n.name+" to list all brokers", func() error {
			ids, err := peer.Brokers(ctx, n.address)
			if err == nil && len(ids) != len(w.nodes) {
				err = fmt.Errorf("it lists %v", ids)
			}
			return err
		})
	}
	client := w.client(w.addresses())
	w.admin = kadm.NewClient(client)
	w.topics()
	w.authors(q)
	w.groups()
	w.changes()
	w.replicas()
	w.transactions(olderClients)
}

func (w *fixture) addresses() (all []string) {
	for _, n := range w.nodes {
		all = append(all, n.address)
	}
	return all
}

func (w *fixture) client(seeds []string, options ...kgo.Opt) *kgo.Client {
	w.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(seeds...), kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(50 * time.Millisecond)},
		options...)...)
	w.must(err)
	w.Cleanup(c.Close)
	return c
}

func (w *fixture) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// until repeats a check until it succeeds.
func (w *fixture) until(what string, check func() error) {
	w.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(50 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			w.Fatalf("waiting for %s: timed out after %v: %v", what, timeout, err)
		}
	}
}

// create creates a topic through the given broker, with partition i on the brokers in replicas[i].
func (w *fixture) create(by node, name string, replicas ...[]int32) {
	w.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
	for i, on := range replicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: on})
	}
	req.Topics = append(req.Topics, topic)
	w.until("topic "+name+" through "+by.name, func() error {
		return peer.Request(w.ctx, by.address, func(ctx context.Context, b *kgo.Broker) error {
			resp, err := req.RequestWith(ctx, b)
			if err != nil || resp.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code { // the response to an earlier attempt was lost
				return err
			}
			return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		})
	})
}

// topics creates a topic through each broker, with one partition on every broker. franz-go produces to the topic and the Java client consumes it,
// both bootstrapping from that broker only.
func (w *fixture) topics() {
	start := time.Now()
	for i, by := range w.nodes {
		topic := fmt.Sprintf("each-%d", i)
		w.create(by, topic, []int32{w.nodes[0].id}, []int32{w.nodes[1].id}, []int32{w.nodes[2].id})
		want := w.write(w.client([]string{by.address}, kgo.RecordPartitioner(kgo.RoundRobinPartitioner())), topic)
		var read struct{ Values []string }
		w.must(w.driver.Do(w.ctx, "consume", peer.Args{"bootstrap": by.address, "topic": topic, "group": "java-" + topic, "count": len(want)},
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
		w.must(c.ProduceSync(w.ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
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
		w.until("the coordinator of "+group, func() error {
			found := w.admin.FindGroupCoordinators(w.ctx, group)[group]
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
		members = append(members, w.client(w.addresses(), kgo.ConsumerGroup(name), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(100*time.Millisecond), kgo.HeartbeatInterval(100*time.Millisecond)))
	}
	seen := map[string]bool{}
	w.until("all records for "+name, func() error {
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
		if sum, err := w.committed(w.admin, name); len(seen) < records || sum != records {
			return fmt.Errorf("consumed %d of %d records, committed %d: %w", len(seen), records, sum, err)
		}
		return nil
	})
	for _, m := range members {
		m.Close()
	}
	for _, n := range w.nodes {
		if sum, err := w.committed(kadm.NewClient(w.client([]string{n.address})), name); err != nil || sum != records {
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
		admin := kadm.NewClient(w.client([]string{by.address}))
		// The client sends controller requests to any broker, in this case the bootstrap broker.
		results, err := admin.CreatePartitions(w.ctx, 1, topic)
		w.must(errors.Join(err, results.Error()))
		altered, err := admin.AlterTopicConfigs(w.ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: kadm.StringPtr("7777777")}}, topic)
		w.must(err)
		for _, a := range altered {
			w.must(a.Err)
		}
		for _, other := range w.nodes {
			w.until(other.name+" to report the changes made through "+by.name, func() error {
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
	writer := w.client(w.addresses(), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	want := w.write(writer, "all")
	w.until("every replica in sync", func() error {
		topics, err := w.admin.ListTopics(w.ctx, "all")
		for _, p := range topics["all"].Partitions {
			if len(p.ISR) != len(w.nodes) {
				err = errors.Join(err, fmt.Errorf("partition %d has ISR %v", p.Partition, p.ISR))
			}
		}
		return err
	})
	var read struct{ Values []string }
	w.must(w.driver.Do(w.ctx, "consume", peer.Args{"bootstrap": w.nodes[2].address, "topic": "all", "group": "java-all", "count": len(want)},
		&read))
	w.checkValues("the topic on all brokers", read.Values, want)
	w.Logf("a topic on all brokers: %v", time.Since(start).Round(time.Millisecond))
}
