package peer

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/process"
)

// Node is an Apache Kafka server. Set its fields before calling Format and Start, and do not change them while it runs.
type Node struct {
	Kit       *Kit
	ID        int32
	ClusterID string
	Dir       string // parent directory of the properties file, server log and data

	// Listener is the address for client and inter-broker traffic. If it is set, the node is a broker.
	Listener string
	// Controller is the address of the controller listener. If it is set, the node is a controller.
	Controller string
	// Bootstrap holds the controller addresses (controller.quorum.bootstrap.servers).
	Bootstrap []string
	// InitialControllers is the value of --initial-controllers, a comma-separated list of id@host:port:directory. If it is empty, a controller is
	// formatted with --standalone.
	InitialControllers string
	// ReleaseVersion is the value of --release-version, or "" for the release's default.
	ReleaseVersion string
	// Scram is the value of --add-scram for a controller, or "" for no user.
	Scram string
	// ZooKeeper is the value of zookeeper.connect. If it is set, the node is a broker in ZooKeeper mode (Kafka 3), which needs no formatting and does
	// not use the controller fields above.
	ZooKeeper string
	// Properties are added to server.properties and override the defaults. If they include controller.quorum.voters, the quorum is static (kraft.version
	// 0), and Bootstrap and InitialControllers are ignored.
	Properties map[string]string
	// JVM replaces the small heap, compiler and garbage collector options that tests use by default. Benchmarks set it to run a server with the options
	// of Apache Kafka's start script.
	JVM []string
	// Options holds additional JVM options.
	Options []string
	// Wrap is an optional command prefix that runs the server.
	Wrap []string

	process.Service
}

// readyTimeout limits the wait for a node to become ready. A JVM that shares two cores with five others needs about 30 seconds.
const readyTimeout = 4 * time.Minute

// stopTimeout is how long a broker may take for its controlled shutdown.
const stopTimeout = 2 * time.Minute

// String returns the node's name for failure messages.
func (n *Node) String() string {
	kind := "broker"
	if n.Controller != "" {
		kind = "controller"
	}
	return fmt.Sprintf("apache-%s-%s-%d", n.Kit.Version, kind, n.ID)
}

// properties returns the contents of server.properties. The defaults suit tests: few partitions for the internal topics and no initial rebalance
// delay.
func (n *Node) properties() string {
	p := map[string]string{
		"node.id":                             fmt.Sprint(n.ID),
		"controller.quorum.bootstrap.servers": strings.Join(n.Bootstrap, ","),
		"controller.listener.names":           "CONTROLLER",
		"log.dirs":                            n.DataDir(),
	}
	var roles, listeners []string
	if n.Listener != "" {
		roles = append(roles, "broker")
		listeners = append(listeners, "PLAINTEXT://"+n.Listener)
		p["inter.broker.listener.name"] = "PLAINTEXT"
		p["offsets.topic.num.partitions"] = "4"
		p["transaction.state.log.num.partitions"] = "4"
		p["offsets.topic.replication.factor"] = "3"
		p["transaction.state.log.replication.factor"] = "3"
		p["transaction.state.log.min.isr"] = "2"
		p["group.initial.rebalance.delay.ms"] = "0"
	}
	if n.Controller != "" {
		roles = append(roles, "controller")
		listeners = append(listeners, "CONTROLLER://"+n.Controller)
	}
	p["process.roles"] = strings.Join(roles, ",")
	p["listeners"] = strings.Join(listeners, ",")
	p["advertised.listeners"] = p["listeners"]
	p["listener.security.protocol.map"] = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"
	maps.Copy(p, n.Properties)
	if n.ZooKeeper != "" {
		n.zooKeeperMode(p)
	}
	if n.static() {
		delete(p, "controller.quorum.bootstrap.servers")
	}
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(p)) {
		fmt.Fprintf(&text, "%s=%s\n", key, p[key])
	}
	return text.String()
}

// zooKeeperMode converts the properties of a KRaft broker for ZooKeeper mode. It keeps the KRaft configs that the test set explicitly.
func (n *Node) zooKeeperMode(p map[string]string) {
	for _, key := range []string{"node.id", "process.roles", "controller.quorum.bootstrap.servers", "controller.listener.names",
		"listener.security.protocol.map"} {
		if _, set := n.Properties[key]; !set {
			delete(p, key)
		}
	}
	p["broker.id"] = fmt.Sprint(n.ID)
	p["zookeeper.connect"] = n.ZooKeeper
}

func (n *Node) static() bool { return n.Properties["controller.quorum.voters"] != "" }

