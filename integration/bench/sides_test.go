package bench

import (
	"context"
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
	one, many    time.Duration // duration of a round of topic creation, and of the creation that fills a quorum before a measurement
	kills        map[side]int
	electionLoad time.Duration // duration of the load during which elections are counted; KVORUM_BENCH_LOAD overrides it
	idle         time.Duration // wait before an idle node is measured
	idleInterval time.Duration // interval over which idle CPU usage is sampled
	starts       int
	logTail      int64 // records in the metadata log after the latest snapshot
	partitions   int   // partitions in the large image
	rounds       int   // read-your-writes attempts
	timingLoad   time.Duration

	bytes             int // bytes per throughput round on one node
	measuredRounds    int // measured rounds per side
	connections       int // connections per authentication round
	steady            time.Duration
	nodePartitions    int
	restartPartitions int
	restartBytes      int
	load              time.Duration // duration of the memory benchmark

	replicatedBytes      int // bytes per throughput round with replication factor 3
	brokerKills          map[side]int
	hangs                int // number of brokers that are suspended, one at a time
	controllerKills      map[side]int
	replicatedPartitions int           // partitions in the large failover benchmark
	idlePartitions       int           // partitions without traffic in the latency benchmark
	removal              time.Duration // wait for the brokers to delete the logs of the idle partitions
	provisionPartitions  int           // partitions in the sizing benchmark; a multiple of 1,000

	dataBytes int           // bytes per throughput round of the data path benchmarks
	dataRound time.Duration // duration of their latency rounds

	pairs, pairBytes int           // pairs in a comparison with a baseline, and bytes per round
	pairRound        time.Duration // duration of a timed round in a comparison of pairs

	classicMembers, classicCommits int // members of the classic group, and commits per member

	groupMembers, groupPartitions int // size of the group that rebalances
	heartbeatMembers              int // members that only send heartbeats
	heartbeats                    time.Duration

	sharedRecords int // records per share group round

	readers       []int // group sizes in the rebalance downtime benchmark
	readerChanges int   // joins followed by a leave, per group
	readerDeaths  int   // joins followed by a crash, per group

	requests     []smallWorkload // smallWorkload request workloads
	requestRound time.Duration   // duration of a round of small requests

	transactions     time.Duration // duration of a round of transactions
	streamsWarm      time.Duration // warm-up of the Kafka Streams application in each round
	transactionPairs int           // pairs of rounds with and without transactions, each of transactionBytes
	transactionBytes int
}{
	one: time.Second, many: 2 * time.Second, kills: map[side]int{kvorum: 3, apache: 1},
	electionLoad: 5 * time.Second, idle: time.Second, idleInterval: time.Second, starts: 1, logTail: 100, partitions: 20_000, rounds: 100,
	bytes: 32 << 20, measuredRounds: 1, connections: 40, steady: time.Second, nodePartitions: 200, restartPartitions: 200, restartBytes: 32 << 20,
	load:            3 * time.Second,
	replicatedBytes: 16 << 20, brokerKills: map[side]int{kvorum: 1, apache: 1}, hangs: 1, controllerKills: map[side]int{kvorum: 1, apache: 1},
	replicatedPartitions: 300, idlePartitions: 60, provisionPartitions: 1000,
	dataBytes: 8 << 20, dataRound: 200 * time.Millisecond,
	pairs: 3, pairBytes: 8 << 20, pairRound: 100 * time.Millisecond,
	classicMembers: 4, classicCommits: 10,
	groupMembers: 30, groupPartitions: 100, heartbeatMembers: 100, heartbeats: 100 * time.Millisecond,
	sharedRecords: 10_000,
	readers:       []int{2}, readerChanges: 1,
	requests: []smallWorkload{{pairs: 4, rate: 100}}, requestRound: 200 * time.Millisecond,
	transactions: 200 * time.Millisecond, transactionPairs: 1, transactionBytes: 8 << 20,
}

