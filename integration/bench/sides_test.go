//go:build processes

package bench

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/broker"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/figures"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
)

// side identifies the implementation that is measured.
type side string

const (
	kvorum = side(figures.Kvorum)
	apache = side(figures.Apache)
	// apacheFlushed is Apache Kafka with topics that are as durable as kvorum's default. See flushedApache.
	apacheFlushed = side(figures.ApacheFlushed)
	// floorProgram does only the unavoidable work for three replicas. See package floor.
	floorProgram side = "Floor"
)

// requireApache returns the kit that runs Apache Kafka. If Apache Kafka is unavailable, it skips or fails the test, depending on KVORUM_PEERS.
func requireApache(t *testing.T) *peer.Kit {
	t.Helper()
	return peer.Require(t, peer.V44)
}

// full reports whether the benchmarks run at full size (KVORUM_BENCH=1) rather than as smoke tests.
var full = os.Getenv("KVORUM_BENCH") != ""

// comparedSides returns both implementations. The smoke test runs kvorum only, because starting the JVMs takes up to a minute.
func comparedSides() []side {
	if full {
		return []side{kvorum, apache}
	}
	return []side{kvorum}
}

// sizes holds the amount of work of each benchmark. These values are for the smoke tests; init replaces them for a full run.
var sizes = struct {
	measuredRounds int           // measured rounds per side
	one            time.Duration // duration of a round of topic creation
	kills          map[side]int  // kills of the active controller
	idle           time.Duration // wait before an idle node is measured
	idleInterval   time.Duration // interval over which idle CPU usage is sampled

	replicatedBytes      int // bytes per throughput round with replication factor 3
	replicatedPartitions int // partitions in the large scale and failover benchmarks
	idlePartitions       int // partitions in the scale benchmark that Apache Kafka also runs
	provisionPartitions  int // partitions in the sizing benchmark; a multiple of 1,000

	dataBytes int           // bytes per throughput round of the data path benchmarks
	dataRound time.Duration // duration of their latency rounds

	pairs, pairBytes int           // pairs in a comparison with a baseline, and bytes per round
	pairRound        time.Duration // duration of a timed round in a comparison of pairs

	classicMembers, classicCommits int // members of the classic group, and commits per member

	requests     []smallWorkload // workloads of small requests
	requestRound time.Duration   // duration of a round of small requests

	transactions time.Duration // duration of a round of transactions
}{
	measuredRounds: 1, one: time.Second, kills: map[side]int{kvorum: 3, apache: 1}, idle: time.Second, idleInterval: time.Second,
	replicatedBytes: 16 << 20, replicatedPartitions: 300, idlePartitions: 60, provisionPartitions: 1000,
	dataBytes: 8 << 20, dataRound: 200 * time.Millisecond,
	pairs: 3, pairBytes: 8 << 20, pairRound: 100 * time.Millisecond,
	classicMembers: 4, classicCommits: 10,
	requests: []smallWorkload{{pairs: 4, rate: 100}}, requestRound: 200 * time.Millisecond,
	transactions: 200 * time.Millisecond,
}

func init() {
	if full || quick {
		sizes.dataBytes, sizes.dataRound, sizes.measuredRounds = 512<<20, 4*time.Second, 3
	}
	if !full {
		return
	}
	sizes.measuredRounds, sizes.one, sizes.kills = 5, 2*time.Second, map[side]int{kvorum: 20, apache: 5}
	sizes.idle, sizes.idleInterval = 10*time.Second, 20*time.Second
	sizes.replicatedBytes, sizes.replicatedPartitions, sizes.idlePartitions, sizes.provisionPartitions = 512<<20, 30_000, 3000, 10_000
	sizes.pairs, sizes.pairBytes, sizes.pairRound = 20, 768<<20, 2*time.Second
	sizes.classicMembers, sizes.classicCommits = 50, 200
	sizes.requests, sizes.requestRound = []smallWorkload{{pairs: 16, rate: 100}, {pairs: 500, rate: 10}}, 3*time.Second
	sizes.transactions = 3 * time.Second
}

