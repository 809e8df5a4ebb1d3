package config

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// one configures a single-controller quorum. Tests change and add lines.
const one = `process.roles=controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=CONTROLLER://:9093
controller.listener.names=CONTROLLER
`

func parseNode(t *testing.T, text string) (*Node, error) {
	t.Helper()
	p, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return ParseNode(p)
}

func mustNode(t *testing.T, text string) *Node {
	t.Helper()
	n, err := parseNode(t, text)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestNodeAcceptsApacheKafkaFile checks that a controller.properties like the one that Apache Kafka ships configures a single-controller quorum
// unchanged.
func TestNodeAcceptsApacheKafkaFile(t *testing.T) {
	n := mustNode(t, `
process.roles=controller
node.id=7
controller.quorum.bootstrap.servers=localhost:9093
listeners=CONTROLLER://:9093
advertised.listeners=CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
log.dirs=/data/a,/data/b
num.partitions=3
num.recovery.threads.per.data.dir=1
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
`)
	l := n.Listeners[0]
	got := fmt.Sprintln(n.ID, l.Name, l.Bind, l.Advertised, n.BootstrapServers, n.LogDirs, n.MetadataLogDir, n.Cluster.NumPartitions,
		n.Raft.Voters, n.Raft.Listener)
	if want := "7 CONTROLLER :9093 localhost:9093 [localhost:9093] [/data/a /data/b] /data/a 3 [] <nil>\n"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if !slices.Contains(n.WithoutEffect, "num.io.threads") || slices.Contains(n.WithoutEffect, "num.partitions") {
		t.Errorf("got ignored configs %v", n.WithoutEffect)
	}
}

func TestNodeDefaults(t *testing.T) {
	n := mustNode(t, one)
	if got, want := n.Cluster, (ClusterRules{
		BrokerSessionTimeout: 9 * time.Second, NumPartitions: 1,
		DeleteTopicEnable: true, AutoLeaderRebalance: true, LeaderImbalanceCheckInterval: 5 * time.Minute,
		UncleanLeaderElectionInterval: 5 * time.Minute, UncleanRecovery: true, UncleanRecoveryTimeout: 5 * time.Minute,
		PropagationMaxWait: time.Second, FenceOnDeath: true, HangTimeout: 1200 * time.Millisecond, MaxInflight: 1024,
	}); got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	if got, want := n.Metadata, (Metadata{
		SnapshotBytes: 20 << 20, SnapshotInterval: time.Hour, RetentionBytes: 100 << 20, Retention: 7 * 24 * time.Hour, MaxIdleInterval: 500 * time.Millisecond,
		Authors: true,
	}); got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	if r := n.Raft; r.RTT != 10*time.Millisecond || r.ElectionTicks != 30 || r.HeartbeatTicks != 10 || r.TLS() {
		t.Errorf("raft: %+v", r)
	}
}

// TestNodeTokens checks that a secret enables delegation tokens, and that the token lifetimes are ignored without one.
func TestNodeTokens(t *testing.T) {
	n := mustNode(t, one)
	if want := (DelegationTokens{MaxLifetime: 7 * 24 * time.Hour, Expiry: 24 * time.Hour}); n.Tokens != want || len(n.WithoutEffect) != 0 {
		t.Errorf("got %+v, ignored configs %v; want %+v", n.Tokens, n.WithoutEffect, want)
	}
	times := one + "delegation.token.max.lifetime.ms=2000\ndelegation.token.expiry.time.ms=1000\n"
	n = mustNode(t, times+"delegation.token.secret.key=s3cret\n")
	if want := (DelegationTokens{Secret: "s3cret", MaxLifetime: 2 * time.Second, Expiry: time.Second}); n.Tokens != want || len(n.WithoutEffect) != 0 {
		t.Errorf("got %+v, ignored configs %v; want %+v", n.Tokens, n.WithoutEffect, want)
	}
	n = mustNode(t, times+"delegation.token.secret.key=\n")
	if n.Tokens.Secret != "" || len(n.WithoutEffect) != 2 {
		t.Errorf("with an empty secret: got %+v, ignored configs %v", n.Tokens, n.WithoutEffect)
	}
	for _, bad := range []string{"delegation.token.max.lifetime.ms=0\n", "delegation.token.expiry.time.ms=0\n"} {
		if _, err := parseNode(t, one+bad); err == nil || !strings.Contains(err.Error(), "delegation.token") {
			t.Errorf("%q: got error %v", bad, err)
		}
	}
}

func TestThreeControllerQuorum(t *testing.T) {
	n := mustNode(t, strings.Replace(one, "bootstrap.servers=localhost:9093", "voters=1@a:9093,2@b:9093,3@[fd00::3]:9093", 1)+`
kvorum.raft.listener=:9095
kvorum.raft.voters=3@c:9095,1@a:9095,2@b:9095
kvorum.raft.tls.certificate.file=cert.pem
kvorum.raft.tls.key.file=key.pem
kvorum.raft.tls.ca.file=ca.pem
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin;User:CN=x,O=y;
kvorum.metrics.listener=127.0.0.1:9404
`)
	got := fmt.Sprint(n.Voters, n.Raft.Voters, n.Raft.Listener, n.Raft.TLS(), n.Authorizer, len(n.SuperUsers), n.SuperUsers, n.MetricsListener)
	want := "[1@a:9093 2@b:9093 3@[fd00::3]:9093] [3@c:9095 1@a:9095 2@b:9095] :9095 true true 2 [User:admin User:CN=x,O=y] 127.0.0.1:9404"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// TestUsersWithCommas checks that a comma-separated list counts as one principal and is reported for a warning.
func TestUsersWithCommas(t *testing.T) {
	n := mustNode(t, one+"authorizer.class.name="+StandardAuthorizer+"\nsuper.users=User:a, User:b;User:CN=x,O=y;User:c\n"+
		"kvorum.audit.excluded.principals=User:d,User:e\n")
	if want := []string{"User:a, User:b", "User:CN=x,O=y", "User:c"}; !slices.Equal(n.SuperUsers, want) {
		t.Errorf("super users are %q, want %q", n.SuperUsers, want)
	}
	if got, want := n.CommaSeparatedPrincipals(), []string{"User:a, User:b", "User:d,User:e"}; !slices.Equal(got, want) {
		t.Errorf("got warnings for %q, want %q", got, want)
	}
}

// TestNodeRejectsInvalidConfigs checks that each error gives the line number and a remedy.
func TestNodeRejectsInvalidConfigs(t *testing.T) {
	for _, c := range []struct{ from, to, want string }{
		{"node.id=1", "node.idd=1", "line 2: unknown config node.idd; did you mean node.id?"},
		{"", "num.partition=1", "line 6: unknown config num.partition; did you mean num.partitions?"},
		{"", "kvorum.raft.voter=1", "line 6: unknown config kvorum.raft.voter; did you mean kvorum.raft.voters?"},
		{"", "something.else.entirely=1", "line 6: unknown config something.else.entirely; see docs/reference/configuration.md for all configs"},
		{"", "leader.replication.throttled.rate=1",
			"line 6: leader.replication.throttled.rate is a dynamic config; remove the line, and set it with `kvorum cluster config set`"},
		{"", "retention.ms=1", "line 6: retention.ms is a topic config; to set the default for all topics, use log.retention.ms"},
		{"", "zookeeper.sasl.client=1", "line 6: zookeeper.sasl.client was removed from Apache Kafka: only a controller that is migrating from ZooKeeper " +
			"connects to it, and it does not use this config; remove the line"},
		{"", "zookeeper.metadata.migration.enable=true",
			"line 6: zookeeper.metadata.migration.enable=true needs zookeeper.connect; use the same value as the brokers (host:port,.../chroot)"},
		{"", "zookeeper.metadata.migration.enable=true\nzookeeper.connect=h:2181\ninter.broker.listener.name=SASL_SSL",
			"broker listener SASL_SSL uses SASL_SSL, so controllers must authenticate to the brokers in ZooKeeper mode; set sasl.mechanism.inter.broker.protocol " +
				"and listener.name.sasl_ssl.MECHANISM.sasl.jaas.config to the same values as on the brokers"},
		{"", "zookeeper.metadata.migration.enable=true\nzookeeper.connect=h:2181\nzookeeper.ssl.keystore.location=/x",
			"line 8: zookeeper.ssl.keystore.location needs zookeeper.ssl.client.enable=true"},
		{"", "zookeeper.ssl.crl.enable=true",
			"line 6: zookeeper.ssl.crl.enable=true: not supported by this release (Checks certificate revocation lists); remove the line"},
		{"", "num.partitions=0", "line 6: Invalid value 0 for configuration num.partitions: Value must be at least 1"},
		{"", "num.partitions=many", "line 6: Invalid value many for configuration num.partitions: Not a number of type INT"},
		{"process.roles=controller", "process.roles=broker,controller",
			"line 4: listeners has no client listener; a broker needs a listener that is not in controller.listener.names, for example PLAINTEXT://:9092"},
		{"process.roles=controller", "process.roles=observer",
			"line 1: Invalid value observer for configuration process.roles: String must be one of: broker, controller"},
		{"process.roles=controller\n", "", "process.roles is not set; set it to broker, controller, or broker,controller for a combined node"},
		{"node.id=1\n", "", "node.id is not set; give each controller and broker a unique ID"},
		{"node.id=1", "node.id=1\nbroker.id=2", "line 3: broker.id=2 and node.id=1 differ; remove broker.id"},
		{"listeners=CONTROLLER://:9093\n", "",
			"listeners is not set; a controller needs a listener for each of its controller.listener.names, for example CONTROLLER://:9093"},
		{"listeners=CONTROLLER", "listeners=PLAINTEXT://:1,CONTROLLER",
			"line 4: listeners must only contain controller listeners from controller.listener.names when process.roles=controller"},
		{"names=CONTROLLER", "names=CTRL", "line 5: controller.listener.names: CTRL not found in listeners=CONTROLLER://:9093\n" +
			"line 4: listeners must only contain controller listeners from controller.listener.names when process.roles=controller"},
		{"CONTROLLER://:9093", "CONTROLLER:9093", `line 4: listeners: "CONTROLLER:9093" is not of the form NAME://host:port` +
			"\nline 5: controller.listener.names: CONTROLLER not found in listeners=CONTROLLER:9093"},
		{"", "advertised.listeners=CONTROLLER://0.0.0.0:9093",
			"line 6: advertised.listeners cannot use the nonroutable meta-address 0.0.0.0:9093; use a routable address"},
		{"", "listener.security.protocol.map=CONTROLLER:SSL",
			"listener CONTROLLER: no server certificate is configured; set ssl.keystore.location, or ssl.keystore.key and ssl.keystore.certificate.chain"},
		{"", "sasl.server.callback.handler.class=a.B", "line 6: sasl.server.callback.handler.class=a.B: not supported by this release (Java class that " +
			"verifies SASL credentials; Apache Kafka's handlers are built in); use listener.name.LISTENER.MECHANISM.sasl.server.callback.handler.class instead"},
		{"", "listener.name.controller.super.users=1",
			"line 6: listener.name.controller.super.users: this release does not support setting this config per listener; remove the line"},
		{"controller.quorum.bootstrap.servers=localhost:9093\n", "",
			"neither controller.quorum.bootstrap.servers nor controller.quorum.voters is set; set one of them to the addresses at which brokers reach the controllers"},
		{"", "controller.quorum.voters=2@h:1", "line 6: controller.quorum.voters does not include this node (node.id=1)"},
		{"", "controller.quorum.voters=1@h:1,2@h:2",
			"line 6: controller.quorum.voters lists 2 controllers; set kvorum.raft.voters to their Raft addresses, as id@host:port,..."},
		{"", "kvorum.raft.voters=1@localhost:1,2@127.0.0.1:2",
			"kvorum.raft.listener is not set; this controller needs it to receive Raft messages from the other voters (1)"},
		{"", "kvorum.raft.voters=1@localhost:1,1@127.0.0.1:2\nkvorum.raft.listener=localhost:1",
			"line 6: kvorum.raft.voters: 1@127.0.0.1:2 and 1@localhost:1 have the same ID or address"},
		{"", "kvorum.raft.listener=:9095", "line 6: kvorum.raft.listener=:9095 is not a loopback address and requires TLS; set kvorum.raft.tls.certificate.file, " +
			".key.file and .ca.file (docs/operate/cluster.md shows how to create them)"},
		{"", "kvorum.raft.listener=localhost:9095\nkvorum.raft.voters=1@far:1", "line 7: kvorum.raft.voters: 1@far:1 is not a loopback address and requires TLS; " +
			"set kvorum.raft.tls.certificate.file, .key.file and .ca.file (docs/operate/cluster.md shows how to create them)"},
		{"", "kvorum.raft.tls.key.file=k", "kvorum.raft.tls.certificate.file, kvorum.raft.tls.key.file and kvorum.raft.tls.ca.file must be set together"},
		{"", "kvorum.raft.heartbeat.ticks=7",
			"kvorum.raft.election.ticks=30 is less than five times kvorum.raft.heartbeat.ticks=7; a late heartbeat would start an election"},
		{"", "authorizer.class.name=com.example.Mine", "line 6: authorizer.class.name=com.example.Mine: unsupported authorizer; use " +
			"org.apache.kafka.metadata.authorizer.StandardAuthorizer, or leave it empty to disable authorization"},
		{"", "authorizer.class.name=" + StandardAuthorizer + "\nsuper.users=admin", `line 7: super.users: "admin" is not of the form User:name`},
		{"", "kvorum.broker.hang.timeout.ms=999", "line 6: kvorum.broker.hang.timeout.ms=999 is too short, because a healthy broker can be silent for half a " +
			"second; use at least 1000, or 0 to rely on broker.session.timeout.ms"},
		{"", "broker.session.timeout.ms=2000", "line 6: broker.session.timeout.ms=2000 must be greater than broker.heartbeat.interval.ms=2000, " +
			"or every broker is fenced between two heartbeats"},
		{"", "log.retention.hours=0", "line 6: log.retention.hours must be unlimited (-1) or, equal or greater than 1"},
		{"", "log.cleaner.min.compaction.lag.ms=9\nlog.cleaner.max.compaction.lag.ms=5",
			"inconsistent topic defaults: conflict topic config setting min.compaction.lag.ms (9) > max.compaction.lag.ms (5)"},
		{"", "group.consumer.max.session.timeout.ms=44999",
			"inconsistent group defaults: consumer.session.timeout.ms must be less than or equal to group.consumer.max.session.timeout.ms"},
		{"", "bogus=1\nnum.partitions=x", "line 6: unknown config bogus; see docs/reference/configuration.md for all configs\n" +
			"line 7: Invalid value x for configuration num.partitions: Not a number of type INT"},
	} {
		text := one + c.to
		if c.from != "" {
			text = strings.Replace(one, c.from, c.to, 1)
		}
		if _, err := parseNode(t, text); err == nil || err.Error() != c.want {
			t.Errorf("%q for %q:\n got %v\nwant %s", c.to, c.from, err, c.want)
		}
	}
}

// TestControllerAllowsDuplicateLogDirs checks that a controller-only node accepts a directory that appears twice in log.dirs.
func TestControllerAllowsDuplicateLogDirs(t *testing.T) {
	if n := mustNode(t, one+"log.dirs=/a,/a/"); n.MetadataLogDir != "/a" {
		t.Errorf("got metadata log directory %s, want /a", n.MetadataLogDir)
	}
}

// TestRejectedConfigsAcceptDefaults checks that a file may set an unsupported config to Apache Kafka's default.
func TestRejectedConfigsAcceptDefaults(t *testing.T) {
	for _, k := range Keys(ScopeNode) {
		if k.Effect != Rejected || !k.Default.Set() {
			continue
		}
		if _, err := parseNode(t, one+k.Name+"="+k.Default.Text); err != nil {
			t.Errorf("%s: %v", k.Name, err)
		}
	}
}

// TestRemovedKeysHaveHints checks that every config that exists in Apache Kafka 3.9 but not in 4.3 is recognized as removed.
func TestRemovedKeysHaveHints(t *testing.T) {
	for _, name := range lines(t, "apache-3.9.2-removed.txt") {
		if _, ok := Removed(name); !ok {
			t.Errorf("no hint for %s", name)
		}
	}
}

// TestTopicValueFallsThroughTheLayers removes one layer at a time and checks the effective retention.ms.
func TestTopicValueFallsThroughTheLayers(t *testing.T) {
	l := Layers{
		Broker:  map[string]string{"log.retention.ms": "2"},
		Cluster: map[string]string{"log.retention.ms": "3"},
		Static:  map[string]string{"log.retention.minutes": "4", "log.retention.hours": "-1"},
	}
	own := map[string]string{"retention.ms": "1"}
	for _, want := range []struct {
		value  int64
		source Source
	}{{1, FromTopic}, {2, FromBroker}, {3, FromCluster}, {240_000, FromStatic}, {-1, FromStatic}, {604_800_000, FromDefault}} {
		v, source := l.Topic(own, "retention.ms")
		if v.Int != want.value || source != want.source {
			t.Errorf("got %d from %d, want %d from %d", v.Int, source, want.value, want.source)
		}
		switch source {
		case FromTopic:
			own = nil
		case FromBroker:
			l.Broker = nil
		case FromCluster:
			l.Cluster = nil
		default:
			if v.Int == -1 {
				l.Static = nil
			} else {
				delete(l.Static, "log.retention.minutes")
			}
		}
	}
}

func TestIsList(t *testing.T) {
	for _, c := range []struct {
		scope Scope
		name  string
		want  bool
	}{
		{ScopeTopic, "cleanup.policy", true}, {ScopeTopic, "retention.ms", false}, {ScopeTopic, "nope", false},
		{ScopeBroker, "listener.name.x.ssl.cipher.suites", true}, {ScopeCluster, "log.cleanup.policy", true},
		{ScopeClientMetrics, "match", true}, {ScopeGroup, "share.session.timeout.ms", false},
	} {
		if got := IsList(c.scope, c.name); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

func TestEveryDefinitionIsComplete(t *testing.T) {
	for _, scope := range []Scope{ScopeNode, ScopeCluster, ScopeBroker, ScopeTopic, ScopeGroup, ScopeClientMetrics} {
		for _, k := range Keys(scope) {
			if !strings.HasSuffix(k.Doc, ".") || k.Name == "" || k.Type == Unknown {
				t.Errorf("%+v", k)
			}
			for _, f := range k.Fallback {
				if nodeIndex[f.Name] == nil {
					t.Errorf("%s falls back to unknown config %s", k.Name, f.Name)
				}
			}
			if k.Default.Set() {
				if _, err := k.Parse(k.Default.Text); err != nil {
					t.Errorf("default of %s: %v", k.Name, err)
				}
			}
		}
	}
}

// TestReferenceIsCurrent checks that docs/reference/configuration.md matches the registry. The -update flag regenerates the page.
func TestReferenceIsCurrent(t *testing.T) {
	const file = "../docs/reference/configuration.md"
	if *update {
		if err := os.WriteFile(file, []byte(Reference()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(text) != Reference() {
		t.Errorf("%s is out of date; run go generate ./config", file)
	}
}

func TestReferenceListsEveryNodeConfig(t *testing.T) {
	reference := Reference()
	for _, k := range Keys(ScopeNode) {
		if !k.Internal && !strings.Contains(reference, "| `"+k.Name+"` |") {
			t.Errorf("%s is missing; add a section for its table to reference.go", k.Name)
		}
	}
}

// TestConnectionLimits checks the parsing of per-host limits, the connection rate and quota windows, and that invalid values are rejected.
func TestConnectionLimits(t *testing.T) {
	n := mustNode(t, one+"max.connections.per.ip.overrides=127.0.0.1:5, [::1]:0,client.example.com:2147483647\nmax.connection.creation.rate=20\n"+
		"quota.window.num=5\nquota.window.size.seconds=2\ncontroller.quota.window.num=3\n")
	if got, want := fmt.Sprint(n.Connections.Hosts, n.Connections.Rate, n.Quotas, n.MutationQuotas),
		"map[127.0.0.1:5 ::1:0 client.example.com:2147483647] 20 {5 2s} {3 1s}"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if n := mustNode(t, one); n.Connections.Rate != 0 || n.Connections.Hosts != nil {
		t.Errorf("by default: %+v", n.Connections)
	}
	for _, line := range []string{"max.connections.per.ip.overrides=a/b:5", "max.connections.per.ip.overrides=127.0.0.1",
		"max.connections.per.ip.overrides=127.0.0.1:-1", "max.connection.creation.rate=0"} {
		if _, err := parseNode(t, one+line+"\n"); err == nil || !strings.Contains(err.Error(), "line 6") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// TestMigrationKeys checks the ZooKeeper configs that a controller reads during a migration, and that they are ignored afterwards.
func TestMigrationKeys(t *testing.T) {
	keys := "zookeeper.connect=a:2181,b:2181/kafka\nzookeeper.session.timeout.ms=6000\npassword.encoder.secret=s3\n" +
		"zookeeper.ssl.client.enable=true\nzookeeper.ssl.truststore.location=/t.pem\nzookeeper.ssl.keystore.location=/k.pem\n" +
		"zookeeper.ssl.keystore.type=pem\nzookeeper.ssl.keystore.password=p\nzookeeper.set.acl=true\n" +
		"zookeeper.connection.timeout.ms=5\nkvorum.zookeeper.digest.file=/d\nkvorum.zookeeper.jaas.file=/j\n"
	n, err := parseNode(t, one+keys+"zookeeper.metadata.migration.enable=true\n")
	if err != nil {
		t.Fatal(err)
	}
	want := Migration{Listener: "PLAINTEXT", ZooKeeper: ZooKeeper{
		Connect: "a:2181,b:2181/kafka", SessionTimeout: 6 * time.Second, DigestFile: "/d", JAASFile: "/j", SetACL: true, Secret: "s3",
		TLS: map[string]string{"ssl.truststore.location": "/t.pem", "ssl.keystore.location": "/k.pem", "ssl.keystore.password": "p"},
	}}
	slices.Sort(n.WithoutEffect)
	idle := []string{"zookeeper.connection.timeout.ms", "zookeeper.ssl.keystore.type"}
	if !reflect.DeepEqual(*n.Migration, want) || !slices.Equal(n.WithoutEffect, idle) {
		t.Errorf("got %+v, ignored configs %v", *n.Migration, n.WithoutEffect)
	}
	properties, err := Parse("zookeeper.sync.time.ms=1\nlisteners=?\n" + keys) // a broker's properties
	if err != nil {
		t.Fatal(err)
	}
	if got, err := ParseZooKeeper(properties); err != nil || !reflect.DeepEqual(got, want.ZooKeeper) {
		t.Errorf("from a broker's properties: got %+v, %v", got, err)
	}
	n, err = parseNode(t, one+keys)
	if err != nil || n.Migration != nil || len(n.WithoutEffect) != 12 {
		t.Errorf("after the migration: got %+v, ignored configs %v, %v", n.Migration, n.WithoutEffect, err)
	}
	if n, err = parseNode(t, one+keys+"zookeeper.metadata.migration.enable=true\ninter.broker.listener.name=INSIDE\n"); err != nil ||
		n.Migration.Listener != "INSIDE" || len(n.WithoutEffect) != 2 {
		t.Errorf("listener: %+v, %v", n.Migration, err)
	}
}
