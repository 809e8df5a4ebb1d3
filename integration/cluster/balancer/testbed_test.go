//go:build processes

package balancer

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
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/integration/kit/cluster"
	"kvorum/protocol/balancer"
	"kvorum/security/login"
)

const (
	// waitTimeout limits a wait in addition to the balancer's own waiting periods, and allows for a busy machine.
	waitTimeout = 3 * time.Minute
	// waitIntervals is the number of the balancer's intervals that a wait may take in addition to waitTimeout.
	waitIntervals = 10
	// requestTimeout limits one poll, which may reach a node that has just been killed.
	requestTimeout = 10 * time.Second
)

// testbed is the reference cluster, with brokers 4 to 6 formatted as spares.
type testbed struct {
	*cluster.Deployment
	t      testing.TB
	spares []*cluster.Node
	// interval is kvorum.balancer.interval.ms.
	interval time.Duration

	metadata *kgo.Client
	admin    *kadm.Client
	balancer *balancing.Client
}

func formatTestbed(t testing.TB) *testbed {
	b := &testbed{Deployment: cluster.FormatReference(t.Context(), t, cluster.Binary(t), nil), t: t, interval: time.Minute}
	b.Options = []kgo.Opt{kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(100 * time.Millisecond)} // The Java client refreshes its metadata as quickly.
	for id := int32(4); id <= 6; id++ {
		b.spares = append(b.spares, b.FormatBroker(t.Context(), id))
	}
	return b
}

// start starts the three combined nodes and connects to them.
func (b *testbed) start() {
	b.Start(b.t.Context())
	b.metadata = b.NewClient()
	b.admin = kadm.NewClient(b.metadata)
	security, err := login.FromProperties(b.Properties("admin.properties"))
	b.NoError(err)
	b.balancer = balancing.New(admin.NewCluster(b.metadata, admin.Access{Timeout: requestTimeout, Security: security}))
}

// startSpares starts brokers 4 to 6, and waits until they are unfenced.
func (b *testbed) startSpares() {
	cluster.StartReady(b.Context(b.t.Context()), b.t, b.spares...)
	b.Nodes = slices.Concat(b.Nodes, b.spares)
	b.Brokers = b.Nodes
}

// forget removes a broker from those that are expected to hold replicas.
func (b *testbed) forget(n *cluster.Node) {
	b.Nodes = slices.DeleteFunc(slices.Clone(b.Nodes), func(other *cluster.Node) bool { return other == n })
	b.Brokers = b.Nodes
}

func (b *testbed) brokerIDs() (ids []int32) {
	for _, n := range b.Brokers {
		ids = append(ids, n.ID)
	}
	return ids
}

// kvorum runs a command that must succeed, and returns its output.
func (b *testbed) kvorum(format string, args ...any) string {
	b.t.Helper()
	return b.Must(b.t.Context(), "kvorum "+fmt.Sprintf(format, args...))
}

// configure sets configs of the balancer, each given as NAME=VALUE without the common prefix.
func (b *testbed) configure(configs ...string) {
	b.t.Helper()
	const prefix = " kvorum.balancer."
	b.await("setting "+strings.Join(configs, " "), func(ctx context.Context) error {
		_, err := b.Run(ctx, "kvorum cluster config set"+prefix+strings.Join(configs, prefix))
		return err
	})
}

func (b *testbed) setInterval(d time.Duration) {
	b.interval = d
	b.configure(fmt.Sprint("interval.ms=", d.Milliseconds()))
}

// pollInterval is short enough to observe every move, and long enough not to load the cluster.
func (b *testbed) pollInterval() time.Duration {
	return min(max(b.interval/10, 50*time.Millisecond), time.Second)
}

// await polls check until it returns nil. If that takes too long, the test fails with the last error and the balancer's status.
func (b *testbed) await(what string, check func(context.Context) error) {
	b.t.Helper()
	deadline := time.Now().Add(waitTimeout + waitIntervals*b.interval)
	for {
		ctx, cancel := context.WithTimeout(b.t.Context(), requestTimeout)
		err := check(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			status, _ := b.Run(b.t.Context(), "kvorum cluster balancer status")
			b.t.Fatalf("timed out waiting for %s: %v\n%s", what, err, status)
		}
		time.Sleep(b.pollInterval())
	}
}