// TestMain lets the test binary act as the floor.
func TestMain(m *testing.M) {
	floorMain()
	m.Run()
}

// release is the metadata.version of the measured quorums.
const release = "4.3-IV0"

// format formats a controller quorum of this implementation.
func (s side) format(t *testing.T, o cluster.Options) *cluster.Quorum {
	o.ReleaseVersion = release
	if s == kvorum {
		return cluster.FormatKvorum(t.Context(), t, o)
	}
	kit := requireApache(t)
	return cluster.FormatApache(t.Context(), t, kit, kit.StartDriver(t), o)
}

// brokers starts three stub brokers, which only register, send heartbeats and fetch the metadata log. It waits until they are unfenced.
func brokers(t *testing.T, q *cluster.Quorum) []*broker.Broker {
	t.Helper()
	var all []*broker.Broker
	for i := range 3 {
		b, err := broker.Start(t.Context(),
			broker.Config{ID: int32(11 + i), ClusterID: q.ClusterID, Controllers: q.Addresses, Address: loopback.Address(t)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(b.Close)
		all = append(all, b)
	}
	for _, b := range all {
		select {
		case <-b.Unfenced():
		case <-time.After(time.Minute):
			t.Fatalf("a stub broker was not unfenced within a minute: %v", b.Err())
		}
	}
	return all
}

// requestTimeout is the timeout of a single request.
const requestTimeout = 30 * time.Second

// create creates one topic with replication factor 3. If the server rejects the request, the error wraps the Kafka error.
func create(c *broker.Conn, name string, partitions int32, timeout time.Duration) error {
	return createReplicated(c, name, partitions, 3, timeout)
}

func createReplicated(c *broker.Conn, name string, partitions int32, replicas int16, timeout time.Duration) error {
	req, resp := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewPtrCreateTopicsResponse()
	req.Version, req.TimeoutMillis = 7, int32(requestTimeout.Milliseconds())
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, replicas
	req.Topics = append(req.Topics, topic)
	if err := c.Call(req, resp, timeout); err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return fmt.Errorf("the CreateTopics response has %d topics, want 1", len(resp.Topics))
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// remove deletes topics. A topic that does not exist is not an error, because the response to an earlier attempt can be lost in an election.
func remove(c *broker.Conn, names ...string) error {
	req, resp := kmsg.NewPtrDeleteTopicsRequest(), kmsg.NewPtrDeleteTopicsResponse()
	req.Version, req.TimeoutMillis = 6, int32(requestTimeout.Milliseconds())
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
	}
	if err := c.Call(req, resp, requestTimeout); err != nil {
		return err
	}
	if len(resp.Topics) != len(names) {
		return fmt.Errorf("the DeleteTopics response has %d topics, want %d", len(resp.Topics), len(names))
	}
	for _, topic := range resp.Topics {
		if err := kerr.ErrorForCode(topic.ErrorCode); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return err
		}
	}
	return nil
}

// describeQuorum requests the state of the metadata log from a controller. Only the active controller responds without an error.
func describeQuorum(c *broker.Conn) (p kmsg.DescribeQuorumResponseTopicPartition, err error) {
	req, resp := kmsg.NewPtrDescribeQuorumRequest(), kmsg.NewPtrDescribeQuorumResponse()
	req.Version = 1
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic = "__cluster_metadata"
	topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, topic)
	if err := c.Call(req, resp, requestTimeout); err != nil {
		return p, err
	}
	if resp.ErrorCode != 0 || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return p, fmt.Errorf("DescribeQuorum: error %d", resp.ErrorCode)
	}
	p = resp.Topics[0].Partitions[0]
	return p, kerr.ErrorForCode(p.ErrorCode)
}
