package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// combined configures a combined node, and broker configures a broker-only node.
const (
	combined = `process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
controller.listener.names=CONTROLLER
`
	broker = `process.roles=broker
node.id=11
controller.quorum.bootstrap.servers=c1:9093,c2:9093
listeners=PLAINTEXT://:9092,INSIDE://10.0.0.1:9094
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,INSIDE:PLAINTEXT
inter.broker.listener.name=INSIDE
`
)

func TestBrokerNode(t *testing.T) {
	n := mustNode(t, broker+"broker.rack=r1\nadvertised.listeners=PLAINTEXT://h:9192,INSIDE://10.0.0.1:9094\noffsets.topic.replication.factor=1\n"+
		"kvorum.raft.rtt.ms=10\nnum.io.threads=4\n")
	b := n.Broker
	got := fmt.Sprintln(n.Controller, len(n.Listeners), b.Listeners, b.InterBroker, b.Rack, b.Offsets, b.SessionTimeout, b.AutoCreateTopics, n.WithoutEffect)
	want := "false 0 [{PLAINTEXT :9092 h:9192 PLAINTEXT <nil> <nil>} {INSIDE 10.0.0.1:9094 10.0.0.1:9094 PLAINTEXT <nil> <nil>}] INSIDE r1 {50 1 104857600 " +
		"0} 9s true [kvorum.raft.rtt.ms num.io.threads]\n"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if b.RegistrationTimeout != time.Minute || b.FetchBytes != 1<<20 {
		t.Errorf("%+v", b)
	}
}

