//go:build processes

package metadata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/integration/kit/broker"
	"kvorum/integration/kit/cluster"
)

const (
	// roundsEach is the multiplier for KVORUM_ROUNDS, which is 20 in CI and by default. KVORUM_ROUNDS=200 runs 3,000 rounds.
	roundsEach = 15
	// requestTimeout limits one request.
	requestTimeout = 20 * time.Second
	// brokers is the number of brokers.
	brokers = 3
)

// longTimeouts makes responses wait longer than the default of one second for a broker that a busy machine delays, and keeps that broker's session
// alive.
var longTimeouts = map[string]string{"kvorum.metadata.propagation.max.wait.ms": "10000", "broker.session.timeout.ms": "60000"}

func rounds(t *testing.T) int { return cluster.EnvInt(t, "KVORUM_ROUNDS", 20) * roundsEach }

// TestChangesAreImmediatelyVisible runs three controllers and three brokers as separate processes. When one broker acknowledges a change, every
// broker must already know it. The changes are topic creation, a config change, added partitions, a quota change and topic deletion. The test never
// retries or waits.
func TestChangesAreImmediatelyVisible(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 3, Properties: longTimeouts})
	visible(ctx, t, q.StartKvorumBrokers(ctx, t, brokers, nil), rounds(t))
}

// TestChangesAreImmediatelyVisibleOnCombinedNodes is like TestChangesAreImmediatelyVisible, with three combined nodes and a third of the rounds.
func TestChangesAreImmediatelyVisibleOnCombinedNodes(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	visible(ctx, t, cluster.StartCombined(ctx, t, brokers, longTimeouts).Nodes, rounds(t)/3)
}

func visible(ctx context.Context, t *testing.T, nodes []*cluster.Node, n int) {
	t.Helper()
	w := &checker{T: t, missed: map[string]int{}, took: map[string][]time.Duration{}}
	for _, b := range nodes {
		c, err := broker.Dial(ctx, b.Client, "visible")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		w.brokers = append(w.brokers, brokerNode{b.ID, c})
	}
	for i, done := 0, 0; done < n; i++ {
		if w.round(i) {
			done++
		}
		if i > 2*n {
			t.Fatalf("an election lost a response in %d of %d rounds", i-done, i)
		}
	}
	for what, times := range w.took {
		slices.Sort(times)
		t.Logf("%s: p50 %v, worst %v", what, times[len(times)/2].Round(10*time.Microsecond), times[len(times)-1].Round(10*time.Microsecond))
	}
	for what, count := range w.missed {
		t.Errorf("%s: %d times in %d rounds", what, count, n)
	}
	t.Logf("%d rounds", n)
}

// brokerNode is a broker and a connection to it.
type brokerNode struct {
	id   int32
	conn *broker.Conn
}

// checker holds the connections to the brokers, and the violations and latencies observed.
type checker struct {
	*testing.T
	brokers []brokerNode
	missed  map[string]int
	took    map[string][]time.Duration
}

// at returns the broker that receives the request for a step of a round.
func (w *checker) at(step int) brokerNode { return w.brokers[step%len(w.brokers)] }

// miss counts a case in which a broker had stale metadata.
func (w *checker) miss(format string, args ...any) { w.missed[fmt.Sprintf(format, args...)]++ }

// timed runs a request that must succeed, and records its latency. It returns false if the request fails with the error already. That means that an
// election lost the first response and the broker retried. The response to a retry does not wait for propagation, so the round proves nothing.
func (w *checker) timed(what string, already error, do func() error) (answered bool) {
	w.Helper()
	start := time.Now()
	err := do()
	if err != nil && errors.Is(err, already) {
		w.Logf("%s: %v", what, err)
		return false
	}
	if err != nil {
		w.Fatalf("%s: %v", what, err)
	}
	w.took[what] = append(w.took[what], time.Since(start))
	return true
}

