// Package cluster starts complete clusters as processes: a quorum of kvorum or Apache Kafka controllers, and brokers that use it. The API is the same
// for both controller implementations, so that a test can run one scenario against each and compare the results.
package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
)

// Controller is a kvorum or Apache Kafka controller process.
type Controller interface {
	Start(t testing.TB)
	WaitReady(ctx context.Context, t testing.TB)
	Kill()
	Pause()
	Resume()
	Stop(t testing.TB)
	Running() bool
}

// Quorum is a formatted controller quorum. Controller IDs start at 1 unless Options.FirstID is set.
type Quorum struct {
	ClusterID   string
	Addresses   []string // the controllers' Kafka listeners, in ID order
	Controllers []Controller
	release     string
	options     Options
}

// Place describes the host on which a node runs.
type Place struct {
	Host string   // host address; all nodes use the same ports
	Wrap []string // command prefix that runs a command on the host
}

// Options configures a quorum.
type Options struct {
	Size           int               // 1, 3 or 5
	FirstID        int32             // ID of the first controller; 0 means 1
	ClusterID      string            // "" generates a random ID
	ReleaseVersion string            // value of --release-version; "" for the implementation's default
	Binary         string            // kvorum binary to run; "" builds the current tree
	Properties     map[string]string // added to each server.properties
	Scram          string            // value of --add-scram; "" for no user
	Dir            string            // parent directory of kvorum controllers; "" for a temporary directory
	// DefaultReplication leaves kvorum controllers their own replication defaults. Otherwise they get Apache Kafka's, so that a test's topics have the same
	// replicas and the same min.insync.replicas under either implementation.
	DefaultReplication bool
	// Static configures Apache Kafka controllers as a static quorum (controller.quorum.voters, kraft.version 0), as a ZooKeeper migration requires.
	Static bool
	// Places lists the hosts of the controllers, then of the kvorum brokers, and finally of the Apache Kafka brokers. If it is nil, nodes use free ports
	// on 127.0.0.1.
	Places []Place
}

// Ports used when Options.Places is set.
const (
	clientPort     = 9092
	controllerPort = 9093
	raftPort       = 9094
)

// id returns the ID of the controller at index i.
func (o Options) id(i int) int32 { return max(1, o.FirstID) + int32(i) }

// addresses returns the addresses of n nodes, starting at index first of Places.
func (o Options) addresses(t testing.TB, first, n, port int) []string {
	t.Helper()
	if o.Places == nil {
		return loopback.Addresses(t, n)
	}
	var out []string
	for _, p := range o.Places[first : first+n] {
		out = append(out, fmt.Sprintf("%s:%d", p.Host, port))
	}
	return out
}

// wrap returns the command prefix for the given index of Places.
func (o Options) wrap(place int) []string {
	if o.Places == nil {
		return nil
	}
	return o.Places[place].Wrap
}

// plan generates the IDs and addresses that must be known before the first controller is formatted.
func plan(t testing.TB, o Options) (q *Quorum, initial string) {
	t.Helper()
	q = &Quorum{ClusterID: o.ClusterID, Addresses: o.addresses(t, 0, o.Size, controllerPort), release: o.ReleaseVersion, options: o}
	if q.ClusterID == "" {
		q.ClusterID = randomID(t)
	}
	var voters []string
	for i, address := range q.Addresses {
		voters = append(voters, fmt.Sprintf("%d@%s:%s", o.id(i), address, randomID(t)))
	}
	return q, strings.Join(voters, ",")
}

