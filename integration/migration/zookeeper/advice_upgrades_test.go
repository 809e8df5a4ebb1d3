//go:build processes

package zookeeper

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
	"kvorum/migration"
	"kvorum/migration/kraft"
	"kvorum/migration/progress"
	"kvorum/migration/znode"
)

func TestAdviceForOldRelease(t *testing.T) {
	testtier.Soak(t)
	startAdvised(t, map[string]string{protocolVersion: "3.8"}).follow(releaseAdvice)
}

var releaseAdvice = []adviceCase[*advisedCluster]{
	{name: "Kafka 3.8", advice: []string{"upgrade to 3.9.2 first"}, cause: func(c *advisedCluster) func() {
		b := c.Brokers[1]
		b.Kit = peer.RequireServer(c.t, peer.V38)
		restartWith(c.t, nil, b)
		return func() { b.Kit = peer.Require(c.t, peer.V39); restartWith(c.t, nil, b) }
	}},
}

// TestAdviceForLargeZNodes also checks that a rollback names a change that ZooKeeper has rejected, and loses it only with the operator's consent.
func TestAdviceForLargeZNodes(t *testing.T) {
	testtier.Soak(t)
	c := startAdvised(t, nil)
	c.follow(sizeAdvice)
	m := commands{t.Context(), t, c.quorum}
	m.must("rollback", "--dry-run")
	c.addRejectedACL("User:lost")
	m.mustFail(largeZNode, "rollback", "--execute")
	m.status("dual write to continue", mirrored)
	if out := m.must("rollback", "--execute", "--allow", "only-in-log"); !strings.Contains(out, largeZNode) {
		t.Errorf("the rollback does not name what it has lost: %s", out)
	}
	checkRolledBack(t.Context(), t, c.z.open(t.Context(), t))
	c.checkRecords()
}

const (
	largeZNode  = znode.LiteralACLsPath + "/Topic/large"
	largeBuffer = "-Djute.maxbuffer=4194304"
)

// A restart with the default limit has the same effect on the controller as a connection to another server of an ensemble.
var sizeAdvice = []adviceCase[*advisedCluster]{
	{name: "server with a lower limit", advice: []string{"use the same jute.maxbuffer"}, allow: []string{"znode-size"}, cause: func(c *advisedCluster) func() {
		ctx := c.t.Context()
		c.restartZooKeeper(largeBuffer)
		var acls znode.ACLs
		for i := range 1100 {
			acls.Entries = append(acls.Entries, znode.ACLEntry{Principal: fmt.Sprintf("User:%01000d", i), Host: "*", Operation: 3, Permission: 3})
		}
		c.z.create(c.t, largeZNode, string(acls.Encode()))
		q := c.useControllers(c.Controllers(ctx, c.t, 1, nil))
		for i := range c.Brokers {
			c.Migrate(ctx, c.t, q, i)
		}
		m := commands{ctx, c.t, q}
		m.status("dual write", mirrored)
		c.addRejectedACL("User:delayed")
		return func() {
			c.restartZooKeeper(largeBuffer)
			q.Controllers[0].Stop(c.t)
			q.Start(ctx, c.t)
			if p := m.status("dual write", mirrored); len(p.OnlyInLog) > 0 || !strings.Contains(c.get(largeZNode), "User:delayed") {
				c.t.Errorf("ZooKeeper still lacks the ACL: %+v", p)
			}
		}
	}},
}

func (c *advisedCluster) restartZooKeeper(options ...string) {
	c.ZooKeeper.Stop(c.t)
	c.ZooKeeper.Options = options
	c.ZooKeeper.Start(c.t.Context(), c.t)
	waitUntil(c.t, "a connection to ZooKeeper", func() bool { _, _, err := c.z.raw.Exists("/kafka"); return err == nil })
}

