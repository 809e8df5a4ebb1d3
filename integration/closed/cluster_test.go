package closed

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

// patience bounds each wait for what takes seconds.
const patience = 2 * time.Minute

// three is a closed cluster of three nodes, made by the first commands of docs/operate/security.md.
type three struct {
	*testing.T
	*cluster.Shell
	binary    string
	hosts     []string // the nodes', as in their certificates
	firstPort int
	nodes     []*process.Process
	// reach are the flags by which commands get in.
	reach string
}

// The ports of a node, from its first one on.
const (
	insidePort = iota
	clientsPort
	controllerPort
	raftPort
	ports
)

func (c *three) at(node, port int) string {
	return fmt.Sprintf("%s:%d", c.hosts[node], c.firstPort+port)
}

// newThree chooses the addresses of a cluster.
func newThree(t *testing.T) *three {
	t.Helper()
	c := &three{T: t, binary: cluster.Binary(t)}
	c.hosts, c.firstPort = loopback.Hosts(t, 3)
	c.Shell = cluster.NewShell(t, c.binary, c.hosts, c.firstPort)
	return c
}

// formatThree types the manual's commands, with addresses of this machine.
func formatThree(ctx context.Context, t *testing.T) *three {
	t.Helper()
	c := newThree(t)
	c.reach = "--command-config admin.properties --brokers " + c.all(clientsPort)
	commands := manual.Read(t, "docs/operate/security.md").Section(t, "A new cluster")[0].Commands
	if len(commands) != 3 {
		t.Fatalf("the manual closes a cluster by %q", commands)
	}
	commands[2].Line += fmt.Sprint(" --first-port ", c.firstPort)
	for _, command := range commands {
		c.Must(ctx, command.Line)
	}
	return c
}

// all are the addresses of a port of every node.
func (c *three) all(port int) string {
	return strings.Join([]string{c.at(0, port), c.at(1, port), c.at(2, port)}, ",")
}

// start starts the nodes and waits until all is well.
func (c *three) start(ctx context.Context) {
	c.Helper()
	c.nodes = make([]*process.Process, len(c.hosts))
	for i := range c.hosts {
		c.startNode(i)
	}
	c.healthy(ctx)
}

// startNode starts a node in its directory, as on its machine.
func (c *three) startNode(i int) {
	c.Helper()
	c.nodes[i] = process.Start(c.T, process.Spec{
		Name: fmt.Sprint("node ", i+1), Path: c.binary, Dir: c.place(i), Args: []string{"server", "--config", "server.properties"},
		Log: filepath.Join(c.place(i), "server.log"),
	})
}

// place is the directory of a node.
func (c *three) place(i int) string { return filepath.Join(c.Dir, fmt.Sprint("node-", i+1)) }

// healthy waits until the command that the manual names finds nothing wrong.
func (c *three) healthy(ctx context.Context) {
	c.Helper()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		said, err := c.Shell.Run(ctx, "kvorum cluster health "+c.reach)
		if err == nil && strings.Contains(said, "brokers 1,2,3") {
			return
		}
		if i := slices.IndexFunc(c.nodes, func(p *process.Process) bool { return !p.Running() }); i >= 0 || ctx.Err() != nil {
			c.Fatalf("the cluster does not become healthy: %v\n%s", err, said)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// client connects by properties to a port of the first node.
func (c *three) client(ctx context.Context, port int, properties map[string]string, more ...kgo.Opt) (*kgo.Client, error) {
	c.Helper()
	settings, err := login.FromProperties(properties)
	if err != nil {
		c.Fatal(err)
	}
	client, _, err := admin.Access{Brokers: []string{c.at(0, port)}, Timeout: patience, Security: settings}.Open(ctx, more...)
	if err == nil {
		c.Cleanup(client.Close)
	}
	return client, err
}