func TestCombinedNode(t *testing.T) {
	n := mustNode(t, combined)
	got := fmt.Sprintln(n.Controller, n.Listeners, n.Broker.Listeners, n.Broker.InterBroker, n.WithoutEffect)
	if want := "true [{CONTROLLER :9093 :9093 PLAINTEXT <nil> <nil>}] [{PLAINTEXT :9092 :9092 PLAINTEXT <nil> <nil>}] PLAINTEXT []\n"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// TestBrokerDefaultListener checks that a broker without listeners uses Apache Kafka's default.
func TestBrokerDefaultListener(t *testing.T) {
	n := mustNode(t, "process.roles=broker\nnode.id=11\ncontroller.quorum.bootstrap.servers=c1:9093\ncontroller.listener.names=CONTROLLER\n")
	if got := fmt.Sprint(n.Broker.Listeners); got != "[{PLAINTEXT :9092 :9092 PLAINTEXT <nil> <nil>}]" {
		t.Errorf("got listeners %s", got)
	}
}

// TestApacheKafkaCombinedFile parses the server.properties that Apache Kafka 4 ships.
func TestApacheKafkaCombinedFile(t *testing.T) {
	n := mustNode(t, `process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
log.dirs=/tmp/kraft-combined-logs
num.partitions=1
num.recovery.threads.per.data.dir=2
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
`)
	if !slices.Contains(n.WithoutEffect, "num.io.threads") || slices.Contains(n.WithoutEffect, "offsets.topic.replication.factor") {
		t.Errorf("got ignored configs %v", n.WithoutEffect)
	}
}

// TestBrokerRejectsInvalidConfigs checks that unsupported configs and unusable listeners are startup errors on a broker.
func TestBrokerRejectsInvalidConfigs(t *testing.T) {
	for _, c := range []struct{ base, from, to, want string }{
		{broker, "", "log.dirs=/a,/b,/a/", "line 8: log.dirs: /a and /a/ are the same directory; list it only once"},
		{broker, "PLAINTEXT://:9092", "CONTROLLER://:9092",
			"listeners: CONTROLLER is a controller listener (controller.listener.names); a node with process.roles=broker must not listen on it"},
		{broker, "name=INSIDE", "name=OUTSIDE", "inter.broker.listener.name: OUTSIDE is not one of the broker's listeners"},
		{broker, "INSIDE:PLAINTEXT", "INSIDE:SASL_SSL", "listener INSIDE: no server certificate is configured; set ssl.keystore.location"},
		{broker, "CONTROLLER:PLAINTEXT", "CONTROLLER:SASL_SSL",
			"listener CONTROLLER: GSSAPI (Kerberos) needs a keytab and a principal; set sasl.mechanism.controller.protocol to another mechanism, or set " +
				"listener.name.controller.gssapi.sasl.jaas.config=" + KerberosJAASExample},
		{broker, "bootstrap.servers=c1:9093,c2:9093", "voters=11@c1:9093", "includes this node (node.id=11), which is not a controller"},
		{broker, "", "security.inter.broker.protocol=SSL", "inter.broker.listener.name=INSIDE, which uses PLAINTEXT; remove security.inter.broker.protocol"},
		{broker, "", "replica.selector.class=com.example.Selector", "replica.selector.class=com.example.Selector: kvorum cannot load Java classes; remove the " +
			"config or use org.apache.kafka.common.replica.RackAwareReplicaSelector"},
		{broker, "", "client.quota.callback.class=x", ": not supported by this release ("},
		{broker, "", "kvorum.serve.without.quorum.logins.max.ms=7", "kvorum.serve.without.quorum.logins.max.ms needs an authorizer"},
		{broker, "", "remote.log.storage.system.enable=true", "=true needs a store"},
		{broker, "", "sasl.login.class=x", ": not supported by this release ("},
		{broker, "", "zookeeper.connect=h:2181\nzookeeper.session.timeout.ms=1000",
			"zookeeper.connect: kvorum brokers do not support ZooKeeper mode; keep running Apache Kafka on this broker until"},
		{broker, "", "zookeeper.metadata.migration.enable=true", "migration.enable: kvorum brokers do not support ZooKeeper mode"},
		{combined, "", "zookeeper.metadata.migration.enable=true\nzookeeper.connect=h:2181", "a migration from ZooKeeper needs dedicated controllers"},
		{combined, "CONTROLLER://:9093", "OTHER://:9093", "controller.listener.names: CONTROLLER not found in"},
	} {
		text := c.base + c.to
		if c.from != "" {
			text = strings.Replace(c.base, c.from, c.to, 1)
		}
		if _, err := parseNode(t, text); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q for %q:\n got %v\nwant %s", c.to, c.from, err, c.want)
		}
	}
	for class, want := range map[string]bool{leaderSelector: false, rackAwareSelector: true} {
		if n, err := parseNode(t, broker+"replica.selector.class="+class); err != nil || n.Broker.RackAware != want {
			t.Errorf("%s: %v, rack aware: %v", class, err, n.Broker.RackAware)
		}
	}
	if _, err := parseNode(t, one+"replica.selector.class=com.example.Selector"); err != nil {
		t.Errorf("a controller rejected a broker config: %v", err)
	}
}

// TestGroupHeartbeatIntervals checks that an explicitly set interval, or else an explicitly set minimum, is the lowest interval that the coordinator
// can assign.
func TestGroupHeartbeatIntervals(t *testing.T) {
	for _, c := range []struct {
		lines           string
		interval, least time.Duration
	}{
		{"", 5 * time.Second, 0},
		{"heartbeat.interval.ms=5000", 5 * time.Second, 5 * time.Second},
		{"heartbeat.interval.ms=7000\nmin.heartbeat.interval.ms=2000", 7 * time.Second, 7 * time.Second},
		{"min.heartbeat.interval.ms=2000", 5 * time.Second, 2 * time.Second},
	} {
		lines := ""
		for _, kind := range []string{"consumer", "share", "streams"} {
			for line := range strings.Lines(c.lines) {
				lines += "group." + kind + "." + strings.TrimSpace(line) + "\n"
			}
		}
		groups := mustNode(t, combined+lines).Broker.Group
		for _, got := range []Heartbeat{groups.ConsumerHeartbeat, groups.Share.Heartbeat, groups.Streams.Heartbeat} {
			if got != (Heartbeat{c.interval, c.least}) {
				t.Errorf("%q: %+v", c.lines, got)
			}
		}
	}
}
