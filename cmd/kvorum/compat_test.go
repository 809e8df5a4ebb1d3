package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testrepo"
)

// TestCompat runs command lines of the Apache Kafka tools through `kvorum compat`. It compares the output with what integration/compat/tools recorded
// from the Apache Kafka 4.3.1 tools against an Apache Kafka node, ignoring whitespace, IDs and line order.
func TestCompat(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t)
	file := filepath.Join(t.TempDir(), "file.json")
	recorded := readRecorded(t)
	produce := func(topic, partition, lines string) {
		t.Helper()
		r := kvorumReads(t, lines, "topic", "produce", topic, "-p", partition, "-o", "", "-f", `%d %v\n`, "-b", broker)
		if r.code != exit.OK {
			t.Fatalf("produce: %+v", r)
		}
	}
	check := func(sections ...string) {
		t.Helper()
		for _, name := range sections {
			checkCompat(t, broker, file, "", name, recorded)
		}
	}
	check("topics 1", "topics 2", "topics 3", "topics 4", "topics 5", "topics 6", "topics 7", "topics 8", "topics 9", "topics 10",
		"topics 11", "topics 12", "topics 13", "topics 15", "topics 16", "topics 17", "topics 18", "topics 19", "topics 20", "topics 21",
		"topics 23", "topics 24")
	if r := kvorum(t, "topic", "create", "b", "-p", "2", "-c", "retention.ms=-1", "-b", broker); r.code != exit.OK {
		// the recording created this topic with the replica assignment 1,1
		t.Fatalf("create: %+v", r)
	}
	check("topics 22", "topics 25", "topics 26", "topics 27")
	var timed strings.Builder
	for i := range 20 {
		timed.WriteString("17000000000" + string(rune('0'+i/10)) + string(rune('0'+i%10)) + " x\n")
	}
	produce("b", "0", timed.String())
	produce("a", "0", strings.Repeat("1750000000000 x\n", 14))
	produce("a", "1", strings.Repeat("1750000000000 x\n", 8))
	produce("a", "2", strings.Repeat("1750000000000 x\n", 28))
	produce("with.dot", "0", strings.Repeat("1700000000000 x\n", 3000))
	check("offsets 1", "offsets 2", "offsets 3", "offsets 4", "offsets 5", "offsets 7", "offsets 8", "offsets 9", "offsets 10", "offsets 11")
	clitest.WriteFile(t, file, `{"version":1,"partitions":[{"topic":"a","partition":0,"offset":3},{"topic":"a","partition":1,"offset":-1}]}`)
	check("offsets 12", "offsets 13")
	clitest.WriteFile(t, file, `{"version":1,"partitions":[{"topic":"a","partition":2,"offset":100000}]}`)
	check("offsets 14")
	clitest.WriteFile(t, file, `{"version":1,"partitions":[{"topic":"compacted","partition":0,"offset":0}]}`)
	check("offsets 15")
	for _, group := range []string{"verifiable", "console"} {
		offsets := filepath.Join(t.TempDir(), "offsets.csv")
		clitest.WriteFile(t, offsets, "a,0,14\na,1,8\na,2,28\n")
		if r := kvorum(t, "topic", "consume", "a", "-g", group, "-n", "1", "-b", broker); r.code != exit.OK {
			t.Fatalf("consume: %+v", r)
		}
		if r := kvorum(t, "group", "seek", group, "--to-file", offsets, "-b", broker); r.code != exit.OK {
			t.Fatalf("seek: %+v", r)
		}
	}
	check("groups 5", "groups 8", "groups 16", "groups 17", "groups 18", "groups 19", "groups 22")
	check("reset 1", "reset 2", "reset 3", "reset 4", "reset 5", "reset 6", "reset 7", "reset 8", "reset 9")
	clitest.WriteFile(t, file, "\ufeffa,0,4\r\na,1,5\r\n") // as a spreadsheet on Windows saves it
	check("reset 10", "reset 11", "reset 12", "reset 13", "reset 14", "reset 15", "reset 16")
	check("configs 1", "configs 2", "configs 3", "configs 4", "configs 5", "configs 6", "configs 7", "configs 8", "configs 9",
		"configs 11", "configs 12", "configs 13", "configs 14", "configs 15", "configs 16", "configs 17", "configs 18", "configs 20",
		"configs 21", "configs 22", "configs 23", "configs 24", "configs 25", "configs 26", "configs 27", "configs 28", "configs 29", "configs 30")
	clitest.WriteFile(t, file, "# saved by hand\nretention.ms = 7200000\nsegment.ms=3600000\n")
	check("configs 35", "configs 36", "configs 37", "configs 38", "configs 39")
	check("node 8", "node 9")
	r := kvorum(t, "compat", "kafka-topics", "--bootstrap-server", broker, "--list", "--zookeeper", "z:2181")
	if r.code != exit.Failure || !strings.Contains(r.stderr, "`kvorum topic`") {
		t.Errorf("an unknown option: %+v", r)
	}
}