// round creates, changes and deletes a topic, each through a different broker, and queries all brokers after each step. It returns false if an
// election lost a response.
func (w *checker) round(i int) (whole bool) {
	w.Helper()
	topic := fmt.Sprintf("topic-%d", i)
	if !w.timed("CreateTopics", kerr.TopicAlreadyExists, func() error { return createTopicThrough(w.at(i).conn, topic, 2) }) {
		return false
	}
	leaders := w.checkMetadata(topic, 2)
	w.checkProduce(topic, leaders)
	switch i % 3 {
	case 0:
		if !w.timed("CreatePartitions", kerr.InvalidPartitions, func() error { return createPartitions(w.at(i+1).conn, topic, 4) }) {
			return false
		}
		w.checkProduce(topic, w.checkMetadata(topic, 4))
	case 1:
		value := fmt.Sprint(3_600_000 + i)
		w.timed("IncrementalAlterConfigs", nil, func() error { return alterConfig(w.at(i+1).conn, topic, "retention.ms", value) })
		w.checkValue("DescribeConfigs", func(c *broker.Conn) (string, error) { return describeConfig(c, topic, "retention.ms") }, value)
	case 2:
		w.timed("AlterClientQuotas", nil, func() error { return alterQuota(w.at(i+1).conn, "user", float64(i)) })
		w.checkValue("DescribeClientQuotas", func(c *broker.Conn) (string, error) { return describeQuota(c, "user") }, fmt.Sprint(float64(i)))
	}
	if !w.timed("DeleteTopics", kerr.UnknownTopicOrPartition, func() error { return deleteTopic(w.at(i+2).conn, topic) }) {
		return false
	}
	for _, b := range w.brokers {
		if known, err := leadersOf(b.conn, topic); err != nil {
			w.Fatal(err)
		} else if known.code != unknownTopic {
			w.miss("Metadata for a deleted topic returned error %d, want UNKNOWN_TOPIC_OR_PARTITION", known.code)
		}
	}
	for partition, leader := range leaders {
		if code := w.produce(topic, int32(partition), leader); code != unknownTopic {
			w.miss("Produce to a deleted topic returned error %d, want UNKNOWN_TOPIC_OR_PARTITION", code)
		}
	}
	return true
}

// checkMetadata checks a topic's metadata on every broker, and returns the leader of each partition.
func (w *checker) checkMetadata(topic string, partitions int) (leaders []int32) {
	w.Helper()
	for _, b := range w.brokers {
		known, err := leadersOf(b.conn, topic)
		switch {
		case err != nil:
			w.Fatal(err)
		case known.code != 0:
			w.miss("Metadata returned error %d", known.code)
		case len(known.leaders) != partitions:
			w.miss("Metadata lacks some partitions")
		case slices.Contains(known.leaders, -1):
			w.miss("Metadata has a partition without a leader")
		case leaders != nil && !slices.Equal(leaders, known.leaders):
			w.miss("two brokers report different leaders")
		default:
			leaders = known.leaders
		}
	}
	return leaders
}

// checkProduce produces to each partition through the leader that Metadata reported.
func (w *checker) checkProduce(topic string, leaders []int32) {
	w.Helper()
	for partition, leader := range leaders {
		if code := w.produce(topic, int32(partition), leader); code != 0 {
			w.miss("Produce returned error %d", code)
		}
	}
}

func (w *checker) produce(topic string, partition, leader int32) int16 {
	w.Helper()
	at := slices.IndexFunc(w.brokers, func(b brokerNode) bool { return b.id == leader })
	if at < 0 {
		w.Fatalf("the leader of %s-%d is the unknown broker %d", topic, partition, leader)
	}
	code, err := produce(w.brokers[at].conn, topic, partition)
	if err != nil {
		w.Fatal(err)
	}
	return code
}

// checkValue checks that every broker returns want.
func (w *checker) checkValue(what string, of func(*broker.Conn) (string, error), want string) {
	w.Helper()
	for _, b := range w.brokers {
		got, err := of(b.conn)
		if err != nil {
			w.Fatal(err)
		}
		if got != want {
			w.miss("%s returned a stale value", what)
		}
	}
}
