//go:build processes

package randomized

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/network"
	"kvorum/integration/kit/peer"
)

const (
	numControllers = 3
	numBrokers     = 3
	numNodes       = numControllers + numBrokers
)

// testbed is a cluster under load, with each process in its own network namespace. It is either
// three controllers (hosts 0 to 2) and three brokers (hosts 3 to 5), or the reference cluster.
type testbed struct {
	t         *testing.T
	ctx       context.Context
	network   *network.Network
	secured   *cluster.Secured // nil for an unsecured cluster
	shell     *cluster.Shell   // nil except in the reference cluster
	quorum    *cluster.Quorum  // nil in the reference cluster
	nodes     []cluster.Server
	addresses []string // listener address of each node
	load      *nodeLoad
	random    *rand.Rand
	began     time.Time
	timeline  []faultRecord
}

// testbedOptions configures a testbed. The zero value is six unsecured nodes built from this tree.
type testbedOptions struct {
	reference  bool                    // Use the README's three combined nodes instead of six. Only binary, wrap and idle apply.
	secured    bool                    // Use TLS and SASL on every connection, with reauthentication every few seconds.
	apache     []*peer.Kit             // The releases of the last brokers, which run Apache Kafka.
	binary     string                  // An alternative kvorum binary.
	wrap       func(host int) []string // Returns the command prefix for a node.
	properties map[string]string       // Additional configs.
	idle       bool                    // Start no clients and create no topic.
}

// startTestbed starts the nodes and the clients, and waits until the clients are served.
func startTestbed(t *testing.T, m testbedOptions) *testbed {
	t.Helper()
	hosts, start := numNodes, (*testbed).startProcesses
	if m.reference {
		hosts, start = numBrokers, (*testbed).startReference
	}
	s := &testbed{t: t, ctx: t.Context(), random: rand.New(rand.NewPCG(uint64(number(t, "KVORUM_SEED", 1)), 4))}
	places := s.createHosts(hosts, m.wrap)
	if m.binary == "" {
		m.binary = cluster.Binary(t)
	}
	start(s, m, places)
	if m.idle {
		s.load = newNodeLoad(s.ctx, s.addresses[s.firstBroker():])
	} else {
		s.startLoad()
	}
	return s
}

// createHosts creates the network, and returns a place for each node. wrap may be nil.
func (s *testbed) createHosts(hosts int, wrap func(host int) []string) (places []cluster.Place) {
	s.t.Helper()
	s.network = network.New(s.t, hosts)
	for host := range hosts {
		prefix := s.network.Wrap(host)
		if wrap != nil {
			prefix = append(prefix, wrap(host)...)
		}
		places = append(places, cluster.Place{Host: s.network.Address(host), Wrap: prefix})
	}
	return places
}

// startLoad starts the clients and waits until they are served.
func (s *testbed) startLoad() {
	s.t.Helper()
	s.load = startNodeLoad(s.ctx, s.t, s.addresses[s.firstBroker():]...)
	s.load.awaitAcksAfter(s.t, time.Now())
	s.began = time.Now()
}

// client returns a new client, which the caller must close.
func (s *testbed) client(options ...kgo.Opt) *kgo.Client {
	client, err := s.load.client(options...)
	if err != nil {
		panic(err) // The options are invalid.
	}
	return client
}

// firstBroker returns the index of the first broker in nodes. The brokers are the last nodes.
func (s *testbed) firstBroker() int { return len(s.nodes) - numBrokers }

func (s *testbed) startReference(m testbedOptions, places []cluster.Place) {
	s.t.Helper()
	d := cluster.FormatReference(s.ctx, s.t, m.binary, places)
	d.Start(s.ctx)
	s.ctx, s.addresses, s.shell = d.Context(s.ctx), d.Bootstrap(), d.Shell
	for _, n := range d.Nodes {
		s.nodes = append(s.nodes, n)
	}
}

func (s *testbed) startProcesses(m testbedOptions, places []cluster.Place) {
	s.t.Helper()
	// Sessions are short, so that brief pauses and partitions outlast them. The reference cluster has the default.
	properties := map[string]string{"broker.session.timeout.ms": "2000", "broker.heartbeat.interval.ms": "300"}
	maps.Copy(properties, m.properties)
	options := cluster.Options{Size: numControllers, Binary: m.binary, Properties: properties, Places: places}
	if m.secured {
		var hosts []string
		for _, p := range places {
			hosts = append(hosts, p.Host)
		}
		s.secured = cluster.NewSecured(s.t, hosts...)
		s.ctx, options.Scram = peer.WithClientOptions(s.ctx, s.secured.Client()...), s.secured.Scram()
		maps.Copy(properties, s.secured.Properties())
	}
	s.startNodes(options, m.apache)
}

// startNodes starts the controllers, and then the Apache Kafka and kvorum brokers.
func (s *testbed) startNodes(options cluster.Options, apache []*peer.Kit) {
	s.t.Helper()
	q := cluster.StartKvorum(s.ctx, s.t, options)
	s.quorum = q
	for i, c := range q.Controllers {
		s.nodes, s.addresses = append(s.nodes, c.(cluster.Server)), append(s.addresses, q.Addresses[i])
	}
	properties := maps.Clone(options.Properties)
	properties["offsets.topic.replication.factor"] = fmt.Sprint(numBrokers)
	var apacheBrokers []*peer.Node
	if len(apache) > 0 {
		apacheBrokers = q.Brokers(s.ctx, s.t, apache[0].StartDriver(s.t), properties, apache...)
	}
	for _, b := range q.StartKvorumBrokers(s.ctx, s.t, numBrokers-len(apache), properties) {
		s.nodes, s.addresses = append(s.nodes, b), append(s.addresses, b.Client)
	}
	for _, b := range apacheBrokers {
		s.nodes, s.addresses = append(s.nodes, b), append(s.addresses, b.Listener)
	}
}

