package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/compat"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestCompatConsole produces and consumes records with the options of the Apache Kafka console tools, and compares the output with their recordings.
func TestCompatConsole(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t)
	recorded := readRecorded(t)
	if r := kvorum(t, "topic", "create", "a", "-p", "3", "-b", broker); r.code != exit.OK {
		t.Fatalf("create: %+v", r)
	}
	var lines strings.Builder
	for i := range 20 {
		fmt.Fprintf(&lines, "k%d:v%d\n", i%5, i)
	}
	checkCompat(t, broker, "", lines.String(), "clients 1", recorded)
	for _, name := range []string{"clients 2", "clients 3", "clients 4", "clients 5", "clients 6"} {
		checkCompat(t, broker, "", "", name, recorded)
	}
	if r := kvorum(t, "topic", "create", "compacted", "-p", "2", "-c", "cleanup.policy=compact", "-b", broker); r.code != exit.OK {
		t.Fatalf("create: %+v", r)
	}
	checkCompat(t, broker, "", "h1:v1,h2:NULL\tk\tv\nNULL\tgone\tNULL\n", "clients 11", recorded)
	checkCompat(t, broker, "", "", "clients 12", recorded)
	checkCompat(t, broker, "", "no key\n", "clients 13", recorded)
	consume := func(words string) cmdResult {
		t.Helper()
		return kvorum(t, append([]string{"compat", "kafka-console-consumer", "--bootstrap-server", broker}, strings.Fields(words)...)...)
	}
	if r := consume("--topic a --partition 1 --offset earliest --max-messages 1"); r.code != exit.OK || r.stdout != "v3\n" ||
		r.stderr != "Processed a total of 1 messages\n" {
		t.Errorf("a partition from its beginning: %+v", r)
	}
	if r := consume("--topic a --formatter com.example.Formatter"); r.code != exit.Failure || !strings.Contains(r.stderr, "kvorum topic consume --format") {
		t.Errorf("a custom formatter class: %+v", r)
	}
	if r := consume("--topic bad/name --timeout-ms 20000"); r.code != exit.OK ||
		!strings.Contains(r.stderr, "terminating consumer process: org.apache.kafka.common.errors.InvalidTopicException: ") {
		t.Errorf("an invalid topic name: %+v", r)
	}
	if r := consume("--topic a --offset 5"); r.code != exit.Failure || !strings.Contains(r.stderr, "The partition is required when offset is specified.") {
		t.Errorf("an offset without a partition: %+v", r)
	}
}

// TestCompatReassign reassigns partitions with the options of the Apache Kafka tool, and compares the output with its recording.
func TestCompatReassign(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t)
	recorded := readRecorded(t)
	file := filepath.Join(t.TempDir(), "file.json")
	if r := kvorum(t, "topic", "create", "a", "-p", "3", "-b", broker); r.code != exit.OK {
		t.Fatalf("create: %+v", r)
	}
	const here = `{"version":1,"partitions":[{"topic":"a","partition":0,"replicas":[1],"log_dirs":["any"]}]}`
	for i, text := range []string{
		"", `{"version":1,"topics":[{"topic":"a"}]}`, here, here, here,
		strings.ReplaceAll(here, "[1]", "[9]"), strings.ReplaceAll(here, `"a"`, `"no-such-topic"`), strings.ReplaceAll(here, `"any"`, `"/no/such/directory"`),
		strings.ReplaceAll(here, `"version":1,`, ""), "", strings.ReplaceAll(here, "[1]", "[2]"), here,
		strings.ReplaceAll(here, `"partition":0`, `"partition":7`), strings.ReplaceAll(here, "[1]", "[1,1]"), `{"topics":[{"topic":"a"}]}`,
	} {
		if i == 9 {
			continue // that recording describes the topic, which has different configs here
		}
		clitest.WriteFile(t, file, text)
		checkCompat(t, broker, file, "", fmt.Sprintf("reassign %d", i+1), recorded)
	}
}