func randomID(t testing.TB) string {
	t.Helper()
	id, err := kafka.RandomUUID(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return id.String()
}

// StartApache formats and starts a quorum of Apache Kafka controllers.
func StartApache(ctx context.Context, t testing.TB, kit *peer.Kit, d *peer.Driver, o Options) *Quorum {
	t.Helper()
	q := FormatApache(ctx, t, kit, d, o)
	q.Start(ctx, t)
	return q
}

// FormatApache formats a quorum of Apache Kafka controllers.
func FormatApache(ctx context.Context, t testing.TB, kit *peer.Kit, d *peer.Driver, o Options) *Quorum {
	t.Helper()
	q, initial := plan(t, o)
	if o.Static {
		properties := map[string]string{"controller.quorum.voters": q.Voters()}
		maps.Copy(properties, o.Properties)
		o.Properties = properties
	}
	dir := t.TempDir()
	for i, address := range q.Addresses {
		n := &peer.Node{
			Kit: kit, ID: o.id(i), ClusterID: q.ClusterID, Dir: filepath.Join(dir, fmt.Sprintf("controller-%d", i+1)),
			Controller: address, Bootstrap: q.Addresses, InitialControllers: initial,
			ReleaseVersion: o.ReleaseVersion, Scram: o.Scram, Properties: o.Properties,
		}
		n.Format(ctx, t, d)
		q.Controllers = append(q.Controllers, n)
	}
	return q
}

// Start starts all controllers and waits until they are ready.
func (q *Quorum) Start(ctx context.Context, t testing.TB) {
	t.Helper()
	StartReady(ctx, t, q.Controllers...)
}

// Nodes returns the controllers of a kvorum quorum.
func (q *Quorum) Nodes() (nodes []*Node) {
	for _, c := range q.Controllers {
		nodes = append(nodes, c.(*Node))
	}
	return nodes
}

// StartReady starts all the nodes, and then waits until each is ready.
func StartReady[N Controller](ctx context.Context, t testing.TB, nodes ...N) {
	t.Helper()
	for _, n := range nodes {
		n.Start(t)
	}
	for _, n := range nodes {
		n.WaitReady(ctx, t)
	}
}

// Kill kills the nodes in the given order.
func Kill[N Controller](nodes ...N) {
	for _, n := range nodes {
		n.Kill()
	}
}

// electionTimeout limits the wait for an active controller.
const electionTimeout = 2 * time.Minute

// Active waits until a controller reports that it is the leader, and returns its index.
func (q *Quorum) Active(ctx context.Context, t testing.TB) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, electionTimeout)
	defer cancel()
	var all error
	for ctx.Err() == nil {
		all = nil
		for i, c := range q.Controllers {
			if !c.Running() {
				continue
			}
			leads, err := peer.IsLeader(ctx, q.Addresses[i])
			if leads {
				return i
			}
			all = errors.Join(all, err)
		}
		time.Sleep(10 * time.Millisecond) // poll interval
	}
	t.Fatalf("no controller is active after %v: %v", electionTimeout, all)
	return -1
}

// Brokers formats and starts one Apache Kafka broker per kit, with IDs starting at 11, and waits until each one sees all the others.
func (q *Quorum) Brokers(ctx context.Context, t testing.TB, d *peer.Driver, properties map[string]string, kits ...*peer.Kit) []*peer.Node {
	t.Helper()
	brokers := q.FormatBrokers(ctx, t, d, properties, kits...)
	for _, n := range brokers {
		n.Start(t)
	}
	for _, n := range brokers {
		n.WaitReady(ctx, t)
		peer.WaitReady(ctx, t, n.String(), n.Process(), func(ctx context.Context) error {
			ids, err := peer.Brokers(ctx, n.Listener)
			if err == nil && len(ids) != len(kits) {
				err = fmt.Errorf("metadata lists brokers %v, want %d brokers", ids, len(kits))
			}
			return err
		})
	}
	return brokers
}

// FormatBrokers formats one Apache Kafka broker per kit. The properties are added to each server.properties. The directories are formatted with the
// quorum's release version, because a 3.9 broker does not start on a directory that a newer tool formatted with its default version.
func (q *Quorum) FormatBrokers(ctx context.Context, t testing.TB, d *peer.Driver, properties map[string]string,
	kits ...*peer.Kit) []*peer.Node {
	t.Helper()
	dir, place := t.TempDir(), len(q.options.Places)-len(kits)
	addresses := q.options.addresses(t, place, len(kits), clientPort)
	var brokers []*peer.Node
	for i, kit := range kits {
		replication := fmt.Sprint(min(len(kits), 3))
		p := map[string]string{
			"offsets.topic.replication.factor":                 replication,
			"transaction.state.log.replication.factor":         replication,
			"transaction.state.log.min.isr":                    fmt.Sprint(max(1, min(len(kits), 3)-1)),
			"share.coordinator.state.topic.replication.factor": replication,
			"share.coordinator.state.topic.min.isr":            fmt.Sprint(max(1, min(len(kits), 3)-1)),
		}
		maps.Copy(p, properties)
		n := &peer.Node{
			Kit: kit, ID: int32(11 + i), ClusterID: q.ClusterID, Dir: filepath.Join(dir, fmt.Sprintf("broker-%d", 11+i)),
			Listener: addresses[i], Bootstrap: q.Addresses, ReleaseVersion: q.release, Properties: p, Wrap: q.options.wrap(place + i),
		}
		if n.Wrap != nil { // Java does a reverse DNS lookup for each authenticating client, and DNS may be unavailable.
			n.Options = []string{"-Djdk.net.hosts.file=/dev/null"}
		}
		n.Format(ctx, t, d)
		brokers = append(brokers, n)
	}
	return brokers
}

// Voters returns the controller.quorum.voters value for brokers that predate KIP-853.
func (q *Quorum) Voters() string {
	var voters []string
	for i, address := range q.Addresses {
		voters = append(voters, fmt.Sprintf("%d@%s", q.options.id(i), address))
	}
	return strings.Join(voters, ",")
}
