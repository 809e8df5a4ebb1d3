package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/broker/kvorumtest"
)

// TestCompatConsole produces and consumes records with the options of the Apache Kafka console tools, and compares the output with their recordings.
func TestCompatConsole(t *testing.T) {
	broker := kvorumtest.Start(t)
	recorded := readRecorded(t)
	if r := kvorum(t, "topic", "create", "a", "-p", "3", "-b", broker); r.code != exitOK {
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
	if r := kvorum(t, "topic", "create", "compacted", "-p", "2", "-c", "cleanup.policy=compact", "-b", broker); r.code != exitOK {
		t.Fatalf("create: %+v", r)
	}
	checkCompat(t, broker, "", "h1:v1,h2:NULL\tk\tv\nNULL\tgone\tNULL\n", "clients 11", recorded)
	checkCompat(t, broker, "", "", "clients 12", recorded)
	checkCompat(t, broker, "", "no key\n", "clients 13", recorded)
	consume := func(words string) cmdResult {
		t.Helper()
		return kvorum(t, append([]string{"compat", "kafka-console-consumer", "--bootstrap-server", broker}, strings.Fields(words)...)...)
	}
	if r := consume("--topic a --partition 1 --offset earliest --max-messages 1"); r.code != exitOK || r.stdout != "v3\n" ||
		r.stderr != "Processed a total of 1 messages\n" {
		t.Errorf("a partition from its beginning: %+v", r)
	}
	if r := consume("--topic a --formatter com.example.Formatter"); r.code != exitError || !strings.Contains(r.stderr, "kvorum topic consume --format") {
		t.Errorf("a custom formatter class: %+v", r)
	}
	if r := consume("--topic bad/name --timeout-ms 20000"); r.code != exitOK ||
		!strings.Contains(r.stderr, "terminating consumer process: org.apache.kafka.common.errors.InvalidTopicException: ") {
		t.Errorf("an invalid topic name: %+v", r)
	}
	if r := consume("--topic a --offset 5"); r.code != exitError || !strings.Contains(r.stderr, "The partition is required when offset is specified.") {
		t.Errorf("an offset without a partition: %+v", r)
	}
}

// TestLineReader checks that lines are parsed into records as in Apache Kafka's LineMessageReader.
func TestLineReader(t *testing.T) {
	for _, c := range []struct {
		name, properties, line string
		want                   string // the key, value and headers, or the error
	}{
		{"value", "", "a\tb", `nil "a\tb" []`},
		{"key", "parse.key=true", "k\tv\tw", `"k" "v\tw" []`},
		{"separator", "parse.key=true,key.separator=::", "k::v", `"k" "v" []`},
		{"empty value", "parse.key=true", "k\t", `"k" "" []`},
		{"no key", "parse.key=true", "v", "No key separator found on line number 1: 'v'"},
		{"no key, error ignored", "parse.key=true,ignore.error=true", "v", `nil "v" []`},
		{"null", "parse.key=TRUE,null.marker=NULL", "NULL\tNULL", `nil nil []`},
		{"headers", "parse.headers=true,parse.key=true", "a:1,b:\tk\tv", `"k" "v" [a="1" b=""]`},
		{"null headers", "parse.headers=true,null.marker=-", "-\tv", `nil "v" []`},
		{"null in a header", "parse.headers=true,null.marker=-", "a:-\tv", `nil "v" [a=nil]`},
		{"header without value", "parse.headers=true", "a\tv", "No header key separator found in pair 'a' on line number 1"},
		{"equal separators", "headers.separator=:", "", "headers.separator and headers.key.separator may not be equal"},
	} {
		properties, err := withPropertyArgs(nil, strings.FieldsFunc(c.properties, func(r rune) bool { return r == ',' }))
		if err != nil {
			t.Fatal(err)
		}
		reader, err := newLineReader("t", properties)
		got := ""
		if err == nil {
			r, failed := reader.record(c.line)
			if err = failed; err == nil {
				var headers []string
				for _, h := range r.Headers {
					headers = append(headers, h.Key+"="+quoted(h.Value))
				}
				got = fmt.Sprintf("%s %s %v", quoted(r.Key), quoted(r.Value), headers)
			}
		}
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
	in := lines(strings.NewReader("a\r\nb\rc\n\nd"))
	var found []string
	for in.Scan() {
		found = append(found, in.Text())
	}
	if got := fmt.Sprintf("%q", found); got != `["a" "b" "c" "" "d"]` {
		t.Errorf("got lines %s", got)
	}
}

func quoted(b []byte) string {
	if b == nil {
		return "nil"
	}
	return fmt.Sprintf("%q", b)
}

// TestCompatReassign reassigns partitions with the options of the Apache Kafka tool, and compares the output with its recording.
func TestCompatReassign(t *testing.T) {
	broker := kvorumtest.Start(t)
	recorded := readRecorded(t)
	file := filepath.Join(t.TempDir(), "file.json")
	if r := kvorum(t, "topic", "create", "a", "-p", "3", "-b", broker); r.code != exitOK {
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
		write(t, file, text)
		checkCompat(t, broker, file, "", fmt.Sprintf("reassign %d", i+1), recorded)
	}
}

// TestCompatReassignMoves reassigns a replica from one broker to another, with a throttle.
func TestCompatReassignMoves(t *testing.T) {
	brokers := kvorumtest.StartCluster(t, 2)
	file := filepath.Join(t.TempDir(), "plan.json")
	run := func(words string) cmdResult {
		t.Helper()
		return kvorum(t, append([]string{"compat", "kafka-reassign-partitions", "--bootstrap-server", brokers.Bootstrap}, strings.Fields(words)...)...)
	}
	if r := kvorum(t, "compat", "kafka-topics", "--bootstrap-server", brokers.Bootstrap, "--create", "--topic", "a", "--replica-assignment",
		"1"); r.code != exitOK {
		t.Fatalf("create: %+v", r)
	}
	write(t, file, `{"partitions":[{"topic":"a","partition":0,"replicas":[2]}]}`)
	r := run("--execute --throttle 1000000 --reassignment-json-file " + file)
	for _, want := range []string{"Warning: You must run --verify periodically", "The inter-broker throttle limit was set to 1000000 B/s\n",
		"Successfully started partition reassignment for a-0\n"} {
		if r.code != exitOK || !strings.Contains(r.stdout, want) {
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
		if r.code == exitOK && !strings.Contains(r.stdout, "throttled") {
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
	brokers := kvorumtest.StartCluster(t, 3)
	file := filepath.Join(t.TempDir(), "plan.json")
	tool := func(words string) cmdResult {
		t.Helper()
		return kvorum(t, strings.Fields("compat "+words+" --bootstrap-server "+brokers.Bootstrap)...)
	}
	if r := tool("kafka-topics --create --topic a --replica-assignment 1:3"); r.code != exitOK {
		t.Fatalf("create: %+v", r)
	}
	brokers.Stop(3)
	write(t, file, `{"partitions":[{"topic":"a","partition":0,"replicas":[1,2]}]}`)
	execute := "kafka-reassign-partitions --execute --throttle 1000000 --reassignment-json-file " + file
	if r := tool(execute + " --disallow-replication-factor-change"); r.code != exitOK {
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
	if r := tool("kafka-configs --alter --entity-type brokers --entity-name 2 " + own); r.code != exitOK {
		t.Fatalf("set an existing throttle: %+v", r)
	}
	write(t, file, `{"partitions":[{"topic":"a","partition":0,"replicas":[1]}]}`)
	if r := tool(execute + " --disallow-replication-factor-change"); r.code != exitError || !strings.Contains(r.stdout, "Error reassigning partition(s)") {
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

// TestThrottleList checks that a replica list that is too long for a config value becomes the wildcard.
func TestThrottleList(t *testing.T) {
	if got := throttleList([]string{"1:2", "0:1"}); got != "0:1,1:2" {
		t.Error(got)
	}
	if got := throttleList(slices.Repeat([]string{"1000:1"}, 5000)); got != "*" {
		t.Errorf("%.100s", got)
	}
}

// TestCompatAPIVersions checks that the output for a kvorum broker matches the recording for an Apache Kafka broker, except for APIs that kvorum does
// not support and APIs that are newer than the tool.
func TestCompatAPIVersions(t *testing.T) {
	broker := kvorumtest.Start(t)
	r := kvorum(t, "compat", "kafka-broker-api-versions", "--bootstrap-server", broker)
	if r.code != exitOK {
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
	for _, cmd := range compatCommand().Commands() {
		if r := kvorum(t, "compat", cmd.Name(), "--version"); r.code != exitOK || r.stdout != compatVersion+"\n" {
			t.Errorf("%s --version: %+v", cmd.Name(), r)
		}
	}
}

// TestCompatSharedOptions checks options of the Apache Kafka tools that scripts commonly use.
func TestCompatSharedOptions(t *testing.T) {
	broker := kvorumtest.Start(t)
	if r := kvorum(t, "topic", "create", "T", "-b", broker); r.code != exitOK {
		t.Fatalf("create: %+v", r)
	}
	configs, plain, secure := filepath.Join(t.TempDir(), "topic.properties"), filepath.Join(t.TempDir(), "client.properties"),
		filepath.Join(t.TempDir(), "secure.properties")
	write(t, configs, "# a comment\nretention.ms = 3600000\ncleanup.policy=compact,delete\n")
	write(t, plain, "security.protocol=PLAINTEXT\nclient.id=ops\nrequest.timeout.ms=60000\n")
	write(t, secure, "security.protocol=SASL_SSL\n")
	for _, c := range []struct {
		words string
		code  int
		want  string // a substring of stdout or stderr
	}{
		{"kafka-configs --alter --topic T --add-config-file " + configs, exitOK, "Completed updating config for topic T."},
		{"kafka-configs --describe --topic T", exitOK, "cleanup.policy=compact,delete "},
		{"kafka-configs --alter --broker 1 --add-config log.cleaner.threads=2", exitOK, "Completed updating config for broker 1."},
		{"kafka-configs --describe --broker-defaults", exitOK, "Default configs for brokers in the cluster are:"},
		{"kafka-configs --alter --topic T --entity-type topics --add-config a=b",
			exitError, "Only 'users' and 'clients' entity types may be specified together"},
		{"kafka-configs --alter --user u --client c --add-config producer_byte_rate=1000", exitOK, "Completed updating config for user u."},
		{"kafka-configs --describe --entity-type users --entity-name u --entity-type clients --entity-name c",
			exitOK, "Quota configs for user-principal 'u', client-id 'c' are producer_byte_rate=1000.0"},
		{"kafka-topics --create --topic T", exitError, "org.apache.kafka.common.errors.TopicExistsException: Topic 'T' already exists."},
		{"kafka-topics --alter --topic T --config retention.ms=1", exitError, "(To alter topic configurations, the kafka-configs tool can be used.)"},
		{"kafka-topics --list --command-config " + plain, exitOK, "T\n"},
		{"kafka-topics --list --command-config " + secure, exitError, "sasl.mechanism is not set, which means Kerberos (GSSAPI); set it to one of PLAIN"},
		{"kafka-consumer-groups --list --timeout 60000", exitOK, ""},
		{"kafka-consumer-groups --reset-offsets --group g --topic T --to-earliest --execute", exitOK, "g"},
		{"kafka-consumer-groups --delete-offsets --group g --topic gone", exitOK, "Error: org.apache.kafka.common.errors.UnknownTopicOrPartitionException"},
	} {
		r := kvorum(t, append([]string{"compat"}, append(strings.Fields(c.words), "--bootstrap-server", broker)...)...)
		if r.code != c.code || !strings.Contains(r.stdout+r.stderr, c.want) {
			t.Errorf("%s: %+v\nwant %q", c.words, r, c.want)
		}
	}
}

// TestJavaErrors checks the Java exception names by which scripts recognize errors.
func TestJavaErrors(t *testing.T) {
	message := "Topic 'a' already exists."
	for _, c := range []struct {
		err     error
		message *string
		want    string
	}{
		{kerr.TopicAlreadyExists, &message, "TopicExistsException: Topic 'a' already exists."},
		{kerr.NonEmptyGroup, nil, "GroupNotEmptyException: The group is not empty."},
		{kerr.TopicAuthorizationFailed, nil, "TopicAuthorizationException: Topic authorization failed."},
		{kerr.GroupIDNotFound, nil, "GroupIdNotFoundException: The group id does not exist."},
		{kerr.UnknownServerError, nil, "UnknownServerException: The server experienced an unexpected error when processing the request."},
	} {
		if got := javaError(c.err, c.message); got != "org.apache.kafka.common.errors."+c.want {
			t.Errorf("%v is printed as %s", c.err, got)
		}
	}
}