// TestCompatReassignMoves reassigns a replica from one broker to another, with a throttle.
func TestCompatReassignMoves(t *testing.T) {
	t.Parallel()
	brokers := kvorumtest.StartCluster(t, 2)
	file := filepath.Join(t.TempDir(), "plan.json")
	run := func(words string) cmdResult {
		t.Helper()
		return kvorum(t, append([]string{"compat", "kafka-reassign-partitions", "--bootstrap-server", brokers.Bootstrap}, strings.Fields(words)...)...)
	}
	if r := kvorum(t, "compat", "kafka-topics", "--bootstrap-server", brokers.Bootstrap, "--create", "--topic", "a", "--replica-assignment",
		"1"); r.code != exit.OK {
		t.Fatalf("create: %+v", r)
	}
	clitest.WriteFile(t, file, `{"partitions":[{"topic":"a","partition":0,"replicas":[2]}]}`)
	r := run("--execute --throttle 1000000 --reassignment-json-file " + file)
	for _, want := range []string{"Warning: You must run --verify periodically", "The inter-broker throttle limit was set to 1000000 B/s\n",
		"Successfully started partition reassignment for a-0\n"} {
		if r.code != exit.OK || !strings.Contains(r.stdout, want) {
			t.Fatalf("--execute did not print %q: %+v", want, r)
		}
	}
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) { // polling interval
		if r = run("--verify --reassignment-json-file " + file); strings.Contains(r.stdout, "Reassignment of partition a-0 is completed.") {
			break
		}
	}
	if !strings.Contains(r.stdout, "Clearing broker-level throttles on brokers 1,2\nClearing topic-level throttles on topic a\n") {
		t.Errorf("verify: %+v", r)
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) { // brokers apply config changes asynchronously
		r := kvorum(t, "topic", "describe", "a", "-b", brokers.Bootstrap)
		if r.code == exit.OK && !strings.Contains(r.stdout, "throttled") {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the throttle was not removed: %+v", r)
		}
	}
}

// TestCompatReassignFromDeadBroker reassigns a replica off a dead broker with a throttle. It also checks that a rejected plan leaves no throttle
// behind.
func TestCompatReassignFromDeadBroker(t *testing.T) {
	t.Parallel()
	brokers := kvorumtest.StartCluster(t, 3)
	file := filepath.Join(t.TempDir(), "plan.json")
	tool := func(words string) cmdResult {
		t.Helper()
		return kvorum(t, strings.Fields("compat "+words+" --bootstrap-server "+brokers.Bootstrap)...)
	}
	if r := tool("kafka-topics --create --topic a --replica-assignment 1:3"); r.code != exit.OK {
		t.Fatalf("create: %+v", r)
	}
	brokers.Stop(3)
	clitest.WriteFile(t, file, `{"partitions":[{"topic":"a","partition":0,"replicas":[1,2]}]}`)
	execute := "kafka-reassign-partitions --execute --throttle 1000000 --reassignment-json-file " + file
	if r := tool(execute + " --disallow-replication-factor-change"); r.code != exit.OK {
		t.Fatalf("away from a dead broker: %+v", r)
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) { // polling interval
		r := tool("kafka-reassign-partitions --verify --reassignment-json-file " + file)
		if strings.Contains(r.stdout, "Clearing topic-level throttles on topic a\n") {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("verify: %+v", r)
		}
	}
	own := "--add-config leader.replication.throttled.rate=777777"
	if r := tool("kafka-configs --alter --entity-type brokers --entity-name 2 " + own); r.code != exit.OK {
		t.Fatalf("set an existing throttle: %+v", r)
	}
	clitest.WriteFile(t, file, `{"partitions":[{"topic":"a","partition":0,"replicas":[1]}]}`)
	if r := tool(execute + " --disallow-replication-factor-change"); r.code != exit.Failure || !strings.Contains(r.stdout, "Error reassigning partition(s)") {
		t.Errorf("fewer replicas: %+v", r)
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) { // brokers apply config changes asynchronously
		output := tool("kafka-topics --describe --topic a").stdout + tool("kafka-configs --describe --entity-type brokers --entity-name 1").stdout
		if !strings.Contains(output, "throttled") {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("a throttle remains without a reassignment: %s", output)
		}
	}
	for _, c := range []struct{ broker, rate string }{{"1", ""}, {"2", "777777"}} {
		output := tool("kafka-configs --describe --entity-type brokers --entity-name " + c.broker).stdout
		if strings.Contains(output, "1000000") || !strings.Contains(output, c.rate) {
			t.Errorf("after a rejected plan, broker %s has %s", c.broker, output)
		}
	}
}

