package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestWrongCommandLinesAreExplained checks that each invalid command line exits with status 1 and an error that describes the problem.
func TestWrongCommandLinesAreExplained(t *testing.T) {
	fresh, _ := clitest.ControllerConfig(t)
	typo, _ := clitest.ControllerConfig(t, "log.dir.s=x")
	done, dir := formatted(t)
	down := freeAddress(t)
	otherNode := filepath.Join(t.TempDir(), "server.properties")
	text, err := os.ReadFile(done)
	if err != nil {
		t.Fatal(err)
	}
	clitest.WriteFile(t, otherNode, strings.Replace(string(text), "node.id=1", "node.id=2", 1))
	format := func(more ...string) []string {
		return append([]string{"storage", "format", "-t", clitest.ClusterID, "-c", fresh}, more...)
	}
	for _, c := range []struct {
		name string
		args []string
		want string
	}{
		{"unknown command", []string{"statsu"}, "unknown command \"statsu\" for \"kvorum\": run `kvorum --help` for a list of commands"},
		{"unknown subcommand", []string{"storage", "verfy"}, `unknown command "verfy" for "kvorum storage": did you mean verify?`},
		{"incomplete command name", []string{"topic", "describ", "orders"}, `did you mean describe?`},
		{"misspelled command with a flag", []string{"compat", "kafka-topic", "--list"},
			`unknown command "kafka-topic" for "kvorum compat": did you mean kafka-topics?`},
		{"missing subcommand", []string{"quorum"}, "missing subcommand"},
		{"unknown flag", []string{"quorum", "status", "--bootstrap"}, "unknown flag: --bootstrap: did you mean --bootstrap-controller?"},
		{"Apache Kafka's name for a flag", []string{"topic", "create", "orders", "--config", "retention.ms=1"},
			"unknown flag: --config: did you mean --topic-config?"},
		{"misspelled flag", []string{"topic", "list", "--inernal"}, "did you mean --internal?"},
		{"flag without a suggestion", []string{"topic", "list", "--zookeeper"}, "run `kvorum topic list --help` for a list of flags"},
		{"not an integer", []string{"topic", "create", "orders", "-p", "three"}, `--partitions "three": expected an integer`},
		{"huge number", []string{"topic", "add-partitions", "orders", "--total", "9999999999"}, `--total "9999999999": value out of range`},
		{"not a list of integers", []string{"topic", "consume", "orders", "-p", "0-2"}, `--partitions "0-2": expected comma-separated integers`},
		{"duration without a unit", []string{"topic", "list", "--timeout", "5"}, `--timeout "5": expected a duration with a unit, such as 500ms, 30s or 2m`},
		{"unknown state", []string{"group", "list", "--states", "idle"}, `invalid --states value "idle": must be one of `},
		{"too many arguments", []string{"quorum", "status", "now"}, "unexpected argument \"now\": usage is `kvorum quorum status`"},
		{"two topics instead of one", []string{"topic", "trim", "a", "b", "--offset", "end"},
			"unexpected argument \"b\": usage is `kvorum topic trim TOPIC --offset OFFSET`"},
		{"no topic", []string{"topic", "create"}, "missing argument TOPIC: usage is `kvorum topic create TOPIC...`"},
		{"no total", []string{"topic", "add-partitions", "orders"}, "missing required flag --total"},
		{"mutually exclusive flags", []string{"topic", "consume", "orders", "--share", "-g", "g", "--filter", "key=a"},
			"--filter and --share cannot be used together"},
		{"prefix of several flags", []string{"topic", "clone", "orders", "--to", "b:9092"}, "did you mean --to-brokers or --to-command-config or --to-profile?"},
		{"nothing to change", []string{"topic", "alter-config", "orders"}, "nothing to change: use --set KEY=VALUE or --delete KEY"},
		{"config without value", []string{"topic", "create", "orders", "-c", "retention.ms"}, `invalid argument "retention.ms": expected KEY=VALUE`},
		{"unreachable brokers", []string{"topic", "list", "-b", down, "--timeout", "1s"}, down},
		{"unknown output", []string{"quorum", "status", "-o", "xml"}, `invalid --output "xml": must be table, json or yaml`},
		{"unknown output for storage format", format("--standalone", "-o", "xml"), `invalid --output "xml": must be table, json or yaml`},
		{"log level", []string{"server", "-c", done, "--log-level", "loud"}, "invalid --log-level: must be debug, info, warn or error"},
		{"log format", []string{"server", done, "--log-format", "xml"}, "invalid --log-format: must be text or json"},
		{"two config files", []string{"server", done, "-c", fresh}, "specify one server.properties file"},
		{"config file as the argument", []string{"server", typo}, "unknown config log.dir.s"},
		{"unknown dev override", []string{"dev", "--ephemeral", "--override", "num.partition=1"}, "did you mean num.partitions?"},
		{"dev override with its own flag", []string{"dev", "--ephemeral", "--override", "log.dirs=x"}, "cannot set log.dirs in a development cluster: use --dir"},
		{"server without a configuration", []string{"server"}, "no node configuration found: specify server.properties with --config"},
		{"override without a value", []string{"server", "-c", fresh, "--override", "num.partitions"}, "--override num.partitions: expected KEY=VALUE"},
		{"unknown override", []string{"server", "-c", fresh, "--override", "num.partition=1"},
			"--override: unknown config num.partition; did you mean num.partitions?"},
		{"no such file", []string{"server", "-c", filepath.Join(dir, "none.properties")}, "none.properties: no such file"},
		{"unknown config", []string{"server", "-c", typo}, "unknown config log.dir.s; did you mean log.dirs?"},
		{"unformatted", []string{"server", "-c", fresh}, "not formatted"},
		{"wrong node", []string{"server", "-c", otherNode}, "belongs to node 1, but node.id is 2"},
		{"no cluster id", []string{"storage", "format", "-c", fresh, "--standalone"}, "cluster-id"},
		{"bad cluster id", []string{"storage", "format", "-t", " mine", "-c", fresh, "--standalone"}, `invalid cluster ID " mine": it must be 1 to 64 bytes long`},
		{"no controllers", format(), "standalone"},
		{"two kinds of controllers", format("--standalone", "--initial-controllers", "1@h:1:"+clitest.OtherClusterID), "standalone"},
		{"invalid controllers", format("--initial-controllers", "one"), "one"},
		{"not among the controllers", format("--initial-controllers", "2@h:1:"+clitest.OtherClusterID), "node.id 1 is not among the initial controllers"},
		{"invalid release", format("--standalone", "--release-version", "nonsense"), "nonsense"},
		{"release too old", format("--standalone", "--release-version", "2.8"), "2.8"},
		{"invalid feature", format("--standalone", "--feature", "group.version"), `invalid --feature "group.version": expected NAME=LEVEL`},
		{"release twice", format("--standalone", "--release-version", "4.3", "--feature", "metadata.version=7"),
			"--feature metadata.version=... cannot be used together"},
		{"invalid SCRAM credential", format("--standalone", "--add-scram", "SCRAM-SHA-1=[name=a,password=env:PATH]"), "--add-scram"},
		{"already formatted", []string{"storage", "format", "-t", clitest.ClusterID, "-c", done, "--standalone"}, "is already formatted: use --ignore-formatted"},
		{"different cluster", []string{"storage", "format", "-t", clitest.OtherClusterID, "-c", done, "--standalone", "--ignore-formatted"},
			"is formatted for node 1 of cluster " + clitest.ClusterID},
		{"wrong node to format", []string{"storage", "format", "-t", clitest.ClusterID, "-c", otherNode, "--standalone", "--ignore-formatted"},
			"is formatted for node 1"},
		{"no metadata", []string{"metadata", "dump", t.TempDir()}, "contains no metadata log"},
		{"offsets", []string{"metadata", "dump", dir, "--from", "5", "--to", "4"}, "--to must not be less than --from"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := kvorum(t, c.args...)
			if r.code != exit.Failure || !strings.Contains(r.stderr, c.want) || !strings.HasPrefix(r.stderr, "kvorum: ") {
				t.Errorf("kvorum %s: got exit status %d, want 1; got stderr %q, want it to contain %q", strings.Join(c.args, " "), r.code, r.stderr, c.want)
			}
		})
	}
	if entries, err := os.ReadDir(filepath.Join(filepath.Dir(fresh), "data")); err == nil {
		t.Errorf("a rejected format left %v", entries)
	}
}

// TestUnhealthy checks cases that exit with status 2, where the command is valid but finds a problem.
func TestUnhealthy(t *testing.T) {
	t.Parallel()
	other, err := net.Listen("tcp", "127.0.0.1:0") // not a controller
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for conn, err := other.Accept(); err == nil; conn, err = other.Accept() {
			_ = conn.Close()
		}
	}()
	defer other.Close()
	at := other.Addr().String()
	r := kvorum(t, "quorum", "status", "--bootstrap-controller", at, "--timeout", "1s")
	if r.code != exit.Unhealthy || !strings.Contains(r.stderr, "no controller is reachable at "+at) ||
		!strings.Contains(r.stderr, "check the addresses (--bootstrap-controller) and that ") ||
		!strings.HasSuffix(r.stderr, ": run `kvorum cluster health` for details\n") {
		t.Errorf("no controller: %+v", r)
	}
	file, _ := clitest.ControllerConfig(t)
	if r := kvorum(t, "storage", "info", "-c", file); r.code != exit.Unhealthy || !strings.Contains(r.stdout, "not formatted") {
		t.Errorf("not formatted: %+v", r)
	}
}
