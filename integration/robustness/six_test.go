package robustness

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
	sixControllers = 3
	sixBrokers     = 3
	sixNodes       = sixControllers + sixBrokers
)

// testbed is a cluster under load, with each process in its own network namespace. It is either
// three controllers (hosts 0 to 2) and three brokers (hosts 3 to 5), or the reference cluster.
type testbed struct {
	t         *testing.T
	ctx       context.Context
	network   *network.Network
	closed    *cluster.Closed // nil where everybody gets in
	nodes     []cluster.Server
	addresses []string // where the nodes listen
	load      *nodeLoad
	random    *rand.Rand
	began     time.Time
	story     []chapter
}

// makeup is what six nodes are beside the usual ones, which are this tree's and open to everybody.
type makeup struct {
	reference  bool                    // The README's three combined nodes replace the six. Only binary and under apply.
	closed     bool                    // every connection has TLS, and a login that ends every few seconds
	apache     []*peer.Kit             // the last brokers are of these
	binary     string                  // another kvorum
	under      func(host int) []string // the command that runs a node
	properties map[string]string       // more of them
}

// startSix starts the nodes and the clients, and waits until they work.
func startSix(t *testing.T) *testbed {
	t.Helper()
	return startTestbed(t, makeup{})
}

// startTestbed starts the nodes of a makeup and the clients, and waits until the clients are served.
func startTestbed(t *testing.T, m makeup) *testbed {
	t.Helper()
	hosts, start := sixNodes, (*testbed).startProcesses
	if m.reference {
		hosts, start = sixBrokers, (*testbed).startReference
	}
	s := &testbed{t: t, ctx: t.Context(), network: network.New(t, hosts), random: rand.New(rand.NewPCG(uint64(number(t, "KVORUM_SEED", 1)), 4))}
	var places []cluster.Place
	for host := range hosts {
		wrap := s.network.Wrap(host)
		if m.under != nil {
			wrap = append(wrap, m.under(host)...)
		}
		places = append(places, cluster.Place{Host: s.network.Address(host), Wrap: wrap})
	}
	if m.binary == "" {
		m.binary = cluster.Binary(t)
	}
	start(s, m, places)
	s.load = startNodeLoad(s.ctx, t, s.addresses[s.firstBroker():]...)
	s.load.untilAfter(t, time.Now())
	s.began = time.Now()
	return s
}

// firstBroker is the index of the first broker in nodes. The brokers are the last nodes.
func (s *testbed) firstBroker() int { return len(s.nodes) - sixBrokers }

func (s *testbed) startReference(m makeup, places []cluster.Place) {
	s.t.Helper()
	d := cluster.FormatReference(s.ctx, s.t, m.binary, places)
	d.Start(s.ctx)
	s.ctx, s.addresses = d.Context(s.ctx), d.Bootstrap()
	for _, n := range d.Nodes {
		s.nodes = append(s.nodes, n)
	}
}

func (s *testbed) startProcesses(m makeup, places []cluster.Place) {
	s.t.Helper()
	// Sessions are short, so that brief pauses and partitions outlast them. The reference cluster has the default.
	properties := map[string]string{"broker.session.timeout.ms": "2000", "broker.heartbeat.interval.ms": "300"}
	maps.Copy(properties, m.properties)
	options := cluster.Options{Size: sixControllers, Binary: m.binary, Properties: properties, Places: places}
	if m.closed {
		var hosts []string
		for _, p := range places {
			hosts = append(hosts, p.Host)
		}
		s.closed = cluster.NewClosed(s.t, hosts...)
		s.ctx, options.Scram = peer.Entering(s.ctx, s.closed.Client()...), s.closed.Scram()
		maps.Copy(properties, s.closed.Properties())
	}
	s.startNodes(options, m.apache)
}

// startNodes starts the controllers, and brokers of either make.
func (s *testbed) startNodes(options cluster.Options, apache []*peer.Kit) {
	s.t.Helper()
	q := cluster.StartKvorum(s.ctx, s.t, options)
	for i, c := range q.Controllers {
		s.nodes, s.addresses = append(s.nodes, c.(cluster.Server)), append(s.addresses, q.Addresses[i])
	}
	properties := maps.Clone(options.Properties)
	properties["offsets.topic.replication.factor"] = fmt.Sprint(sixBrokers)
	var theirs []*peer.Node
	if len(apache) > 0 {
		theirs = q.Brokers(s.ctx, s.t, apache[0].StartDriver(s.t), properties, apache...)
	}
	for _, b := range q.StartKvorumBrokers(s.ctx, s.t, sixBrokers-len(apache), properties) {
		s.nodes, s.addresses = append(s.nodes, b), append(s.addresses, b.Client)
	}
	for _, b := range theirs {
		s.nodes, s.addresses = append(s.nodes, b), append(s.addresses, b.Listener)
	}
}

