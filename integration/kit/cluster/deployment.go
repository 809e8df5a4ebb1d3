package cluster

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/manual"
	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
	"kvorum/security/login"
)

// Topic is the topic that the README creates. It has TopicPartitions partitions and three replicas.
const (
	Topic           = "orders"
	TopicPartitions = 6
)

// dialTimeout keeps clients from waiting long for a node that a test has paused or cut off.
const dialTimeout = 2 * time.Second

// Deployment is a cluster of kvorum nodes, with its clients and the operator's shell. The Format functions return a cluster as users run it, with no
// settings added for tests. After Start, the shell has a profile for that cluster and Topic exists. Other deployments have neither.
type Deployment struct {
	*Shell
	*Clients
	// Nodes are all processes, in the order of their IDs. A combined node is in both Controllers and Brokers.
	Nodes, Controllers, Brokers []*Node
	// Quorum is the quorum of Controllers. It is nil for the reference cluster.
	Quorum *Quorum

	t          testing.TB
	afterStart []manual.Command
}

// NewDeployment returns a deployment without nodes. Its clients connect to the nodes that are in Brokers when the client is created.
func NewDeployment(t testing.TB, shell *Shell) *Deployment {
	d := &Deployment{Shell: shell, Clients: Connect(t, nil), t: t}
	d.bootstrap = func() []string { return Bootstrap(d.Brokers) }
	return d
}

// Deployment returns the deployment of a kvorum quorum and its brokers, which may be the controllers themselves.
func (q *Quorum) Deployment(t testing.TB, brokers ...*Node) *Deployment {
	t.Helper()
	controllers := q.Nodes()
	d := NewDeployment(t, NewShell(t, controllers[0].Binary, nil, documentedFirstPort))
	d.Quorum, d.Controllers, d.Brokers, d.Nodes = q, controllers, brokers, slices.Clone(controllers)
	for _, b := range brokers {
		if !slices.Contains(controllers, b) {
			d.Nodes = append(d.Nodes, b)
		}
	}
	return d
}

// StartSeparate starts a quorum and then the given number of brokers. The properties are added to the server.properties of each broker.
func StartSeparate(ctx context.Context, t testing.TB, o Options, brokers int, properties map[string]string) *Deployment {
	t.Helper()
	q := StartKvorum(ctx, t, o)
	return q.Deployment(t, q.StartKvorumBrokers(ctx, t, brokers, properties)...)
}

// StartReference formats and starts the reference cluster with the binary of this tree.
func StartReference(ctx context.Context, t testing.TB) *Deployment {
	t.Helper()
	d := FormatReference(ctx, t, Binary(t), nil)
	d.Start(ctx)
	return d
}

// FormatReference formats the reference cluster: three combined nodes with TLS and SASL. It runs
// the commands in the README's section "Three-node cluster" and changes only their addresses. Without
// places, the nodes run on loopback addresses.
func FormatReference(ctx context.Context, t testing.TB, binary string, places []Place) *Deployment {
	t.Helper()
	blocks := manual.Read(t, "README.md").Section(t, "Three-node cluster")
	if len(blocks) != 3 || len(blocks[1].Commands) != 1 {
		t.Fatalf("the README should have three blocks, to format, start and use the cluster; it has %q", blocks)
	}
	o := Options{Size: 3, Places: places}
	hosts, firstPort := o.hosts(t)
	d := NewDeployment(t, NewShell(t, binary, hosts, firstPort))
	d.afterStart = blocks[2].Commands
	for _, c := range blocks[0].Commands {
		switch {
		case strings.HasPrefix(c.Line, "go build "): // The shell has the binary already.
		case strings.Contains(c.Line, "storage format"):
			d.Must(ctx, fmt.Sprint(c.Line, " --first-port ", firstPort))
		default:
			d.Must(ctx, c.Line)
		}
	}
	for i, host := range hosts {
		d.Nodes = append(d.Nodes, &Node{
			ID: o.id(i), Binary: binary, Dir: filepath.Join(d.Dir, fmt.Sprint("node-", o.id(i))), Wrap: o.wrap(i),
			Address:   d.Localize(fmt.Sprintf("%s:%d", host, controllerPort)),
			Client:    d.Localize(fmt.Sprintf("%s:%d", host, clientPort)),
			Arguments: strings.Fields(blocks[1].Commands[0].Line)[1:],
		})
	}
	d.Controllers, d.Brokers = d.Nodes, d.Nodes
	settings, err := login.FromProperties(d.Properties("admin.properties"))
	if err != nil {
		t.Fatal(err)
	}
	d.Security = []kgo.Opt{kgo.SASL(settings.SASL()), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		host, _, _ := strings.Cut(address, ":")
		return (&tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: settings.TLS(host)}).DialContext(ctx, network, address)
	})}
	return d
}