func init() {
	if full || quick {
		sizes.dataBytes, sizes.dataRound, sizes.measuredRounds = 512<<20, 4*time.Second, 3
	}
	if !full {
		return
	}
	sizes.one, sizes.many = 2*time.Second, 15*time.Second
	sizes.kills = map[side]int{kvorum: 20, apache: 5}
	sizes.logTail = 230_000 // about 250,000 records fill the 20 MiB between two snapshots
	sizes.electionLoad, sizes.idle, sizes.starts = 10*time.Minute, 10*time.Second, 5
	sizes.partitions, sizes.rounds, sizes.timingLoad = 1_000_000, 3000, time.Minute
	sizes.bytes, sizes.measuredRounds, sizes.connections, sizes.steady, sizes.nodePartitions = 1<<30, 5, 750, 4*time.Second, 5000
	sizes.restartPartitions, sizes.restartBytes = 6000, 6_700_000_000
	sizes.load = 10 * time.Minute
	sizes.replicatedBytes, sizes.replicatedPartitions, sizes.removal = 512<<20, 30_000, 20*time.Second
	sizes.provisionPartitions = 10_000
	sizes.pairs, sizes.pairBytes, sizes.pairRound = 20, 768<<20, 2*time.Second
	sizes.groupMembers, sizes.groupPartitions, sizes.heartbeatMembers, sizes.heartbeats = 1000, 10_000, 10_000, 5*time.Second
	sizes.classicMembers, sizes.classicCommits = 50, 200
	sizes.transactions, sizes.streamsWarm, sizes.transactionPairs, sizes.transactionBytes = 3*time.Second, 10*time.Second, 6, 512<<20
	sizes.sharedRecords = 1_000_000
	sizes.readers, sizes.readerChanges, sizes.readerDeaths = []int{2, 10, 100}, 10, 2
	sizes.requests, sizes.requestRound = []smallWorkload{{pairs: 16, rate: 100}, {pairs: 500, rate: 10}}, 3*time.Second
	sizes.brokerKills, sizes.controllerKills = map[side]int{kvorum: 10, apache: 3}, map[side]int{kvorum: 3, apache: 3}
	sizes.hangs, sizes.idleInterval, sizes.idlePartitions = 3, 20*time.Second, 3000
	if d, err := time.ParseDuration(os.Getenv("KVORUM_BENCH_LOAD")); err == nil {
		sizes.electionLoad = d
	}
}

// TestMain lets the test binary act as the floor and as the child process of TestImage.
func TestMain(m *testing.M) {
	floorMain()
	if !childMain() {
		m.Run()
	}
}

// release is the metadata.version of the measured quorums.
const release = "4.3-IV0"

// bench runs a benchmark on kvorum and then on Apache Kafka.
func bench(t *testing.T, run func(t *testing.T, s side, start func(cluster.Options) *cluster.Quorum)) {
	for _, s := range []side{kvorum, apache} {
		t.Run(string(s), func(t *testing.T) {
			run(t, s, func(o cluster.Options) *cluster.Quorum { return s.format(t, o) })
		})
	}
}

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

// dial connects to a node and closes the connection when the test ends.
func dial(t *testing.T, address string) *broker.Conn {
	t.Helper()
	c, err := broker.Dial(t.Context(), address, "bench")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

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
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		message := ""
		if m := resp.Topics[0].ErrorMessage; m != nil {
			message = *m
		}
		return &responseError{err, message}
	}
	return nil
}

// responseError is a Kafka error from a response, with the server's error message.
type responseError struct {
	error
	message string
}

func (r *responseError) Unwrap() error { return r.error }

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

// awaitActive waits until the controller at address is active. It polls every millisecond, also while the controller does not accept connections yet.
func awaitActive(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var last error
	for ctx.Err() == nil {
		var c *broker.Conn
		if c, last = broker.Dial(ctx, address, "bench"); last == nil {
			for ctx.Err() == nil {
				if _, last = describeQuorum(c); last == nil {
					c.Close()
					return nil
				}
				if kerr.IsRetriable(last) || errors.Is(last, kerr.NotLeaderForPartition) {
					time.Sleep(time.Millisecond)
					continue
				}
				break
			}
			c.Close()
		}
		time.Sleep(time.Millisecond)
	}
	return fmt.Errorf("controller %s did not become active: %w", address, last)
}