// awaitInSync waits until every broker says that every replica is in every ISR, of the
// leader that the others name, too: one that was cut off knows nothing of its successors
// for a moment, and answers from the past, as any of Kafka's does.
func (s *testbed) awaitInSync() {
	s.t.Helper()
	deadline := time.Now().Add(recovery)
	for {
		var views []string
		for _, address := range s.load.bootstrap {
			views = append(views, inSync(s.ctx, address))
		}
		if len(slices.Compact(slices.Clone(views))) == 1 && !strings.HasPrefix(views[0], notInSync) {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("not in sync after %v: %s\n%s", recovery, strings.Join(views, "; "), s.report())
		}
		time.Sleep(20 * time.Millisecond) // between two questions
	}
}

const notInSync = "not in sync: "

// inSync is who leads what, as one broker says, or what is missing there.
func inSync(ctx context.Context, address string) (view string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err := peer.Ask(ctx, address, func(ctx context.Context, b *kgo.Broker) error {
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
				if p.Leader < 0 || len(p.ISR) != sixBrokers {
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

// validate ends the traffic and compares what the clients were told with what the
// cluster has, and the replicas with each other.
func (s *testbed) validate() {
	s.t.Helper()
	s.load.untilAfter(s.t, time.Now())
	s.load.finish()
	s.awaitInSync()
	s.load.check(s.ctx, s.t)
	var dirs []string
	for _, b := range s.nodes[s.firstBroker():] {
		dirs = append(dirs, b.DataDir())
	}
	total := cluster.SameBytes(s.ctx, s.t, dirs, recordsTopic, partitions)
	s.t.Logf("%s%d bytes are equal on all replicas", s.report(), total)
}

// chapter is one fault in the report.
type chapter struct {
	kind, what string
	at         time.Duration // since the traffic began
	lasted     time.Duration
	gap        time.Duration // the longest in which no producer was acknowledged anything
	again      time.Duration // from its end to an acknowledged record and commit that began after it
}

// tell lets a fault happen, which ends when do returns, waits until the clients are
// served again, and writes it down.
func (s *testbed) tell(kind, what string, do func()) {
	s.t.Helper()
	s.load.refused.takeGap()
	began := time.Now()
	do()
	ended := time.Now()
	c := chapter{kind: kind, what: what, at: began.Sub(s.began), lasted: ended.Sub(began), again: -1}
	s.story = append(s.story, c)
	if waited := s.load.waitAfter(ended); waited < 0 {
		s.t.Fatalf("no record and commit were acknowledged within %v\n%s\nthe brokers say\n%s", recovery, s.report(), s.load.views(s.ctx))
	} else {
		s.story[len(s.story)-1].again, s.story[len(s.story)-1].gap = waited, s.load.refused.takeGap()
	}
	for _, n := range s.nodes {
		if !n.Running() {
			s.t.Fatalf("%s died\n%s", n, s.report())
		}
	}
}

// report is the timeline of the faults, and what they cost, as text.
func (s *testbed) report() string {
	var out strings.Builder
	fmt.Fprintf(&out, "seed %d\n%9s  %-8s %9s %9s %9s  %s\n", number(s.t, "KVORUM_SEED", 1), "at", "fault", "lasted", "gap", "again", "what")
	byKind := map[string][]chapter{}
	for _, c := range s.story {
		fmt.Fprintf(&out, "%9s  %-8s %9s %9s %9s  %s\n", ms(c.at), c.kind, ms(c.lasted), ms(c.gap), ms(c.again), c.what)
		byKind[c.kind] = append(byKind[c.kind], c)
	}
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		all := byKind[kind]
		middle := func(by func(c chapter) time.Duration) string {
			slices.SortFunc(all, func(a, b chapter) int { return cmp.Compare(by(a), by(b)) })
			return fmt.Sprintf("%s, worst %s", ms(by(all[len(all)/2])), ms(by(all[len(all)-1])))
		}
		fmt.Fprintf(&out, "%d × %s: nothing acknowledged for %s; served again %s after its end\n", len(all), kind,
			middle(func(c chapter) time.Duration { return c.gap }), middle(func(c chapter) time.Duration { return c.again }))
	}
	_, _, records := s.load.history.Counts()
	polled, committed := s.load.group.Counts()
	s.load.refused.Lock()
	defer s.load.refused.Unlock()
	fmt.Fprintf(&out, "%d records acknowledged, %d polled, %d committed; %d writes failed\n", records, polled, committed,
		len(s.load.refused.errors))
	return out.String()
}

func ms(d time.Duration) string { return d.Round(time.Millisecond).String() }
