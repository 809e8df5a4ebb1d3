//go:build processes

package security

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/manual"
	"kvorum/security/login"
)

// waitTimeout limits each wait for an operation that normally takes seconds.
const waitTimeout = 2 * time.Minute

// testCluster is a secured three-node cluster, created with the first commands in docs/operate/security.md.
type testCluster struct {
	*testing.T
	*cluster.Deployment
	binary    string
	hosts     []string // node addresses, as listed in the certificates
	firstPort int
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
	c.Deployment = cluster.NewDeployment(t, cluster.NewShell(t, c.binary, c.hosts, c.firstPort))
	for i := range c.hosts {
		c.Nodes = append(c.Nodes, &cluster.Node{
			ID: int32(i + 1), Binary: c.binary, Dir: filepath.Join(c.Dir, fmt.Sprint("node-", i+1)), Arguments: []string{"server", "--config", "server.properties"},
		})
	}
	c.Controllers, c.Brokers = c.Nodes, c.Nodes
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
	for _, n := range c.Nodes {
		n.Start(c.T)
	}
	c.AwaitHealthy(ctx, c.connectFlags)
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
