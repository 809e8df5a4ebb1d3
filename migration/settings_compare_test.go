package migration_test

import (
	"slices"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/tokenproof"
	"kvorum/migration/settings"
)

// These are the values that package settings must use.
const (
	authorizer     = "authorizer.class.name"
	tokenSecret    = "delegation.token.secret.key"
	differsPrefix  = "setting:"
	conflictPrefix = "setting-conflict:"
	encoderSecret  = "password.encoder.secret"
)

// nodes returns one node for each description, which lists configs as [LAYER:]KEY=VALUE. The layers are broker and cluster for dynamic configs, default
// for the default of another release, old for a config of Kafka 3, and withheld for a value that Apache Kafka does not report.
func nodes(descriptions ...string) (all []settings.Node) {
	for i, description := range descriptions {
		layers, replaced := map[string]map[string]string{"": {}, "broker": {}, "cluster": {}}, []config.Entry{}
		for field := range strings.FieldsSeq(description) {
			key, value, _ := strings.Cut(field, "=")
			switch layer, name, found := strings.Cut(key, ":"); {
			case !found:
				layers[""][key] = value
			case layer == "default":
				replaced = append(replaced, config.Entry{Name: name, Value: &value, Source: config.FromDefault})
			case layer == "old":
				replaced = append(replaced, config.Entry{Name: name, Value: &value, Source: config.FromStatic})
			case layer == "withheld":
				replaced = append(replaced, config.Entry{Name: name, Source: config.FromStatic})
			default:
				layers[layer][name] = value
			}
		}
		entries := config.Layers{Static: layers[""], Broker: layers["broker"], Cluster: layers["cluster"]}.DescribeBroker()
		all = append(all, settings.NewNode(kafka.NodeID(i+1), append(entries, replaced...)))
	}
	return all
}

// blockers returns the checks that block after the operator has confirmed the withheld values.
func blockers(findings []settings.Difference) string {
	var checks []string
	for _, f := range findings {
		if f.Blocks && f.Check != settings.CheckWithheld {
			checks = append(checks, f.Check)
		}
	}
	return strings.Join(checks, " ")
}

const (
	unlimitedAhead = "log.message.timestamp.after.max.ms=9223372036854775807"
	standard       = authorizer + "=" + config.StandardAuthorizer
)

func TestLinesKeepAnExplicitValueThatEqualsApacheKafkasDefault(t *testing.T) {
	static := map[string]string{"default.replication.factor": "1", "min.insync.replicas": "1"}
	source := settings.Source{Migration: settings.FromKRaft, Nodes: []settings.Node{settings.NewNode(1, config.Layers{Static: static}.DescribeBroker())}}
	if got := strings.Join(source.Lines(""), " "); got != "default.replication.factor=1 min.insync.replicas=1" {
		t.Errorf("got the lines %q", got)
	}
}

// TestLinesReproduceTheSource checks that a controller starts with the lines, and that it passes the comparison only if it has all of them.
func TestLinesReproduceTheSource(t *testing.T) {
	for _, c := range []struct {
		from         settings.Migration
		source, want string
	}{
		{settings.FromZooKeeper, "num.partitions=1 num.io.threads=3 broker.session.timeout.ms=20000 super.users=User:a", ""},
		{settings.FromZooKeeper, "delete.topic.enable=FALSE default.replication.factor=3", "default.replication.factor=3 delete.topic.enable=false"},
		{settings.FromZooKeeper, "default:default.replication.factor=1 default:log.flush.interval.messages=9223372036854775807", ""},
		{settings.FromKRaft, "default.replication.factor=2 default:min.insync.replicas=1", "default.replication.factor=2"},
		{settings.FromZooKeeper, "min.insync.replicas=3 broker:min.insync.replicas=2", "min.insync.replicas=2"},
		{settings.FromZooKeeper, "log.retention.hours=1 cluster:log.retention.ms=5", "log.retention.ms=3600000"},
		{settings.FromZooKeeper, "log.retention.hours=-1 log.cleanup.policy=compact,delete", "log.cleanup.policy=compact,delete log.retention.ms=-1"},
		{settings.FromZooKeeper, "default:" + unlimitedAhead, unlimitedAhead},
		{settings.FromZooKeeper, "old:log.message.timestamp.difference.max.ms=7 default:" + unlimitedAhead,
			"log.message.timestamp.after.max.ms=7 log.message.timestamp.before.max.ms=7"},
		{settings.FromZooKeeper, "withheld:delegation.token.master.key", tokenSecret + "=User:x"},
		{settings.FromZooKeeper, authorizer + "=kafka.security.authorizer.AclAuthorizer withheld:super.users", standard + " super.users=User:x"},
		{settings.FromKRaft, "broker.session.timeout.ms=2000 broker.heartbeat.interval.ms=500", "broker.heartbeat.interval.ms=500 broker.session.timeout.ms=2000"},
		{settings.FromKRaft, "group.consumer.min.session.timeout.ms=50000 group.consumer.session.timeout.ms=50000",
			"group.consumer.min.session.timeout.ms=50000 group.consumer.session.timeout.ms=50000"},
	} {
		source := settings.Source{Migration: c.from, Nodes: nodes(c.source, c.source)}
		lines := source.Lines("User:x")
		if got := strings.Join(lines, " "); got != c.want {
			t.Errorf("%s: got lines %q, want %q", c.source, got, c.want)
		}
		if _, err := parseController(lines...); err != nil {
			t.Errorf("%s: a controller rejects the lines: %v", c.source, err)
		}
		if got := blockers(source.Check(nodes(c.want))); got != "" {
			t.Errorf("%s: a controller with all lines fails %s", c.source, got)
		}
		for i, line := range lines {
			name, _, _ := strings.Cut(line, "=")
			standby := strings.Join(slices.Delete(slices.Clone(lines), i, i+1), " ")
			if got := blockers(source.Check(nodes(c.want, standby))); !strings.Contains(got, differsPrefix+name) {
				t.Errorf("%s: a second controller without %s fails %q", c.source, name, got)
			}
		}
	}
}