// DataDir returns the node's log directory, unless Properties sets log.dirs.
func (n *Node) DataDir() string { return filepath.Join(n.Dir, "data") }

// PropertiesFile returns the path of the node's server.properties.
func (n *Node) PropertiesFile() string { return filepath.Join(n.Dir, "server.properties") }

// LogFile returns the path of the file that receives the node's output.
func (n *Node) LogFile() string { return filepath.Join(n.Dir, "server.log") }

// Format writes server.properties and formats the data directory with Apache Kafka's storage tool. The tool runs in d, which may belong to another
// release.
func (n *Node) Format(ctx context.Context, t testing.TB, d *Driver) {
	t.Helper()
	n.Configure(t)
	args := []string{"format", "-t", n.ClusterID, "-c", n.PropertiesFile()}
	switch {
	case n.static():
	case n.Controller == "":
		args = append(args, "--no-initial-controllers") // a broker discovers its controllers through the bootstrap servers
	case n.InitialControllers == "":
		args = append(args, "--standalone")
	default:
		args = append(args, "--initial-controllers", n.InitialControllers)
	}
	if n.ReleaseVersion != "" {
		args = append(args, "--release-version", n.ReleaseVersion)
	}
	if n.Scram != "" {
		args = append(args, "--add-scram", n.Scram)
	}
	out, err := d.Tool(ctx, Storage, args...)
	if err != nil || out.Exit != 0 {
		t.Fatalf("format %s: %v\n%v", n, err, out)
	}
}

// Configure writes server.properties. It is the first step of Format, and the only step that a broker in ZooKeeper mode needs. Changes take effect at
// the node's next start.
func (n *Node) Configure(t testing.TB) {
	t.Helper()
	if err := os.MkdirAll(n.Dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(n.PropertiesFile(), []byte(n.properties()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// Start starts the server. Use WaitReady to wait until it serves requests.
func (n *Node) Start(t testing.TB) {
	t.Helper()
	jvm := n.JVM
	if jvm == nil {
		jvm = n.Kit.nodeJVM()
	}
	command := slices.Concat(n.Wrap, []string{"java"}, n.Kit.javaArgsWith(slices.Concat(jvm, n.Options), "kafka.Kafka", n.PropertiesFile()))
	n.Launch(t, process.Spec{Name: n.String(), Path: command[0], Log: n.LogFile(), Args: command[1:]})
}

// WaitReady waits until a broker lists itself in its Metadata response, or until a controller responds to DescribeQuorum.
func (n *Node) WaitReady(ctx context.Context, t testing.TB) {
	t.Helper()
	WaitReady(ctx, t, n.String(), n.Process(), Serves(n.ID, n.Listener, n.Controller))
}

// Serves returns the readiness check of a node of either implementation. listener is empty for a node that is only a controller.
func Serves(id int32, listener, controller string) func(context.Context) error {
	return func(ctx context.Context) error {
		if listener == "" {
			_, err := IsLeader(ctx, controller)
			return err
		}
		ids, err := Brokers(ctx, listener)
		if err == nil && !slices.Contains(ids, id) {
			err = fmt.Errorf("broker %d is missing from its own metadata, which lists brokers %v", id, ids)
		}
		return err
	}
}

// WaitReady polls ready until it returns nil. The test fails if the process exits or readyTimeout expires first.
func WaitReady(ctx context.Context, t testing.TB, name string, p *process.Process, ready func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for {
		err := ready(ctx)
		if err == nil {
			return
		}
		select {
		case <-p.Done():
			t.Fatalf("%s exited before it was ready: %v\n%s", name, p.Err(), p.Tail())
		case <-ctx.Done():
			t.Fatalf("%s is not ready after %v: %v\n%s", name, readyTimeout, err, p.Tail())
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Stop stops the server with SIGTERM, which makes a broker request a controlled shutdown. The JVM's exit status for SIGTERM, 143, is not an error.
func (n *Node) Stop(t testing.TB) {
	t.Helper()
	if err := n.Process().Stop(stopTimeout); err != nil && !strings.Contains(err.Error(), "143") && !closedLogWhileLoading(n.Process().Tail()) {
		t.Errorf("stop %s: %v", n, err)
	}
}

// closedLogWhileLoading recognizes a race in Apache Kafka's shutdown on a busy machine: the node closes its metadata log
// while its loader is still reading, and exits with status 1.
func closedLogWhileLoading(log string) bool {
	return strings.Contains(log, "Unhandled fault in MetadataLoader#handleCommit") && strings.Contains(log, "java.nio.channels.ClosedChannelException")
}
