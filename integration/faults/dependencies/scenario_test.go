//go:build processes

package dependencies

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// dependency describes an external service of a running cluster.
type dependency struct {
	// fail makes the service return errors, hang makes it stop responding, and restore ends either outage. If fail or hang is nil, the scenario omits
	// that outage.
	fail, hang, restore func()
	// use, if set, performs an operation that needs the service. It must succeed before and after each outage. During an outage, the scenario calls it
	// with a short deadline so that the nodes notice the outage, and ignores the result.
	use func(context.Context) error
	// unaffected, if set, performs an operation that must succeed throughout, in addition to the traffic on cluster.Topic.
	unaffected func(context.Context) error
	// named is text that `kvorum cluster health` must print during an outage, and at no other time.
	named string
	// neededToStart is true if a node that restarts during an outage cannot rejoin the cluster until the service returns.
	neededToStart bool
	// failsStartup is true if such a node exits instead of waiting.
	failsStartup bool
}

// scenario holds a started cluster that has cluster.Topic, and an application that connected before the first outage.
type scenario struct {
	*cluster.Deployment
	dependency
	t           *testing.T
	application *kgo.Client
}

// newScenario checks a started cluster. options apply to the application.
func newScenario(t *testing.T, d *cluster.Deployment, service dependency, options ...kgo.Opt) *scenario {
	s := &scenario{Deployment: d, dependency: service, t: t, application: d.NewClient(append(options,
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumeTopics(cluster.Topic), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.FetchMaxWait(200*time.Millisecond))...)}
	d.Timeout = 90 * time.Second
	d.Report = func() string { return s.health(t.Context()) }
	s.awaitRecovery("before the outages")
	return s
}

// runOutages runs the scenario on a started cluster, once for each kind of outage.
func runOutages(t *testing.T, d *cluster.Deployment, service dependency) {
	s := newScenario(t, d, service)
	for _, outage := range []struct {
		name  string
		begin func()
	}{{"fails", s.fail}, {"hangs", s.hang}} {
		if outage.begin != nil {
			outage.begin()
			s.survive("the dependency " + outage.name)
		}
	}
}

// survive kills and restarts the active controller during an outage, which also moves the leadership of its partitions. It then ends the outage.
func (s *scenario) survive(outage string) {
	ctx := s.Context(s.t.Context())
	s.checkTraffic(outage)
	victim := s.ActiveController(ctx)
	victim.Kill()
	s.checkTraffic(fmt.Sprintf("%s and %s is down", outage, victim))
	victim.Start(s.t)
	if s.failsStartup {
		s.WaitUntil("the restarted node exits", func() bool { return !victim.Running() })
	} else if !s.neededToStart {
		victim.WaitReady(ctx, s.t)
		s.awaitPreferredLeaders()
	}
	s.Eventually(fmt.Sprintf("%s, and health prints %q", outage, s.named), func(ctx context.Context) error {
		_ = s.tryUse(ctx, time.Second)
		if out := s.health(ctx); !strings.Contains(out, s.named) {
			return fmt.Errorf("health prints:\n%s", out)
		}
		return nil
	})
	s.checkTraffic(fmt.Sprintf("%s and %s has restarted", outage, victim))
	s.restore()
	if s.failsStartup || s.neededToStart && !victim.Running() {
		victim.Start(s.t) // as a service manager would
	}
	s.awaitRecovery(outage + " and returns")
}

// awaitRecovery waits until the service is usable and the cluster is healthy.
func (s *scenario) awaitRecovery(when string) {
	s.awaitPreferredLeaders()
	s.Eventually(when+": the dependency is usable and health does not name it", func(ctx context.Context) error {
		if err := s.tryUse(ctx, 20*time.Second); err != nil {
			return err
		}
		out, err := s.Run(ctx, "kvorum cluster health")
		if err == nil && strings.Contains(out, s.named) {
			err = fmt.Errorf("health prints:\n%s", out)
		}
		return err
	})
	s.checkTraffic(when)
}

