//go:build processes

package upgrade

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
)

const (
	controllerRole = "controller"
	brokerRole     = "broker"
	combinedRole   = "broker,controller"
	// maxNodes is the highest node ID of a stored cluster.
	maxNodes = 6
)

// storedProperties keep the directories small. They also turn off everything that expires with age or depends on free disk space.
const storedProperties = `
log.dirs=data
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT
inter.broker.listener.name=PLAINTEXT
min.insync.replicas=1
log.index.size.max.bytes=4096
offsets.topic.num.partitions=1
transaction.state.log.num.partitions=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.num.partitions=1
share.coordinator.state.topic.min.isr=1
group.initial.rebalance.delay.ms=0
log.initial.task.delay.ms=500
log.retention.check.interval.ms=500
log.cleaner.backoff.ms=500
log.retention.ms=-1
log.roll.ms=3000000000000
offsets.retention.minutes=50000000
producer.id.expiration.check.interval.ms=2000000000
transaction.remove.expired.transaction.cleanup.interval.ms=2000000000
`

// storedCluster is a cluster whose directories are recorded or opened. Each run has other addresses, as after a move to other machines.
type storedCluster struct {
	*cluster.Deployment
	t       *testing.T
	ctx     context.Context
	binary  string
	release string // the release that writes or wrote the directories
	prefix  string // the cluster's prefix in the bucket
	wrap    []string
	hosts   []string
	port    int
}

func newStoredCluster(t *testing.T, binary, release string) *storedCluster {
	ctx, cancel := context.WithTimeout(t.Context(), 3*waitTimeout)
	t.Cleanup(cancel)
	s := &storedCluster{t: t, ctx: ctx, binary: binary, release: release, prefix: "recorded"}
	s.hosts, s.port = loopback.Hosts(t, maxNodes)
	s.Deployment = cluster.NewDeployment(t, cluster.NewShell(t, binary, nil, s.port))
	s.Options = reconnecting
	return s
}

// since reports whether the cluster's release is the given one or a later one.
func (s *storedCluster) since(release string) bool {
	return slices.Index(storedReleases, s.release) >= slices.Index(storedReleases, release)
}

func (s *storedCluster) address(id int32, port int) string {
	return fmt.Sprintf("%s:%d", s.hosts[id-1], s.port+port)
}

func (s *storedCluster) bucketURL(prefix string) string {
	return "file://" + filepath.Join(s.Dir, "bucket") + "?prefix=" + prefix
}

// add adds a node with the next ID for each role, and writes the server.properties of all nodes.
func (s *storedCluster) add(roles ...string) {
	for _, role := range roles {
		id := int32(len(s.Nodes) + 1)
		n := &cluster.Node{
			ID: id, Binary: s.binary, Dir: filepath.Join(s.Dir, fmt.Sprint("node-", id)), Wrap: s.wrap,
			Arguments: []string{"server", "--config", "server.properties"}, Properties: map[string]string{"node.id": fmt.Sprint(id), "process.roles": role},
		}
		var listeners []string
		if role != controllerRole {
			n.Client = s.address(id, 0)
			listeners, s.Brokers = append(listeners, "PLAINTEXT://"+n.Client), append(s.Brokers, n)
		}
		if role != controllerRole && s.since(secondRelease) {
			listeners = append(listeners, "SASL_PLAINTEXT://"+s.address(id, loginPort))
		}
		if role != brokerRole {
			n.Address, n.Properties["kvorum.raft.listener"] = s.address(id, 1), s.address(id, 2)
			listeners, s.Controllers = append(listeners, "CONTROLLER://"+n.Address), append(s.Controllers, n)
		}
		n.Properties["listeners"], n.Properties["advertised.listeners"] = strings.Join(listeners, ","), strings.Join(listeners, ",")
		s.Nodes = append(s.Nodes, n)
	}
	for _, n := range s.Nodes {
		s.configure(n)
	}
}

// eachController returns a comma-separated list with an item for each controller.
func (s *storedCluster) eachController(item func(*cluster.Node) string) string {
	var items []string
	for _, n := range s.Controllers {
		items = append(items, item(n))
	}
	return strings.Join(items, ",")
}

func (s *storedCluster) controllerAddresses() string {
	return s.eachController(func(n *cluster.Node) string { return n.Address })
}

func (s *storedCluster) configure(n *cluster.Node) {
	p := n.Properties
	p["controller.quorum.bootstrap.servers"] = s.controllerAddresses()
	if n.Address != "" {
		p["kvorum.raft.voters"] = s.eachController(func(c *cluster.Node) string { return fmt.Sprintf("%d@%s", c.ID, c.Properties["kvorum.raft.listener"]) })
	}
	for _, topic := range []string{"default", "offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		p[topic+".replication.factor"] = fmt.Sprint(min(2, len(s.Brokers)))
	}
	if s.since(secondRelease) {
		p["kvorum.topic.restore.window.ms"], p["kvorum.topic.restore.min.free.percent"] = "3000000000000", "0"
		p["kvorum.disk.reserve.bytes"], p["kvorum.disk.min.free.bytes"] = "0", "0"
		maps.Copy(p, securityProperties)
	}
	if s.since(v090) {
		const catalog = "rlmm.config.remote.log.metadata.topic."
		p["kvorum.remote.storage.url"], p["remote.log.manager.task.interval.ms"], p["kvorum.remote.backup.interval.ms"] = s.bucketURL(s.prefix), "500", "1000"
		p[catalog+"num.partitions"], p[catalog+"replication.factor"], p[catalog+"min.isr"] = "1", p["default.replication.factor"], "1"
		s.NoError(os.MkdirAll(filepath.Join(s.Dir, "bucket"), 0o755))
	}
	s.NoError(os.MkdirAll(n.Dir, 0o755))
	s.NoError(os.WriteFile(n.PropertiesFile(), []byte(storedProperties), 0o644))
	n.AddProperties(s.t, p)
}

// run runs a command line in a node's directory.
func (s *storedCluster) run(n *cluster.Node, line string) {
	s.t.Helper()
	s.Must(s.ctx, "cd "+n.Dir+" && "+line)
}

func (s *storedCluster) randomID() string {
	return strings.TrimSpace(s.Must(s.ctx, "kvorum storage random-uuid"))
}

// format formats the nodes as a new cluster.
func (s *storedCluster) format() {
	line := "kvorum storage format -c server.properties --cluster-id=" + s.randomID()
	initial := s.eachController(func(n *cluster.Node) string { return fmt.Sprintf("%d@%s:%s", n.ID, n.Address, s.randomID()) })
	for _, n := range s.Nodes {
		if n.Address == "" {
			s.run(n, line)
		} else {
			s.run(n, line+" --initial-controllers "+initial)
		}
	}
}

// start starts all nodes, and points the shell's profile to them.
func (s *storedCluster) start() {
	s.t.Helper()
	cluster.StartReady(s.ctx, s.t, s.Nodes...)
	s.Must(s.ctx, fmt.Sprintf("kvorum profile delete test; kvorum profile create test -b %s --controllers %s", strings.Join(s.Bootstrap(), ","),
		s.controllerAddresses()))
}

// stop shuts the nodes down cleanly. The brokers go first, while the quorum still has its majority.
func (s *storedCluster) stop() {
	s.t.Helper()
	for _, n := range slices.Backward(s.Nodes) {
		n.Stop(s.t)
	}
}