// hosts returns the host of each controller, and the first of the ports that they all use.
func (o Options) hosts(t testing.TB) (hosts []string, firstPort int) {
	t.Helper()
	if o.Places == nil {
		return loopback.Hosts(t, o.Size)
	}
	for _, p := range o.Places[:o.Size] {
		hosts = append(hosts, p.Host)
	}
	return hosts, documentedFirstPort
}

// FormatSixProcesses formats three controllers (IDs 1 to 3) and three brokers (IDs 4 to 6),
// without TLS or SASL. Only their roles and addresses are configured, so the replication defaults apply.
func FormatSixProcesses(ctx context.Context, t testing.TB, binary string) *Deployment {
	t.Helper()
	return FormatSixProcessesAt(ctx, t, binary, nil)
}

// FormatSixProcessesAt is like FormatSixProcesses, but runs the nodes at six places, in the order of their IDs.
func FormatSixProcessesAt(ctx context.Context, t testing.TB, binary string, places []Place) *Deployment {
	t.Helper()
	o := Options{Size: 3, Binary: binary, ReleaseVersion: latestRelease, Places: places, DefaultReplication: true}
	q := FormatKvorum(ctx, t, o)
	d := q.Deployment(t)
	for i, address := range o.addresses(t, o.Size, 3, clientPort) {
		id := int32(len(d.Controllers) + i + 1)
		b := &Node{ID: id, Binary: binary, Dir: filepath.Join(d.Dir, fmt.Sprint("broker-", id)), Client: address, Properties: q.brokerProperties(id, address)}
		b.Wrap = o.wrap(o.Size + i)
		b.Format(ctx, t, q.ClusterID)
		d.Brokers = append(d.Brokers, b)
	}
	d.Nodes = slices.Concat(d.Controllers, d.Brokers)
	d.afterStart = []manual.Command{
		{Line: fmt.Sprintf("kvorum profile create prod -b %s --controllers %s", strings.Join(d.Bootstrap(), ","), strings.Join(q.Addresses, ","))},
		{Line: fmt.Sprintf("kvorum topic create %s --partitions %d --replicas 3", Topic, TopicPartitions)},
	}
	return d
}

// Start starts a newly formatted cluster, creates the profile and Topic, and waits until the
// cluster is healthy.
func (d *Deployment) Start(ctx context.Context) {
	d.t.Helper()
	for _, n := range d.Nodes {
		n.Start(d.t)
	}
	waitForAll(d.Context(ctx), d.t, d.Brokers)
	d.Connect(ctx)
}

// Connect runs the commands that follow the first start, and waits until the cluster is healthy. Start calls it.
func (d *Deployment) Connect(ctx context.Context) {
	d.t.Helper()
	for _, c := range d.afterStart {
		if !strings.HasSuffix(c.Line, healthCommand) { // AwaitHealthy repeats this command while the new replicas start.
			d.Must(ctx, c.Line)
		}
	}
	d.AwaitHealthy(ctx)
}

const healthCommand = "kvorum cluster health"

// AwaitHealthy waits until `kvorum cluster health` exits with status 0 and names every broker. A shell without a profile needs connection flags.
func (d *Deployment) AwaitHealthy(ctx context.Context, flags ...string) {
	d.t.Helper()
	var ids []string
	for _, b := range d.Brokers {
		ids = append(ids, fmt.Sprint(b.ID))
	}
	err := Until(ctx, commandTimeout, func(context.Context) error {
		for _, n := range d.Nodes {
			if n.Process() != nil && !n.Running() { // A node without a process runs under a service manager.
				d.t.Fatalf("%s has exited: %v", n, n.Process().Err())
			}
		}
		out, err := d.Run(ctx, healthCommand+" "+strings.Join(flags, " "))
		if err == nil && !strings.Contains(out, "brokers "+strings.Join(ids, ",")) {
			err = fmt.Errorf("a broker is missing:\n%s", out)
		}
		return err
	})
	if err != nil {
		d.t.Fatalf("the cluster did not become healthy: %v", err)
	}
}

// ActiveController waits until a controller is active, and returns it. It asks the brokers, because a secured cluster's controllers accept only nodes.
func (d *Deployment) ActiveController(ctx context.Context) (active *Node) {
	d.t.Helper()
	client := d.NewClient()
	defer client.Close()
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: kafka.MetadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	Eventually(ctx, d.t, "an active controller", func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				if i := slices.IndexFunc(d.Controllers, func(n *Node) bool { return n.ID == p.LeaderID }); i >= 0 && p.ErrorCode == 0 {
					active = d.Controllers[i]
					return nil
				}
			}
		}
		return fmt.Errorf("DescribeQuorum names no leader: %+v", resp)
	})
	return active
}

// Context returns a context in which Node.WaitReady and peer.Request authenticate as the admin user.
func (d *Deployment) Context(ctx context.Context) context.Context {
	return peer.WithClientOptions(ctx, d.Security...)
}
