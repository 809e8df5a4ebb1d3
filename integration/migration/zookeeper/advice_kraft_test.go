//go:build processes

package zookeeper

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/migrate"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
	"kvorum/migration"
)

// advisedKRaft is an Apache Kafka cluster in KRaft mode. Its broker is a combined node until the first case moves the controller role.
type advisedKRaft struct {
	*advisedCluster
	tools              *peer.Driver
	broker, controller *peer.Node
	security           *kraftSecurity // nil if the cluster is unsecured
}

func TestAdviceForKRaft(t *testing.T) {
	testtier.Soak(t)
	ctx, kit, addresses := t.Context(), peer.Require(t, peer.V43).WithClass(t, "Plugins", plugins("")), loopback.Addresses(t, 3)
	node := func(id int32) *peer.Node {
		return &peer.Node{Kit: kit, ID: id, ClusterID: recordedCluster, Dir: t.TempDir(), Controller: addresses[id], Bootstrap: addresses[1:],
			Properties: map[string]string{"offsets.topic.replication.factor": "1"}}
	}
	c := &advisedKRaft{tools: kit.StartDriver(t), broker: node(1), controller: node(2)}
	c.broker.Listener = addresses[0]
	c.broker.Format(ctx, t, c.tools)
	cluster.StartReady(ctx, t, c.broker)
	c.advisedCluster = &advisedCluster{t: t, Cluster: &Cluster{Brokers: []*peer.Node{c.broker}}}
	c.adm = kadm.NewClient(c.Client(t))
	_, err := c.adm.CreateTopic(ctx, 1, 1, nil, "orders")
	noError(t, err)
	c.produce()
	flags := migrate.KRaft{Controllers: strings.Join(addresses[1:], ","), Timeout: 3 * time.Second}
	followAdvice(t, c, kraftAdvice, func(ctx context.Context) ([]migration.Finding, error) {
		p, err := flags.Plan(ctx)
		if err != nil {
			return nil, err
		}
		return p.Findings, nil
	}, c.checkRecords)
}

// tool runs a tool of Apache Kafka until it succeeds.
func (c *advisedKRaft) tool(tool peer.Tool, args ...string) {
	cluster.Eventually(c.t.Context(), c.t, string(tool), func(ctx context.Context) error {
		out, err := c.tools.Tool(ctx, tool, args...)
		if err == nil && out.Exit != 0 {
			err = fmt.Errorf("%v", out)
		}
		return err
	})
}

func (c *advisedKRaft) moveControllerRole() {
	c.controller.Configure(c.t)
	c.tool(peer.Storage, "format", "-t", recordedCluster, "-c", c.controller.PropertiesFile(), "--no-initial-controllers")
	c.controller.Start(c.t)
	c.tool(peer.MetadataQuorum, "--bootstrap-server", c.broker.Listener, "--command-config", c.controller.PropertiesFile(), "add-controller")
	meta, err := os.ReadFile(filepath.Join(c.broker.DataDir(), "meta.properties"))
	noError(c.t, err)
	c.tool(peer.MetadataQuorum, "--bootstrap-server", c.broker.Listener, "remove-controller", "--controller-id", "1",
		"--controller-directory-id="+string(regexp.MustCompile(`directory\.id=(\S+)`).FindSubmatch(meta)[1]))
	c.broker.Controller = ""
	restartWith(c.t, nil, c.broker)
}

var kraftAdvice = []adviceCase[*advisedKRaft]{
	{name: "combined node", advice: []string{"first move the controller role"}, cause: func(c *advisedKRaft) func() { return c.moveControllerRole }},
	{name: "stopped broker with a password", cause: func(c *advisedKRaft) func() {
		b := &peer.Node{Kit: c.broker.Kit, ID: 3, ClusterID: recordedCluster, Dir: c.t.TempDir(), Listener: loopback.Address(c.t), Bootstrap: c.broker.Bootstrap,
			Properties: map[string]string{"offsets.topic.replication.factor": "1"}}
		b.Format(c.t.Context(), c.t, c.tools)
		cluster.StartReady(c.t.Context(), c.t, b)
		c.tool(peer.Topics, "--bootstrap-server", b.Listener, "--create", "--topic", "replicated", "--replica-assignment", "1:3")
		alterBroker(c.t, c.adm, dynamicPassword, scramModule, 3)
		b.Stop(c.t)
		return func() {
			b.Properties[dynamicPassword] = scramModule
			b.Configure(c.t)
			cluster.StartReady(c.t.Context(), c.t, b)
			alterBroker(c.t, c.adm, dynamicPassword, "", 3)
		}
	}, advice: []string{"start the broker, or remove it", "wait until all replicas are in sync", "restrict access to the old and new"}},
	{name: "unauthorized principal", advice: []string{"start the controller, and authenticate"}, cause: func(c *advisedKRaft) func() {
		restartWith(c.t, standardAuthorizer(), c.controller)
		c.tool(peer.ACLs, "--bootstrap-controller", c.controller.Controller, "--add", "--allow-principal", "User:ANONYMOUS", "--cluster",
			"--operation", "ClusterAction", "--operation", "Alter")
		restartWith(c.t, map[string]string{"super.users": ""}, c.controller)
		return func() { restartWith(c.t, standardAuthorizer(), c.controller) }
	}},
	{name: "controller with plugins and without an authorizer", cause: func(c *advisedKRaft) func() {
		restartWith(c.t, map[string]string{"authorizer.class.name": "", topicPolicy: "Plugins$Policy", "example.key": "1"}, c.controller)
		return func() {
			changes := standardAuthorizer()
			changes[topicPolicy], changes["example.key"] = "", ""
			restartWith(c.t, changes, c.controller)
		}
	}, advice: []string{"set authorizer.class.name=", "the config is omitted below; check the effect", "the config is omitted below; check whether"}},
}