// awaitPreferredLeaders waits for full ISRs, and returns leadership to a node that has restarted.
func (s *scenario) awaitPreferredLeaders() {
	s.Eventually("full ISRs and preferred leaders", func(ctx context.Context) error {
		if _, err := kadm.NewClient(s.application).ElectLeaders(ctx, kadm.ElectPreferredReplica, nil); err != nil {
			return err
		}
		return cluster.CheckPartitions(ctx, kadm.NewClient(s.application), cluster.Topic, func(p kadm.PartitionDetail) bool {
			return len(p.ISR) == len(p.Replicas) && p.Leader == p.Replicas[0]
		})
	})
}

// trafficTimeout is below replica.lag.time.max.ms, so that a write does not succeed only because a follower that cannot connect has left the ISR.
const trafficTimeout = 25 * time.Second

// checkTraffic writes a record to every partition with acks=all, and consumes those records.
func (s *scenario) checkTraffic(when string) {
	ctx, cancel := context.WithTimeout(s.t.Context(), trafficTimeout)
	defer cancel()
	start := time.Now()
	for p := range int32(cluster.TopicPartitions) {
		s.application.Produce(ctx, &kgo.Record{Topic: cluster.Topic, Partition: p, Value: []byte(when)}, nil)
	}
	for consumed := 0; consumed < cluster.TopicPartitions; consumed += s.application.PollFetches(ctx).NumRecords() {
		if ctx.Err() != nil {
			s.t.Fatalf("%s: only %d of %d partitions accept and return a record\n%s", when, consumed, cluster.TopicPartitions, s.Report())
		}
	}
	s.t.Logf("%s %s: all partitions served within %v", start.Format(time.TimeOnly), when, time.Since(start).Round(time.Millisecond))
	if s.unaffected != nil {
		s.Eventually(when+": an operation that does not need it succeeds", s.unaffected)
	}
}

func (s *scenario) tryUse(ctx context.Context, timeout time.Duration) error {
	if s.use == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return s.use(ctx)
}

func (s *scenario) health(ctx context.Context) string {
	out, _ := s.Run(ctx, "kvorum cluster health") // The command reports a problem with exit status 2.
	return out
}

// startReference starts the README's cluster with additional properties on every node.
func startReference(t *testing.T, properties map[string]string) *cluster.Deployment {
	d := cluster.FormatReference(t.Context(), t, cluster.Binary(t), nil)
	for _, n := range d.Nodes {
		n.AddProperties(t, properties)
	}
	d.Start(t.Context())
	return d
}

// commitsTransactions returns an operation that needs connections from brokers to the controller and to the transaction coordinator, and for markers.
func commitsTransactions(t *testing.T, d *cluster.Deployment) func(context.Context) error {
	const topic = "payments"
	cluster.CreateTopic(t.Context(), t, d.Admin(), 3, 3, nil, topic)
	return func(ctx context.Context) error {
		c := d.NewClient(kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.MetadataMinAge(100*time.Millisecond))
		closeClient := sync.OnceFunc(c.Close)
		defer closeClient()
		defer context.AfterFunc(ctx, closeClient)() // ctx does not cancel a record that has been sent
		for range 2 {                               // The second transaction waits for the markers of the first.
			if err := c.BeginTransaction(); err != nil {
				return err
			}
			if err := c.ProduceSync(ctx, &kgo.Record{}, &kgo.Record{Partition: 1}, &kgo.Record{Partition: 2}).FirstErr(); err != nil {
				return err
			}
			if err := c.EndTransaction(ctx, kgo.TryCommit); err != nil {
				return err
			}
		}
		return nil
	}
}

// saslBetweenNodes returns the properties with which the nodes of the README's cluster authenticate to each other as user.
func saslBetweenNodes(mechanism, jaas, user string) map[string]string {
	properties := map[string]string{
		"listener.security.protocol.map":       "CLIENTS:SASL_SSL,INSIDE:SASL_SSL,CONTROLLER:SASL_SSL",
		"sasl.mechanism.inter.broker.protocol": mechanism,
		"sasl.mechanism.controller.protocol":   mechanism,
		"super.users":                          "User:admin;User:" + user,
	}
	for _, prefix := range []string{"listener.name.inside.", "listener.name.controller."} {
		properties[prefix+"sasl.enabled.mechanisms"], properties[prefix+strings.ToLower(mechanism)+".sasl.jaas.config"] = mechanism, jaas
	}
	return properties
}

func systemFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}
