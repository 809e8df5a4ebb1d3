//go:build processes && linux

package failover

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/disk"
	"kvorum/integration/kit/network"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/process"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testseeds"
)

// The topologies and implementations, as KVORUM_TOPOLOGY and KVORUM_BROKER name them.
const (
	reference, sixProcesses = "reference", "six"
	kvorum, apache          = "kvorum", "apache"
)

const (
	// replicas is the number of brokers, the number of controllers, and the replication factor.
	replicas = 3
	// settleTime is how long a cluster runs under load before a fault.
	settleTime = 2 * time.Second
	// recoveryTimeout limits each wait for a cluster that has no fault.
	recoveryTimeout = 3 * time.Minute
)

// server is a kvorum or Apache Kafka node.
type server interface {
	cluster.Controller
	Process() *process.Process
	DataDir() string
}

// machine is a node with its own network namespace and disk.
type machine struct {
	server
	id     int32
	host   int    // number in the network
	client string // client listener; empty for a controller-only node
	image  *disk.Image
	killed bool
}

// testbed is a running cluster under a light load. Only the goroutine of its test may inject faults.
type testbed struct {
	*cluster.Clients
	t       *testing.T
	network *network.Network
	relay   *network.Relay // nil until a link is impaired
	// A combined node is in both controllers and brokers.
	machines, controllers, brokers []*machine

	deployment *cluster.Deployment // nil for six Apache Kafka processes
	leaders    *leaders
	load       *load
	events     []string
	keepLogs   bool // saves the logs even if the test passes

	applicationProbes []*probe // set by measureApplications
}

// startTestbed starts a cluster and its load, and returns when they are ready for a fault. implementation is kvorum or apache.
func startTestbed(t *testing.T, implementation, topology string) *testbed {
	t.Helper()
	places := make([]cluster.Place, replicas)
	if topology == sixProcesses {
		places = make([]cluster.Place, 2*replicas)
	}
	b := &testbed{t: t, network: network.New(t, len(places))}
	b.note("formatting")
	for i := range places {
		places[i] = cluster.Place{Host: b.network.Address(i), Wrap: b.network.Wrap(i)}
	}
	if implementation == apache {
		b.startApache(places)
	} else {
		b.startKvorum(places)
	}
	b.note("started")
	b.createTopics()
	b.leaders = b.watchLeaders()
	b.load = b.startLoad()
	if implementation == apache {
		time.Sleep(apacheWarmup)
	}
	b.settle()
	return b
}

func (b *testbed) startKvorum(places []cluster.Place) {
	format := cluster.FormatReference
	if len(places) > replicas {
		format = cluster.FormatSixProcessesAt
	}
	b.deployment = format(b.t.Context(), b.t, cluster.Binary(b.t), places)
	for _, n := range b.deployment.Nodes {
		b.machines = append(b.machines, &machine{server: n, id: n.ID, client: n.Client})
	}
	b.prepareMachines()
	b.deployment.Start(b.t.Context())
}

// prepareMachines assigns the roles, hosts and disks of the formatted nodes, and sets up the clients.
func (b *testbed) prepareMachines() {
	b.controllers, b.brokers = b.machines[:replicas], b.machines[len(b.machines)-replicas:]
	for i, m := range b.machines {
		m.host, m.image = i, disk.MountImage(b.t, m.DataDir())
	}
	b.t.Cleanup(b.saveLogs)
	var bootstrap []string // Tests rely on the seed brokers being in the order of b.brokers.
	for _, m := range b.brokers {
		bootstrap = append(bootstrap, m.client)
	}
	if b.Clients = cluster.Connect(b.t, bootstrap); b.deployment != nil {
		b.Security = b.deployment.Security
	}
}

// secured returns a context in which WaitReady authenticates as the admin user.
func (b *testbed) secured() context.Context {
	return peer.WithClientOptions(b.t.Context(), b.Security...)
}

// background runs a function whose context is canceled when the test ends.
func (b *testbed) background(run func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { run(b.t.Context()) })
	b.t.Cleanup(running.Wait)
}

// await is like Eventually, but passes a new client and limits each attempt.
func (b *testbed) await(what string, check func(context.Context, *kgo.Client) error) {
	b.t.Helper()
	client := b.NewClient(kgo.MetadataMinAge(50 * time.Millisecond))
	defer client.Close()
	b.Eventually(what, func(context.Context) error {
		ctx, cancel := context.WithTimeout(b.t.Context(), 5*time.Second)
		defer cancel()
		return check(ctx, client)
	})
}

// active returns the machine of the active controller.
func (b *testbed) active() (active *machine) {
	b.await("a controller is active", func(ctx context.Context, client *kgo.Client) error {
		req := kmsg.NewPtrDescribeQuorumRequest()
		req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: kafka.MetadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
		resp, err := req.RequestWith(ctx, client.SeedBrokers()[testseeds.Shared.IntN(replicas)])
		if err != nil {
			return err
		}
		for _, m := range b.controllers {
			if len(resp.Topics) == 1 && resp.Topics[0].Partitions[0].ErrorCode == 0 && resp.Topics[0].Partitions[0].LeaderID == m.id {
				active = m
				return nil
			}
		}
		return fmt.Errorf("the response names no leader: %+v", resp)
	})
	return active
}

// awaitPartitions waits until every partition meets a condition in the metadata of every broker.
func (b *testbed) awaitPartitions(what string, ok func(kmsg.MetadataResponseTopicPartition) bool) {
	b.t.Helper()
	b.await(what, func(ctx context.Context, client *kgo.Client) error {
		for i, broker := range client.SeedBrokers() {
			states, err := fetchPartitions(ctx, broker)
			if err != nil {
				return err
			}
			for p, state := range states {
				if !ok(state) {
					return fmt.Errorf("broker %d reports leader %d and ISR %v for %v", b.brokers[i].id, state.Leader, state.ISR, p)
				}
			}
		}
		return nil
	})
}

func inSync(p kmsg.MetadataResponseTopicPartition) bool {
	return p.Leader >= 0 && len(p.ISR) == replicas
}

// settle waits until all replicas are in sync, every broker has leaders and coordinators, and the load has run for settleTime.
func (b *testbed) settle() {
	b.awaitPartitions("all replicas are in sync", inSync)
	b.await("the preferred replicas lead", func(ctx context.Context, client *kgo.Client) error {
		for p, state := range b.leaders.snapshot() {
			if state.Leader != state.Replicas[0] {
				_, err := kadm.NewClient(client).ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
				return errors.Join(fmt.Errorf("broker %d leads %v", state.Leader, p), err)
			}
		}
		return nil
	})
	b.requireProgress(b.load.probes, settleTime)
}

// awaitRecovery waits until the cluster is healthy and serves the whole load, without an operator's intervention.
func (b *testbed) awaitRecovery() {
	b.awaitPartitions("all replicas are in sync again", inSync)
	b.deployment.AwaitHealthy(b.t.Context())
	b.requireProgress(b.load.probes, 0)
	b.note("recovered")
}

// requireProgress waits for at least the given time, and until all probes succeed steadily.
func (b *testbed) requireProgress(probes []*probe, minimum time.Duration) {
	b.t.Helper()
	if o := (window{start: time.Now(), minimum: minimum, limit: recoveryTimeout}).observe(probes); len(o.stalled) > 0 {
		b.t.Fatalf("the load makes no progress without a fault: %v", o)
	}
}
