package migration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/migration/znode"
)

// loadTree reads a recorded znode tree from migration/znode/testdata.
func loadTree(t testing.TB, name string) *znode.Tree {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("znode", "testdata", name+".jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	tree := znode.NewTree()
	for line := range bytes.Lines(text) {
		var n struct {
			Path    string
			Data    *string
			Version int32
		}
		if err := json.Unmarshal(line, &n); err != nil {
			t.Fatal(err)
		}
		node := znode.Node{Version: n.Version}
		if n.Data != nil {
			node.Data = []byte(*n.Data)
		}
		tree.Add(n.Path, node)
	}
	return tree
}

// facts returns the Facts for a recorded tree, with three correctly configured brokers.
func facts(t testing.TB, tree *znode.Tree) *Facts {
	t.Helper()
	f := &Facts{Connect: "zk:2181/kafka", Snapshot: znode.Decode(tree), ReadTime: 7 * time.Millisecond, Nodes: tree.Len(), Secret: true, Records: 60}
	for id := kafka.BrokerID(1); id <= 3; id++ {
		configs := map[string]string{
			"inter.broker.protocol.version": "3.9", "log.dirs": "/a", "authorizer.class.name": "kafka.security.authorizer.AclAuthorizer",
			"listeners": "PLAINTEXT://:9092", "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT",
		}
		f.Brokers = append(f.Brokers, BrokerFacts{ID: id, Version: "v3.9", Configs: configs,
			Static: map[string]string{"broker.id": fmt.Sprint(id), "zookeeper.connect": "zk:2181/kafka"}})
	}
	return f
}

// stops returns the check names of a plan's blocking findings. It ignores the finding about the authorizer that the brokers in these tests use.
func stops(p *Plan) []string {
	out := []string{}
	for _, f := range p.Stops(true, []string{"kvorum-authorizer"}) {
		out = append(out, f.Check)
	}
	return out
}

func TestHealthyClusterHasNoBlockers(t *testing.T) {
	p := NewPlan(facts(t, loadTree(t, "before")))
	if s := stops(p); len(s) > 0 {
		t.Errorf("unexpected blockers %v: %+v", s, p.Findings)
	}
	if p.Phase != PhaseZooKeeper || p.MetadataVersion != "3.9-IV0" || p.ClusterID != "7RyY3jD5SWiPIBiocbCRNw" {
		t.Errorf("got phase %s, metadata.version %s, cluster ID %s", p.Phase, p.MetadataVersion, p.ClusterID)
	}
	want := Counts{Topics: 6, Partitions: 24, TopicConfigs: 8, BrokerConfigs: 4, Passwords: 1, Users: 3, Quotas: 7, ACLs: 7, Records: 60,
		ZNodes: p.Counts.ZNodes}
	if p.Counts != want {
		t.Errorf("unexpected counts %+v", p.Counts)
	}
	if p.Brokers[0].Replicas != 24 || p.Brokers[0].Address != "127.0.0.1:41091" {
		t.Errorf("unexpected broker %+v", p.Brokers[0])
	}
}

func TestEstimateAgreesWithItsNumbers(t *testing.T) {
	for brokers, want := range map[int]string{1: "1 broker takes about 1 minute,", 3: "3 brokers takes about 2 minutes,"} {
		if got := estimate(&Facts{Snapshot: &znode.Snapshot{Brokers: make([]znode.Broker, brokers)}}); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// TestEmptyMigrationZNodeIsIgnored checks that an empty /migration does not count as a migration. Apache Kafka's zookeeper-security-migration tool
// creates that znode in clusters that have not started to migrate.
func TestEmptyMigrationZNodeIsIgnored(t *testing.T) {
	tree := loadTree(t, "before")
	tree.Add(znode.MigrationPath, znode.Node{})
	if p := NewPlan(facts(t, tree)); p.Phase != PhaseZooKeeper || len(stops(p)) > 0 {
		t.Errorf("got phase %s, blockers %v: %+v", p.Phase, stops(p), p.Findings)
	}
}

func TestThePhaseIsReadFromZooKeeper(t *testing.T) {
	for name, want := range map[string]struct {
		phase string
		stops []string
	}{
		"at-copy":        {PhasePrepared, nil},
		"dual-write":     {PhaseDualWrite, []string{"controller-epoch"}}, // KRaft epoch 6, /controller_epoch 3
		"after-failover": {PhaseDualWrite, []string{"controller-epoch", "broker-missing"}},
		"rolled-back":    {PhaseZooKeeper, nil},
		"epoch-above":    {PhaseZooKeeper, []string{"controller-epoch", "broker-missing"}},
	} {
		t.Run(name, func(t *testing.T) {
			p := NewPlan(facts(t, loadTree(t, name)))
			if got := slices.Compact(stops(p)); p.Phase != want.phase || strings.Join(got, " ") != strings.Join(want.stops, " ") {
				t.Errorf("got phase %s, blockers %v: %+v", p.Phase, stops(p), p.Findings)
			}
		})
	}
}

// TestBlockersAreReported checks that each problem is reported under the name of its check.
func TestBlockersAreReported(t *testing.T) {
	each := func(f *Facts, key, value string) {
		for i := range f.Brokers {
			f.Brokers[i].Configs[key] = value
		}
	}
	for _, c := range []struct {
		name     string
		editTree func(*znode.Tree)
		change   func(*Facts)
		check    string
		text     string
	}{
		{"garbage", func(t *znode.Tree) { t.Add("/brokers/topics/orders", znode.Node{Data: []byte("x")}) }, nil, "znode", "/brokers/topics/orders"},
		{"orphan znode", func(t *znode.Tree) {
			t.Add("/config/topics/gone", znode.Node{Data: []byte(`{"version":1,"config":{}}`)})
		}, nil, "orphan", "/config/topics/gone"},
		{"no cluster ID", func(t *znode.Tree) { t.Remove("/cluster/id") }, nil, "cluster-id", "zookeeper.connect"},
		{"no controller", func(t *znode.Tree) { t.Remove("/controller") }, nil, "controller", "has no controller"},
		{"KRaft controller without migration", func(t *znode.Tree) {
			t.Add("/controller", znode.Node{Data: []byte(`{"version":2,"brokerid":3001,"timestamp":"1","kraftControllerEpoch":1}`)})
		}, nil, "controller", "/controller was claimed by KRaft controller 3001"},
		{"leftover migration znode", func(t *znode.Tree) {
			t.Add("/migration", znode.Node{Data: []byte(
				`{"version":0,"kraft_metadata_offset":9,"kraft_controller_id":3001,"kraft_metadata_epoch":1,"kraft_controller_epoch":1}`)})
		}, nil, "migration-znode", "left over"},
		{"pending deletion", func(t *znode.Tree) { t.Add("/admin/delete_topics/plain", znode.Node{}) }, nil, "deletion", "plain"},
		{"pending reassignment", func(t *znode.Tree) {
			t.Add("/admin/reassign_partitions", znode.Node{Data: []byte(`{"version":1,"partitions":[{"topic":"x","partition":0,"replicas":[1]}]}`)})
		}, nil, "reassignment", "1 partition:"},
		{"pending election", func(t *znode.Tree) {
			t.Add("/admin/preferred_replica_election", znode.Node{Data: []byte(`{"version":1,"partitions":[{"topic":"x","partition":0}]}`)})
		}, nil, "election", "elections for 1 partition:"},
		{"offline broker", func(t *znode.Tree) { t.Remove("/brokers/ids/3") }, nil, "broker-missing", "broker 3 has"},
		{"no leader", func(t *znode.Tree) {
			t.Add("/brokers/topics/plain/partitions/0/state",
				znode.Node{Data: []byte(`{"controller_epoch":1,"leader":-1,"version":1,"leader_epoch":1,"isr":[1]}`)})
		}, nil, "offline", "plain-0"},
		{"legacy message format", func(t *znode.Tree) {
			t.Add("/config/topics/plain", znode.Node{Data: []byte(`{"version":1,"config":{"message.format.version":"0.10.2"}}`)})
		}, nil, "message-format", "plain"},

		{"clock skew", func(t *znode.Tree) {
			n, _ := t.Get("/brokers/ids/2")
			b, err := znode.DecodeBroker(2, n.Data)
			if err != nil || b.TimestampMs == 0 {
				panic(fmt.Sprint("broker registration has no timestamp: ", err))
			}
			n.CreatedMs = b.TimestampMs + 45_000
			t.Add("/brokers/ids/2", n)
		}, nil, "clock", "broker 2 by -45s"},
		{"unreachable broker", nil, func(f *Facts) { f.Brokers[1].Err = errors.New("refused") }, "broker-unreachable", "broker 2"},
		{"mixed protocol versions", nil, func(f *Facts) { f.Brokers[1].Configs["inter.broker.protocol.version"] = "3.8" }, "inter-broker-protocol",
			`"3.8" on broker 2, "3.9" on broker 1, 3`},
		{"old protocol version", nil, func(f *Facts) { each(f, "inter.broker.protocol.version", "3.4") }, "inter-broker-protocol", "3.4"},
		{"unknown protocol version", nil, func(f *Facts) { each(f, "inter.broker.protocol.version", "9.9") }, "inter-broker-protocol", "unknown"},
		{"JBOD before 3.7", nil, func(f *Facts) { each(f, "inter.broker.protocol.version", "3.6"); each(f, "log.dirs", "/a,/b") },
			"jbod", "2 log directories"},
		{"generated broker ID", nil, func(f *Facts) {
			delete(f.Brokers[0].Static, "broker.id")
			each(f, "broker.id.generation.enable", "true")
		}, "broker-id", "broker 1"},
		{"custom authorizer", nil, func(f *Facts) { each(f, "authorizer.class.name", "com.example.Ranger") }, "authorizer", "com.example.Ranger"},
		{"mixed authorizers", nil, func(f *Facts) { f.Brokers[0].Configs["authorizer.class.name"] = "" }, "authorizer", "differs"},
		{"no secret", nil, func(f *Facts) { f.Secret = false }, "password-secret", "password.encoder.secret"},
		{"invalid quota", nil, func(f *Facts) {
			f.Conversion = []znode.Problem{{Path: "/config/users/x", Err: errors.New("no number")}}
		}, "conversion", "/config/users/x: no number"},
		{"cluster ID mismatch", nil, func(f *Facts) { f.Controllers = &ControllerFacts{ClusterID: "x", Active: 3001, Voters: 3} },
			"controllers", "cluster ID x"},
		{"unreachable controllers", nil, func(f *Facts) { f.Controllers = &ControllerFacts{Err: errors.New("refused")} }, "controllers", "refused"},
		{"controller with a broker ID", nil, func(f *Facts) {
			f.Controllers = &ControllerFacts{ClusterID: f.Snapshot.ClusterID, Active: 2, Voters: 3}
		}, "controllers", "same ID as a broker"},
		{"standby controller with the ID of a stopped broker", func(t *znode.Tree) { t.Remove("/brokers/ids/3") }, func(f *Facts) {
			f.Controllers = &ControllerFacts{ClusterID: f.Snapshot.ClusterID, Active: 3001, Voters: 3, IDs: []kafka.NodeID{3, 3001, 3002}}
		}, "controllers", "controller 3 has the same ID"},
		{"unchecked replica", nil, func(f *Facts) {
			f.Replicas.Unconfirmed = []UnconfirmedReplica{{Topic: "x", Broker: 2, Err: errors.New("late")}}
		},
			"topic-id", "cannot check the topic ID of 1 replica (x-0 on broker 2): late"},
		{"unchecked log directories", nil, func(f *Facts) { f.Replicas.Err = errors.New("late") }, "topic-id", "replicas with ZooKeeper: late"},
		{"unchecked controllers", nil, func(f *Facts) { each(f, "zookeeper.metadata.migration.enable", "true") }, "controllers", "not checked"},
		{"protocol version that the controllers reject", nil, func(f *Facts) { each(f, "inter.broker.protocol.version", "3.6") }, "inter-broker-protocol", "3.7"},
		{"legacy records", nil, func(f *Facts) { f.Formats.Old = []string{"x-0"} }, "message-format", "1 partition starts with records with magic 0 or 1"},
		{"unknown record format", nil, func(f *Facts) { f.Formats.Unknown, f.Formats.Err = 2, errors.New("late") }, "message-format",
			"cannot determine the message format of the first records of 2 partitions: late"},
		{"custom replica selector", nil, func(f *Facts) { f.Brokers[2].Static["replica.selector.class"] = "com.example.Selector" },
			"kvorum-broker", "replica.selector.class (broker 3)"},
		{"invalid mapping rule", nil, func(f *Facts) { f.Brokers[2].Static["ssl.principal.mapping.rules"] = "RULE:^(?<=a(.*)$/$1/" },
			"kvorum-broker", "ssl.principal.mapping.rules (broker 3)"},
		{"dynamic client authentication", nil, func(f *Facts) {
			f.Brokers[2].Dynamic = map[string]string{"listener.name.a.ssl.client.auth": "required"}
		},
			"kvorum-dynamic-config", "ssl.client.auth (broker 3)"},
		{"config rejected by kvorum brokers", nil, func(f *Facts) { f.Brokers[2].Static["security.providers"] = "com.example.Provider" },
			"kvorum-broker", "security.providers (broker 3)"},
		{"remote storage", nil, func(f *Facts) { enableTiering(f, "com.example.Manager") }, "remote-storage",
			"remote.log.storage.manager.class.name (broker 1, 2, 3)"},
		{"remote log metadata in another cluster", nil, func(f *Facts) {
			enableTiering(f, "io.aiven.kafka.tieredstorage.RemoteStorageManager")
			f.Brokers[2].Static["rlmm.config.remote.log.metadata.common.client.bootstrap.servers"] = ""
		}, "remote-storage", "bootstrap.servers (broker 3): kvorum uses __remote_log_metadata only in its own cluster"},
		{"custom authorizer on kvorum brokers", nil, func(f *Facts) { f.Brokers[2].Configs["authorizer.class.name"] = "com.example.Ranger" }, "kvorum-authorizer",
			"authorizer.class.name (broker 3): this authorizer does not store its rules"},
		{"topic policy", nil, func(f *Facts) { f.Brokers[0].Static["create.topic.policy.class.name"] = "com.example.Policy" }, "broker-config",
			"create.topic.policy.class.name (broker 1)"},
		{"unsupported inter-broker SASL mechanism", nil, func(f *Facts) {
			for i := range f.Brokers {
				f.Brokers[i].Static["sasl.mechanism.inter.broker.protocol"] = "OTHER"
			}
			each(f, "listener.security.protocol.map", "PLAINTEXT:SASL_SSL")
			each(f, "inter.broker.listener.name", "PLAINTEXT")
		}, "broker-config",
			"sasl.mechanism.inter.broker.protocol (broker 1, 2, 3): the controllers send requests to brokers in ZooKeeper mode and cannot authenticate"},
		{"unsupported SASL listener", nil, func(f *Facts) {
			f.Brokers[0].Configs["listeners"], f.Brokers[0].Configs["listener.security.protocol.map"] = "A://:1,B://:2,C://:3", "A:PLAINTEXT,B:SASL_SSL,C:SSL,D:SASL_SSL"
			f.Brokers[0].Configs["listener.name.b.sasl.enabled.mechanisms"] = "PLAIN,OTHER"
		}, "kvorum-listener", "listener B:SASL_SSL"},
	} {
		t.Run(c.name, func(t *testing.T) {
			tree := loadTree(t, "before")
			if c.editTree != nil {
				c.editTree(tree)
			}
			f := facts(t, tree)
			if c.change != nil {
				c.change(f)
			}
			p := NewPlan(f)
			i := slices.IndexFunc(p.Stops(true, nil), func(x Finding) bool { return x.Check == c.check && strings.Contains(x.Text, c.text) })
			if i < 0 {
				t.Errorf("finding not reported: %+v", p.Findings)
			}
			if s := p.Stops(true, []string{c.check}); slices.ContainsFunc(s, func(x Finding) bool { return x.Check == c.check }) {
				t.Errorf("allowed finding still blocks the migration: %+v", s)
			}
		})
	}
}

// TestClockSkewIsReported checks the severity for each skew. A small skew is attributed to registration latency and is not reported.
func TestClockSkewIsReported(t *testing.T) {
	for off, want := range map[int64]Severity{0: "", 1999: "", -1999: "", 2000: Note, -29_999: Note, 30_000: Blocker, -86_400_000: Blocker} {
		f := &Facts{Snapshot: &znode.Snapshot{Brokers: []znode.Broker{{ID: 1, TimestampMs: 1_800_000_000_000 + off, CreatedMs: 1_800_000_000_000},
			{ID: 2, TimestampMs: 5}, {ID: 3, CreatedMs: 5}}}}
		got := checkClocks(f)
		if len(got) > 1 || (len(got) == 1) != (want != "") || len(got) == 1 && (got[0].Severity != want || !strings.Contains(got[0].Text, "broker 1 by ")) {
			t.Errorf("skew %d ms: got %+v, want %q", off, got, want)
		}
	}
}

func TestFindingListsAreTruncated(t *testing.T) {
	if got := FormatList([]int{1, 2, 3, 4, 5, 6, 7}); got != "1, 2, 3, 4, 5 and 2 more" {
		t.Error(got)
	}
}

// TestBrokerLinesForEachStep checks the lines that each step adds to and removes from a broker's config.
func TestBrokerLinesForEachStep(t *testing.T) {
	f := facts(t, loadTree(t, "before"))
	b := &f.Brokers[0]
	delete(b.Static, "broker.id")
	b.Configs["listeners"] = "CONTROLLER://:1"
	b.Configs["listener.security.protocol.map"] = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT"
	b.Static["password.encoder.secret"], b.Static["zookeeper.set.acl"] = "", "true"
	var lines []string
	for _, s := range NewPlan(f).Steps {
		for _, n := range s.Nodes {
			if n.Node == "broker 1" && !strings.HasPrefix(s.Title, "To switch to kvorum") {
				for _, l := range n.Remove {
					lines = append(lines, "- "+l)
				}
				for _, l := range n.Add {
					lines = append(lines, "+ "+l)
				}
			}
		}
	}
	want := []string{
		"+ broker.id=1",
		"+ listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER_QUORUM:PLAINTEXT", "+ zookeeper.metadata.migration.enable=true",
		"+ controller.quorum.voters=" + votersPlaceholder, "+ controller.listener.names=CONTROLLER_QUORUM",
		"- broker.id", "- password.encoder.secret", "- zookeeper.connect", "- zookeeper.metadata.migration.enable", "- zookeeper.set.acl",
		"+ authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "+ process.roles=broker", "+ node.id=1",
		"+ log.message.timestamp.after.max.ms=9223372036854775807",
	}
	if !slices.Equal(lines, want) {
		t.Errorf("lines\n%s", strings.Join(lines, "\n"))
	}
}

// TestControllersStep checks that the controller config is derived from the brokers' config.
func TestControllersStep(t *testing.T) {
	f := facts(t, loadTree(t, "before"))
	b := &f.Brokers[1]
	f.Brokers[0].Err = errors.New("refused")
	b.Static["password.encoder.secret"], b.Configs["super.users"], b.Configs["inter.broker.listener.name"] = "", "User:admin", "INSIDE"
	s := NewPlan(withSettings(f)).Steps[1]
	want := []string{"process.roles=controller", "zookeeper.metadata.migration.enable=true",
		"zookeeper.connect=" + f.Connect, "inter.broker.listener.name=INSIDE",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "password.encoder.secret=(same as the brokers)", "super.users=User:admin"}
	if got := s.Nodes[0].Add; len(got) != len(want)+1 || !slices.Equal(got[:len(want)], want) {
		t.Errorf("lines\n%s", strings.Join(got, "\n"))
	}
	if !strings.Contains(s.Commands[0], "-t "+f.Snapshot.ClusterID) || !strings.Contains(s.Commands[0], "--release-version 3.9 ") {
		t.Errorf("unexpected commands %q", s.Commands)
	}
	b.Static["allow.everyone.if.no.acl.found"], b.Hidden = "", map[string]bool{"allow.everyone.if.no.acl.found": true}
	p := NewPlan(withSettings(f))
	if got := p.Steps[1].Nodes[0].Add; !slices.Contains(got, "allow.everyone.if.no.acl.found=(same as the brokers)") {
		t.Errorf("allow.everyone.if.no.acl.found is missing from the controller config:\n%s", strings.Join(got, "\n"))
	}
	for _, found := range check(f) {
		if strings.Contains(found.Text, "allow.everyone") && !strings.HasPrefix(found.Check, "setting") {
			t.Errorf("unexpected finding for a value that the broker withholds: %s", found.Text)
		}
	}
	f.Brokers = f.Brokers[:2]
	delete(b.Static, "password.encoder.secret")
	b.Configs = map[string]string{"inter.broker.protocol.version": "3.9"}
	if got := NewPlan(withSettings(f)).Steps[1].Nodes[0].Add; len(got) != 5 || got[3] != "inter.broker.listener.name=PLAINTEXT" {
		t.Errorf("unexpected lines for a broker with a minimal config:\n%s", strings.Join(got, "\n"))
	}
}

// TestSecuredControllersStep checks that a controller connects to secured brokers and a secured ZooKeeper in the same way as the brokers, and that
// the plan shows no passwords.
func TestSecuredControllersStep(t *testing.T) {
	f := facts(t, loadTree(t, "before"))
	b := &f.Brokers[0]
	b.Configs["inter.broker.listener.name"], b.Configs["listener.security.protocol.map"] = "INSIDE", "CLIENTS:SASL_SSL,INSIDE:SASL_SSL"
	b.Configs["sasl.mechanism.inter.broker.protocol"], b.Configs["zookeeper.set.acl"] = "SCRAM-SHA-512", "true"
	for key, value := range map[string]string{
		"zookeeper.set.acl": "true", "zookeeper.ssl.client.enable": "true", "zookeeper.ssl.truststore.location": "/zk.pem", "zookeeper.ssl.truststore.password": "",
		"ssl.truststore.location": "/ca.pem", "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
		"listener.name.inside.scram-sha-512.sasl.jaas.config": "",
	} {
		b.Static[key] = value
	}
	p := NewPlan(f)
	got := strings.Join(p.Steps[1].Nodes[0].Add, "\n")
	for _, want := range []string{
		"zookeeper.set.acl=true", "zookeeper.ssl.client.enable=true", "zookeeper.ssl.truststore.location=/zk.pem",
		"zookeeper.ssl.truststore.password=(same as the brokers)",
		"kvorum.zookeeper.jaas.file=(the brokers' JAAS file", "listener.security.protocol.map=INSIDE:SASL_SSL,CONTROLLER:SASL_SSL",
		"ssl.keystore.location=(this controller's own key", "ssl.truststore.location=/ca.pem", "sasl.enabled.mechanisms=SCRAM-SHA-512",
		"sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512", "sasl.mechanism.controller.protocol=SCRAM-SHA-512",
		"listener.name.inside.scram-sha-512.sasl.jaas.config=(same as the brokers)", "listener.name.controller.scram-sha-512.sasl.jaas.config=(same as the brokers)",
	} {
		if !strings.Contains("\n"+got, "\n"+want) {
			t.Errorf("line %s not found in\n%s", want, got)
		}
	}
	if command := p.Steps[1].Commands[0]; !strings.Contains(command, "--add-scram 'SCRAM-SHA-512=[name=NAME,password=PASSWORD]'") {
		t.Errorf("--add-scram is missing, so brokers cannot authenticate before the metadata copy: %s", command)
	}
	if add := strings.Join(p.Steps[2].Nodes[0].Add, "\n"); !strings.Contains(add, "listener.name.controller.scram-sha-512.sasl.jaas.config=(hidden)") ||
		!strings.Contains(add, "sasl.mechanism.controller.protocol=SCRAM-SHA-512") {
		t.Errorf("missing SASL settings for the controller listener:\n%s", add)
	}
}

// enableTiering adds the configs that tiered brokers report. They withhold the values of the plugin's configs.
func enableTiering(f *Facts, manager string) {
	for _, b := range f.Brokers {
		b.Static["remote.log.storage.system.enable"], b.Static["remote.log.storage.manager.class.name"] = "true", manager
		b.Static["remote.log.storage.manager.impl.prefix"] = "aiven."
		for _, name := range []string{"storage.backend.class", "chunk.size", "encryption.enabled", "storage.aws.secret.access.key"} {
			b.Static["aiven."+name] = ""
		}
	}
}

func TestTieredClusterCanMigrate(t *testing.T) {
	tree := loadTree(t, "before")
	tree.Add("/config/topics/plain", znode.Node{Data: []byte(`{"version":1,"config":{"remote.storage.enable":"true"}}`)})
	f := facts(t, tree)
	before := len(NewPlan(f).Stops(true, nil))
	enableTiering(f, "io.aiven.kafka.tieredstorage.RemoteStorageManager")
	p := NewPlan(f)
	if stops := p.Stops(true, []string{"kvorum-class"}); len(stops) != before {
		t.Errorf("tiered storage blocks the migration: %+v", stops)
	}
	if !slices.ContainsFunc(p.Findings, func(x Finding) bool { return strings.HasPrefix(x.Text, "aiven.storage.backend.class") }) {
		t.Errorf("the withheld backend is not reported: %+v", p.Findings)
	}
	if lines := controllerLines(withSettings(f)); !slices.Contains(lines, "remote.log.storage.system.enable=true") {
		t.Errorf("the controllers do not enable tiered storage: %v", lines)
	}
}