// TestCompatAPIVersions checks that the output for a kvorum broker matches the recording for an Apache Kafka broker, except for APIs that kvorum does
// not support and APIs that are newer than the tool.
func TestCompatAPIVersions(t *testing.T) {
	t.Parallel()
	broker := sharedBroker(t)
	r := kvorum(t, "compat", "kafka-broker-api-versions", "--bootstrap-server", broker)
	if r.code != exit.OK {
		t.Fatalf("%+v", r)
	}
	usable := func(line string) string { // brokers of later releases support more versions
		_, usable, _ := strings.Cut(strings.TrimSuffix(line, ","), "[usable: ")
		return usable
	}
	recorded := strings.NewReplacer("<id>(68)", "ConsumerGroupHeartbeat(68)", "<id>(91)", "AlterShareGroupOffsets(91)").Replace(readRecorded(t)["node 1"].stdout)
	want := map[string]string{}
	for line := range strings.SplitSeq(recorded, "\n") {
		name, _, _ := strings.Cut(line, ":")
		want[name] = usable(line)
	}
	want["GetTelemetrySubscriptions(71)"], want["PushTelemetry(72)"] = "0]", "0]" // Apache Kafka serves these only with a metrics receiver plugin.
	got := strings.Split(comparable(r.stdout), "\n")
	served := 0
	for _, line := range got {
		name, _, _ := strings.Cut(line, ":")
		known, listed := want[name]
		delete(want, name)
		switch {
		case strings.HasPrefix(strings.TrimSpace(name), "UNKNOWN("): // unknown to this release of the tool
		case !listed, usable(line) != known && !strings.Contains(line, ": UNSUPPORTED"):
			t.Errorf("%q differs from the output of the Apache Kafka tool", line)
		case usable(line) != "":
			served++
		}
	}
	if len(want) > 0 || served < 40 || !slices.Contains(got, "Produce(0): 0 to 13 [usable: 13],") {
		t.Errorf("%d APIs are usable, and %v are missing: %v", served, want, got)
	}
}

// TestCompatVersion checks that every tool prints the emulated Kafka release without connecting to a broker.
func TestCompatVersion(t *testing.T) {
	t.Parallel()
	for _, cmd := range compat.Command().Commands() {
		if r := kvorum(t, "compat", cmd.Name(), "--version"); r.code != exit.OK || r.stdout != tool.Version+"\n" {
			t.Errorf("%s --version: %+v", cmd.Name(), r)
		}
	}
}

// TestCompatSharedOptions checks options of the Apache Kafka tools that scripts commonly use.
func TestCompatSharedOptions(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t)
	if r := kvorum(t, "topic", "create", "T", "-b", broker); r.code != exit.OK {
		t.Fatalf("create: %+v", r)
	}
	configs, plain, secure := filepath.Join(t.TempDir(), "topic.properties"), filepath.Join(t.TempDir(), "client.properties"),
		filepath.Join(t.TempDir(), "secure.properties")
	clitest.WriteFile(t, configs, "# a comment\nretention.ms = 3600000\ncleanup.policy=compact,delete\n")
	clitest.WriteFile(t, plain, "security.protocol=PLAINTEXT\nclient.id=ops\nrequest.timeout.ms=60000\n")
	clitest.WriteFile(t, secure, "security.protocol=SASL_SSL\n")
	for _, c := range []struct {
		words string
		code  int
		want  string // a substring of stdout or stderr
	}{
		{"kafka-configs --alter --topic T --add-config-file " + configs, exit.OK, "Completed updating config for topic T."},
		{"kafka-configs --describe --topic T", exit.OK, "cleanup.policy=compact,delete "},
		{"kafka-configs --alter --broker 1 --add-config log.cleaner.threads=2", exit.OK, "Completed updating config for broker 1."},
		{"kafka-configs --describe --broker-defaults", exit.OK, "Default configs for brokers in the cluster are:"},
		{"kafka-configs --alter --topic T --entity-type topics --add-config a=b",
			exit.Failure, "Only 'users' and 'clients' entity types may be specified together"},
		{"kafka-configs --alter --user u --client c --add-config producer_byte_rate=1000", exit.OK, "Completed updating config for user u."},
		{"kafka-configs --describe --entity-type users --entity-name u --entity-type clients --entity-name c",
			exit.OK, "Quota configs for user-principal 'u', client-id 'c' are producer_byte_rate=1000.0"},
		{"kafka-topics --create --topic T", exit.Failure, "org.apache.kafka.common.errors.TopicExistsException: Topic 'T' already exists."},
		{"kafka-topics --alter --topic T --config retention.ms=1", exit.Failure, "(To alter topic configurations, the kafka-configs tool can be used.)"},
		{"kafka-topics --list --command-config " + plain, exit.OK, "T\n"},
		{"kafka-topics --list --command-config " + secure, exit.Failure, "sasl.mechanism is not set, which means Kerberos (GSSAPI); set it to one of PLAIN"},
		{"kafka-consumer-groups --list --timeout 60000", exit.OK, ""},
		{"kafka-consumer-groups --reset-offsets --group g --topic T --to-earliest --execute", exit.OK, "g"},
		{"kafka-consumer-groups --delete-offsets --group g --topic gone", exit.OK, "Error: org.apache.kafka.common.errors.UnknownTopicOrPartitionException"},
	} {
		r := kvorum(t, append([]string{"compat"}, append(strings.Fields(c.words), "--bootstrap-server", broker)...)...)
		if r.code != c.code || !strings.Contains(r.stdout+r.stderr, c.want) {
			t.Errorf("%s: %+v\nwant %q", c.words, r, c.want)
		}
	}
}