// awaitStatus waits for a status that satisfies ok, and returns it.
func (b *testbed) awaitStatus(what string, ok func(*balancer.Status) bool) (s *balancer.Status) {
	b.t.Helper()
	b.await(what, func(ctx context.Context) (err error) {
		if s, err = b.balancer.Status(ctx, 1); err == nil && !ok(s) {
			err = fmt.Errorf("the state is %s", s.State)
		}
		return err
	})
	return s
}

func (b *testbed) status() *balancer.Status {
	b.t.Helper()
	return b.awaitStatus("a status", func(*balancer.Status) bool { return true })
}

// awaitEvaluations waits until the balancer has evaluated the cluster n more times, and returns its status.
func (b *testbed) awaitEvaluations(n int) *balancer.Status {
	b.t.Helper()
	s := b.status()
	for range n {
		last := s.LastEvaluationMs
		s = b.awaitStatus("an evaluation", func(s *balancer.Status) bool { return s.LastEvaluationMs > last })
	}
	return s
}

// settled returns an error unless the balancer has evaluated the cluster since its last move and found nothing to do.
func settled(s *balancer.Status) error {
	if s.State != balancer.StateBalanced || len(s.Recent) > 0 && s.LastEvaluationMs <= s.Recent[0].EndedMs {
		return fmt.Errorf("the state is %s, with %d moves in progress and %d planned", s.State, len(s.Moving), s.Plan.TotalMoves)
	}
	return nil
}

// converge waits until the balancer has settled, the layout satisfies goal, and no reassignment or throttle is left. It passes every layout that it sees
// to goal, and returns the last status and layout.
func (b *testbed) converge(goal func(layout) error) (s *balancer.Status, l layout) {
	b.t.Helper()
	checkLayout := func(ctx context.Context) (err error) {
		if l, err = b.readLayout(ctx); err != nil {
			return err
		}
		return errors.Join(l.healthy(b.brokerIDs()), goal(l))
	}
	b.await("convergence", func(ctx context.Context) (err error) {
		// The status is not polled before the goal is met, because each request costs a TLS and a SCRAM handshake, which would distort the latency.
		if err := checkLayout(ctx); err != nil {
			return err
		}
		if s, err = b.balancer.Status(ctx, 1); err != nil {
			return err
		}
		if err := settled(s); err != nil {
			return err
		}
		if err := checkLayout(ctx); err != nil { // The last move may have ended since the first check.
			return err
		}
		return b.nothingLeftBehind(ctx)
	})
	return s, l
}

// even is the goal that all brokers have an even share of the replicas and the leaders.
func (b *testbed) even(l layout) error { return l.evenCounts(b.brokerIDs()) }

// nothingLeftBehind returns an error if a partition is being reassigned, or if a topic or a running broker has a replication throttle.
func (b *testbed) nothingLeftBehind(ctx context.Context) error {
	topics, err := b.admin.ListTopics(ctx)
	if err != nil {
		return err
	}
	moving, err := b.admin.ListPartitionReassignments(ctx, topics.TopicsSet())
	if err != nil {
		return err
	}
	if all := moving.Sorted(); len(all) > 0 {
		return fmt.Errorf("%d partitions are being reassigned, such as %+v", len(all), all[0])
	}
	ofTopics, err1 := b.admin.DescribeTopicConfigs(ctx, topics.Names()...)
	ofBrokers, err2 := b.admin.DescribeBrokerConfigs(ctx, b.brokerIDs()...)
	err = errors.Join(err1, err2)
	for _, resource := range slices.Concat(ofTopics, ofBrokers) {
		err = errors.Join(err, resource.Err)
		for _, c := range resource.Configs {
			if strings.Contains(c.Key, ".replication.throttled.") && c.Source != kmsg.ConfigSourceDefaultConfig {
				err = errors.Join(err, fmt.Errorf("%s has the throttle %s=%s", resource.Name, c.Key, c.MaybeValue()))
			}
		}
	}
	return err
}