// addRejectedACL changes the large znode while ZooKeeper has its default limit.
func (c *advisedCluster) addRejectedACL(principal string) {
	c.restartZooKeeper()
	acl := kadm.NewACLs().Topics("large").ResourcePatternType(kadm.ACLPatternLiteral).Deny(principal).DenyHosts("*").Operations(kadm.OpRead)
	cluster.Eventually(c.t.Context(), c.t, "the ACL", func(ctx context.Context) error {
		results, err := c.adm.CreateACLs(ctx, acl)
		if err != nil {
			return err
		}
		return results[0].Err
	})
	commands{c.t.Context(), c.t, c.quorum}.status("the rejected znode", func(p *progress.Progress) bool { return len(p.OnlyInLog) == 1 })
}

// TestAdviceForOldKRaft migrates a static quorum with a Kafka 3.8 broker that is authorized only by allow.everyone.if.no.acl.found.
func TestAdviceForOldKRaft(t *testing.T) {
	testtier.Soak(t)
	kit, e := peer.Require(t, peer.V39), mutualTLSKRaft(t)
	ctx := peer.WithClientOptions(t.Context(), e.toBrokers...)
	c := &advisedKRaft{advisedCluster: &advisedCluster{t: t}, tools: kit.StartDriver(t), security: e}
	e.controllers["allow.everyone.if.no.acl.found"] = "true"
	before := maps.Clone(e.controllers)
	before["super.users"] = "User:client"
	c.quorum = cluster.StartApache(ctx, t, kit, c.tools, cluster.Options{Size: 1, Static: true, ReleaseVersion: "3.8", Properties: before})
	e.brokers["controller.quorum.voters"] = c.quorum.Voters()
	c.Cluster = &Cluster{Brokers: c.quorum.Brokers(ctx, t, c.tools, e.brokers, peer.RequireServer(t, peer.V38)), ClientOpts: e.toBrokers}
	c.broker, c.controller = c.Brokers[0], c.quorum.Controllers[0].(*peer.Node)
	c.adm = kadm.NewClient(c.Client(t, kgo.MetadataMinAge(50*time.Millisecond)))
	cluster.CreateTopic(ctx, t, c.adm, 1, 1, nil, "orders")
	c.produce()
	followAdvice(t, c, oldKRaftAdvice, func(context.Context) ([]migration.Finding, error) { return c.securedPlan().Findings, nil }, c.checkRecords)
}

func (c *advisedKRaft) securedPlan(flags ...string) (p kraft.Plan) {
	kvorum(c.t.Context(), c.t, 0, &p, slices.Concat([]string{"migrate", "kraft", "plan", "-o", "json", "--bootstrap-controller", c.controller.Controller,
		"--command-config", c.security.files[0]}, flags)...)
	return p
}

func (c *advisedKRaft) startSecured(n cluster.Controller) {
	cluster.StartReady(peer.WithClientOptions(c.t.Context(), c.security.toBrokers...), c.t, n)
}

var oldKRaftAdvice = []adviceCase[*advisedKRaft]{
	{name: "Kafka 3.8", advice: []string{"upgrade the broker first"}, allow: []string{"node-principals"}, cause: func(c *advisedKRaft) func() {
		return func() { c.broker.Stop(c.t); c.broker.Kit = c.controller.Kit; c.startSecured(c.broker) }
	}},
	{name: "static quorum that authorizes everyone", cause: func(c *advisedKRaft) func() {
		return func() {
			lines := c.securedPlan("--check", "--allow", "node-principals").Steps[0].Nodes[0].Add
			n := c.quorum.Successors(c.t, c.security.fill(c.t, lines))[0] // These super users include the broker.
			c.controller.Stop(c.t)
			c.run("storage", "format", "-c", n.PropertiesFile(), "--import", c.controller.DataDir())
			c.startSecured(n)
			cluster.CreateTopic(c.t.Context(), c.t, c.adm, 1, 1, nil, "imported")
		}
	}, advice: []string{"add the brokers' principals to super.users", "keep controller.quorum.voters"}, allow: []string{"node-principals"}},
}
