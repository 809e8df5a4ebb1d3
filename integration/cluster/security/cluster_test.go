package security

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/manual"
	"kvorum/integration/kit/process"
	"kvorum/security/login"
)

// waitTimeout limits each wait for an operation that normally takes seconds.
const waitTimeout = 2 * time.Minute

// testCluster is a secured three-node cluster, created with the first commands in docs/operate/security.md.
type testCluster struct {
	*testing.T
	*cluster.Shell
	binary    string
	hosts     []string // node addresses, as listed in the certificates
	firstPort int
	nodes     []*process.Process
	// connectFlags holds the connection flags for kvorum commands.
	connectFlags string
}

// The ports of a node, as offsets from its first port.
const (
	internalPort = iota
	clientPort
	controllerPort
	raftPort
	ports
)

func (c *testCluster) at(node, port int) string {
	return fmt.Sprintf("%s:%d", c.hosts[node], c.firstPort+port)
}

// newTestCluster allocates the addresses for a cluster.
func newTestCluster(t *testing.T) *testCluster {
	t.Helper()
	c := &testCluster{T: t, binary: cluster.Binary(t)}
	c.hosts, c.firstPort = loopback.Hosts(t, 3)
	c.Shell = cluster.NewShell(t, c.binary, c.hosts, c.firstPort)
	return c
}

// formatSecured formats a cluster by running the manual's commands with loopback addresses.
func formatSecured(ctx context.Context, t *testing.T) *testCluster {
	t.Helper()
	c := newTestCluster(t)
	c.connectFlags = "--command-config admin.properties --brokers " + c.all(clientPort)
	commands := manual.Read(t, "docs/operate/security.md").Section(t, "Creating a secured cluster")[0].Commands
	if len(commands) != 3 {
		t.Fatalf("the manual creates a secured cluster with %q, want 3 commands", commands)
	}
	commands[2].Line += fmt.Sprint(" --first-port ", c.firstPort)
	for _, command := range commands {
		c.Must(ctx, command.Line)
	}
	return c
}

// all returns the comma-separated addresses of the given port on all nodes.
func (c *testCluster) all(port int) string {
	return strings.Join([]string{c.at(0, port), c.at(1, port), c.at(2, port)}, ",")
}

// start starts the nodes and waits until the cluster is healthy.
func (c *testCluster) start(ctx context.Context) {
	c.Helper()
	c.nodes = make([]*process.Process, len(c.hosts))
	for i := range c.hosts {
		c.startNode(i)
	}
	c.healthy(ctx)
}

// startNode starts node i with its directory as the working directory.
func (c *testCluster) startNode(i int) {
	c.Helper()
	c.nodes[i] = process.Start(c.T, process.Spec{
		Name: fmt.Sprint("node ", i+1), Path: c.binary, Dir: c.nodeDir(i), Args: []string{"server", "--config", "server.properties"},
		Log: filepath.Join(c.nodeDir(i), "server.log"),
	})
}

// nodeDir returns the directory of node i.
func (c *testCluster) nodeDir(i int) string { return filepath.Join(c.Dir, fmt.Sprint("node-", i+1)) }

// healthy waits until `kvorum cluster health` passes and lists all brokers.
func (c *testCluster) healthy(ctx context.Context) {
	c.Helper()
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		out, err := c.Shell.Run(ctx, "kvorum cluster health "+c.connectFlags)
		if err == nil && strings.Contains(out, "brokers 1,2,3") {
			return
		}
		if i := slices.IndexFunc(c.nodes, func(p *process.Process) bool { return !p.Running() }); i >= 0 || ctx.Err() != nil {
			c.Fatalf("the cluster did not become healthy: %v\n%s", err, out)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// client connects to the given port of the first node with the given client properties.
func (c *testCluster) client(ctx context.Context, port int, properties map[string]string, more ...kgo.Opt) (*kgo.Client, error) {
	c.Helper()
	settings, err := login.FromProperties(properties)
	if err != nil {
		c.Fatal(err)
	}
	client, _, err := admin.Access{Brokers: []string{c.at(0, port)}, Timeout: waitTimeout, Security: settings}.Open(ctx, more...)
	if err == nil {
		c.Cleanup(client.Close)
	}
	return client, err
}