// checkCompat runs the named recorded command against a broker, substituting file for FILE and passing stdin. It compares the output and whether the
// command fails.
func checkCompat(t *testing.T, broker, file, stdin, name string, recorded map[string]recordedCommand) {
	t.Helper()
	want, ok := recorded[name]
	if !ok {
		t.Fatalf("no recording named %q", name)
	}
	args := append([]string{"compat", "kafka-" + want.words[0], "--bootstrap-server", broker}, want.words[1:]...)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "FILE", file)
	}
	r := kvorumReads(t, stdin, args...)
	if got := comparable(r.stdout); got != want.stdout {
		t.Errorf("%s: kvorum %s\nprinted\n%s\nthe Apache Kafka tool printed\n%s\nstderr: %s", name, strings.Join(args, " "), got, want.stdout, r.stderr)
	}
	if (r.code != 0) != want.failed {
		t.Errorf("%s: exit status %d, the Apache Kafka tool failed: %v; stderr: %s", name, r.code, want.failed, r.stderr)
	}
}

// recordedCommand is one recorded command of an Apache Kafka tool and its output.
type recordedCommand struct {
	words  []string
	stdout string
	failed bool
}

func readRecorded(t *testing.T) map[string]recordedCommand {
	t.Helper()
	return readRecordedIn(t, "apache-4.3.1.txt")
}

func readRecordedIn(t *testing.T, file string) map[string]recordedCommand {
	t.Helper()
	text, err := os.ReadFile(testrepo.Path("integration/compat/tools/testdata", file))
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]recordedCommand{}
	for section := range strings.SplitSeq("\n"+string(text), "\n=== ") {
		name, rest, _ := strings.Cut(section, "\n")
		command, output, _ := strings.Cut(strings.TrimPrefix(rest, "$ "), "\n")
		stdout, after, hasExit := strings.Cut("\n"+output, "\nexit ")
		found[name] = recordedCommand{strings.Fields(command), comparable(stdout), hasExit && !strings.HasPrefix(after, "0")}
	}
	return found
}

var (
	someID    = regexp.MustCompile(`TopicId: \S+`)
	someHost  = regexp.MustCompile(`127\.0\.0\.1:\d+|<address>`)
	someTime  = regexp.MustCompile(`CreateTime:(\d+|<ms>)`)
	somePath  = regexp.MustCompile(`"log_dirs":\["/[^"]*"\]`)
	ofQuorum  = regexp.MustCompile(`(ClusterId|LeaderId|LeaderEpoch|HighWatermark|MaxFollowerLag|MaxFollowerLagTimeMs):\s+\S+|"directoryId": "[^"]*"`)
	ofReplica = regexp.MustCompile(`(?m)^(\S+\s+){6}(Leader|Follower|Observer)\s*$`)
	configsOf = regexp.MustCompile(`Configs: (\S*)`)
)

// comparable normalizes what differs between two nodes: IDs, addresses, column widths, the order of lines, and the order of a topic's configs.
func comparable(text string) string {
	text = someHost.ReplaceAllString(someID.ReplaceAllString(text, "TopicId: ID"), "ADDRESS")
	text = somePath.ReplaceAllString(someTime.ReplaceAllString(text, "CreateTime"), `"log_dirs":["<path>"]`)
	text = ofQuorum.ReplaceAllString(ofReplica.ReplaceAllString(text, "REPLICA $2"), "$1: ITS")
	text = configsOf.ReplaceAllStringFunc(text, func(c string) string {
		list := strings.Split(strings.TrimPrefix(c, "Configs: "), ",")
		slices.Sort(list)
		return "Configs: " + strings.Join(list, ",")
	})
	var lines []string
	for line := range strings.SplitSeq(text, "\n") {
		if words := strings.Join(strings.Fields(line), " "); words != "" {
			lines = append(lines, words)
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