func TestCheck(t *testing.T) {
	down := []settings.Node{{ID: 7, Error: "connection refused"}}
	for _, c := range []struct {
		name                 string
		brokers, controllers []settings.Node
		want                 string
	}{
		{"other unit", nodes("log.retention.hours=1"), nodes("log.retention.minutes=60"), ""},
		{"brokers disagree", nodes("num.partitions=2", "num.partitions=3"), nodes("num.partitions=2"), "setting-conflict:num.partitions"},
		{"config provider", nodes("num.partitions=2"), nodes("num.partitions=${env:N}"), ""},
		{"value of a minority", nodes("", "num.partitions=3", "num.partitions=3"), nodes(""), "setting-conflict:num.partitions setting:num.partitions"},
		{"secret on one broker", nodes(tokenSecret+"=s", ""), nil, conflictPrefix + tokenSecret},
		{"cluster-wide value hides a disagreement", nodes("min.insync.replicas=3 cluster:min.insync.replicas=2", "cluster:min.insync.replicas=2"), nil, ""},
		{"override of a cluster-wide value", nodes("broker:min.insync.replicas=3 cluster:min.insync.replicas=2"), nil, "setting-conflict:min.insync.replicas"},
		{"unsupported value", nodes("log.segment.bytes=1000"), nil, "setting:log.segment.bytes"},
		{"only on the controllers", nodes(""), nodes("remote.log.storage.system.enable=true"), "setting:remote.log.storage.system.enable"},
		{"one broker in KRaft mode", nodes(encoderSecret+"=s", "process.roles=broker"), nodes(encoderSecret + "=s"), ""},
		{"order of super users", nodes(standard + " super.users=User:a;User:b"), nodes(standard + " super.users=User:b;User:a"), ""},
		{"controllers disagree on a withheld value", nodes(standard + " withheld:super.users"),
			nodes(standard+" super.users=User:a", standard+" super.users=User:b"), "setting:super.users"},
		{"broker is unreachable", down, nodes(""), settings.CheckComplete},
		{"controller is unreachable", nodes("num.partitions=2"), down, settings.CheckComplete},
	} {
		if got := (settings.Source{Migration: settings.FromZooKeeper, Nodes: c.brokers}).Check(c.controllers); blockers(got) != c.want {
			t.Errorf("%s: got %+v, want blockers %q", c.name, got, c.want)
		}
	}
}

func TestEachControllerKeepsItsOwnValue(t *testing.T) {
	source := settings.Source{Migration: settings.FromKRaft, Nodes: nodes("num.partitions=2", "")}
	if got := blockers(source.Check(source.Nodes)); got != "setting-conflict:num.partitions" {
		t.Errorf("unchanged controllers fail %q", got)
	}
	if got := blockers(source.Check(nodes("", ""))); got != "setting-conflict:num.partitions setting:num.partitions" {
		t.Errorf("a controller that has lost its line fails %q", got)
	}
}

func TestFollowingTheAdvice(t *testing.T) {
	source := settings.Source{Migration: settings.FromZooKeeper, Nodes: nodes("log.roll.hours=2 num.partitions=4")}
	var lines []string
	for _, f := range source.Check(nodes("")) {
		lines = append(lines, strings.Fields(f.Do)[1])
	}
	if left := source.Check(nodes(strings.Join(lines, " "))); len(lines) != 2 || len(left) > 0 {
		t.Errorf("after setting %q: %+v", lines, left)
	}
}

func TestWithheldSecretNeedsConfirmation(t *testing.T) {
	source := settings.Source{Migration: settings.FromZooKeeper, Nodes: nodes(tokenSecret + "=s")}
	if got := source.Check(source.Nodes); len(got) != 1 || got[0].Check != settings.CheckWithheld || !got[0].Blocks {
		t.Errorf("got %+v, want a blocker because the secret was not compared", got)
	}
	controllers := nodes(tokenSecret + "=s")
	if controllers[0].TokenSecret = tokenproof.Same; len(source.Check(controllers)) > 0 {
		t.Error("a matching secret needs confirmation")
	}
	if controllers[0].TokenSecret = tokenproof.Different; blockers(source.Check(controllers)) != differsPrefix+tokenSecret {
		t.Error("confirming the withheld values also accepts a different secret")
	}
	if _, err := parseController(source.Lines("(same as the brokers)")...); err == nil {
		t.Error("a controller accepts the plan's placeholder as its secret")
	}
}