// awaitInSync waits until all brokers report the same leaders and a full ISR for every partition. One broker's view is not enough: as in Apache
// Kafka, a broker that was isolated briefly returns stale metadata.
func (s *testbed) awaitInSync() {
	s.t.Helper()
	deadline := time.Now().Add(recoveryTimeout)
	for {
		var views []string
		for _, address := range s.load.bootstrap {
			views = append(views, inSync(s.ctx, address))
		}
		if len(slices.Compact(slices.Clone(views))) == 1 && !strings.HasPrefix(views[0], notInSync) {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("not in sync after %v: %s\n%s", recoveryTimeout, strings.Join(views, "; "), s.report())
		}
		time.Sleep(20 * time.Millisecond) // poll interval
	}
}

const notInSync = "not in sync: "

// inSync returns one broker's view of the partition leaders. If a partition is not fully in sync, the result starts with notInSync and gives the
// reason.
func inSync(ctx context.Context, address string) (view string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err := peer.Request(ctx, address, func(ctx context.Context, b *kgo.Broker) error {
		req := kmsg.NewPtrMetadataRequest()
		for _, name := range []string{recordsTopic, "__consumer_offsets"} {
			topic := kmsg.NewMetadataRequestTopic()
			topic.Topic = kmsg.StringPtr(name)
			req.Topics = append(req.Topics, topic)
		}
		resp, err := req.RequestWith(ctx, b)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			if t.ErrorCode != 0 {
				return kerr.ErrorForCode(t.ErrorCode)
			}
			slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
			for _, p := range t.Partitions {
				if p.Leader < 0 || len(p.ISR) != numBrokers {
					return fmt.Errorf("%s-%d has leader %d and ISR %v", *t.Topic, p.Partition, p.Leader, p.ISR)
				}
				view += fmt.Sprintf("%s-%d %d/%d ", *t.Topic, p.Partition, p.Leader, p.LeaderEpoch)
			}
		}
		return nil
	})
	if err != nil {
		return notInSync + address + " " + err.Error()
	}
	return view
}

// validate stops the load, compares the clients' history with the cluster's data, and compares the replicas with each other.
func (s *testbed) validate() {
	s.t.Helper()
	s.load.awaitAcksAfter(s.t, time.Now())
	s.load.finish()
	s.awaitInSync()
	s.load.check(s.ctx, s.t)
	dirs := cluster.DataDirs(s.nodes[s.firstBroker():]...)
	total := cluster.SameBytes(s.ctx, s.t, dirs, recordsTopic, partitions)
	s.t.Logf("%s%d bytes are identical on all replicas", s.report(), total)
}

// faultRecord is one fault in the report.
type faultRecord struct {
	kind, what string
	at         time.Duration // start time, relative to the start of the load
	lasted     time.Duration
	gap        time.Duration // longest period in which no write was acknowledged
	recovery   time.Duration // time from the end of the fault until a new record and a new commit were acknowledged
}

// inject calls do, which injects a fault and returns when the fault has ended. It then waits until the clients are served again, and adds the fault
// to the timeline.
func (s *testbed) inject(kind, what string, do func()) {
	s.t.Helper()
	s.load.writes.takeGap()
	start := time.Now()
	do()
	ended := time.Now()
	c := faultRecord{kind: kind, what: what, at: start.Sub(s.began), lasted: ended.Sub(start), recovery: -1}
	s.timeline = append(s.timeline, c)
	if waited := s.load.waitAfter(ended); waited < 0 {
		s.t.Fatalf("no record and commit were acknowledged within %v\n%s\nthe brokers report:\n%s", recoveryTimeout, s.report(), s.load.views(s.ctx))
	} else {
		s.timeline[len(s.timeline)-1].recovery, s.timeline[len(s.timeline)-1].gap = waited, s.load.writes.takeGap()
	}
	for _, n := range s.nodes {
		if !n.Running() {
			s.t.Fatalf("%s died\n%s", n, s.report())
		}
	}
}

// report formats the timeline of the faults and their impact on the clients.
func (s *testbed) report() string {
	var out strings.Builder
	fmt.Fprintf(&out, "seed %d\n%9s  %-8s %9s %9s %9s  %s\n", number(s.t, "KVORUM_SEED", 1), "at", "fault", "lasted", "gap", "recovery", "target")
	for _, c := range s.timeline {
		fmt.Fprintf(&out, "%9s  %-8s %9s %9s %9s  %s\n", ms(c.at), c.kind, ms(c.lasted), ms(c.gap), ms(c.recovery), c.what)
	}
	_, _, records := s.load.history.Counts()
	polled, committed := s.load.group.Counts()
	s.load.writes.Lock()
	defer s.load.writes.Unlock()
	fmt.Fprintf(&out, "%d records acknowledged, %d polled, %d committed; %d writes failed\n", records, polled, committed,
		len(s.load.writes.errors))
	return out.String()
}

func ms(d time.Duration) string { return d.Round(time.Millisecond).String() }
