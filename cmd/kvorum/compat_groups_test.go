package main

import (
	"context"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestCompatAllGroupsWithoutGroups checks that --all-groups works without any groups, because monitoring scripts also run against new clusters.
func TestCompatAllGroupsWithoutGroups(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t)
	for what, want := range map[string]string{
		"--describe": "",
		"--delete":   "Deletion of requested consumer groups () was successful.\n",
	} {
		r := kvorum(t, "compat", "kafka-consumer-groups", "--bootstrap-server", broker, what, "--all-groups")
		if r.code != exit.OK || r.stdout != want {
			t.Errorf("%s: %+v; want %q", what, r, want)
		}
	}
}

// TestCompatConsumerGroup checks that a KIP-848 group is described with its protocol-specific fields, and that its offsets cannot be reset while it
// has members.
func TestCompatConsumerGroup(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	broker := kvorumtest.Start(t)
	writer, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	if _, err := kadm.NewClient(writer).CreateTopic(ctx, 3, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	if err := writer.ProduceSync(ctx, &kgo.Record{Topic: "orders", Partition: 1, Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.ServerSideBalancer(),
		kgo.ClientID("till"), kgo.DisableAutoCommit())
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	for reader.PollFetches(ctx).Empty() && ctx.Err() == nil {
	}
	if err := reader.CommitUncommittedOffsets(ctx); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ words, want string }{
		{"--list", `^billing$`},
		{"--list --type", `billing Consumer$`},
		{"--describe", `billing orders 0 - 0 - \S+ /127.0.0.1 till billing orders 1 1 1 0 \S+ /127.0.0.1 till billing orders 2 `},
		{"--describe --state", `uniform Stable 1$`},
		{"--describe --state --verbose", `GROUP-EPOCH TARGET-ASSIGNMENT-EPOCH #MEMBERS .* uniform Stable (\d+) (\d+) 1$`},
		{"--describe --members --verbose", `TARGET-ASSIGNMENT billing \S+ /127.0.0.1 till 3 \d+ orders:0,1,2 \d+ orders:0,1,2$`},
		{"--reset-offsets --topic orders --to-earliest --execute", `'billing' is inactive, but the current state is Stable`},
	} {
		args := append([]string{"compat", "kafka-consumer-groups", "--bootstrap-server", broker}, strings.Fields(c.words)...)
		if !strings.HasPrefix(c.words, "--list") {
			args = append(args, "--group", "billing")
		}
		r := kvorum(t, args...)
		if output := strings.Join(strings.Fields(r.stdout), " "); r.code != exit.OK || !regexp.MustCompile(c.want).MatchString(output) {
			t.Errorf("%s: %d %s\n%s\nwant %s", c.words, r.code, output, r.stderr, c.want)
		}
	}
}

// TestCompatValidateRegex checks --validate-regex, which does not connect to a broker.
func TestCompatValidateRegex(t *testing.T) {
	t.Parallel()
	for e, want := range map[string]string{
		"orders-.*":            "The regular expression `orders-.*` is valid.\n",
		"(":                    "The regular expression `(` is invalid: missing closing ).\n",
		"((a{100}){100}){100}": "The regular expression `((a{100}){100}){100}` is invalid: invalid repeat count.\n",
		"(a{900}){50}":         "The regular expression `(a{900}){50}` is invalid: ",
	} {
		r := kvorum(t, "compat", "kafka-consumer-groups", "--validate-regex", e)
		if r.code != exit.OK || !strings.HasPrefix(r.stdout, want) {
			t.Errorf("%s: %+v; want %q", e, r, want)
		}
	}
	if r := kvorum(t, "compat", "kafka-consumer-groups", "--list"); r.code == exit.OK || !strings.Contains(r.stderr, "bootstrap-server") {
		t.Errorf("--list without a broker: %+v", r)
	}
}

// TestCompatGroupsOfAllKinds checks that kafka-groups lists groups of every type, and that kafka-streams-groups lists, describes, resets and deletes
// only streams groups.
func TestCompatGroupsOfAllKinds(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	broker := kvorumtest.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for topic, partitions := range map[string]int32{"orders": 2, "rates": 1} { // one task reads both topics, and the other reads only orders
		if _, err := kadm.NewClient(client).CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
	}
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var old kadm.Offsets
	old.AddOffset("orders", 0, 1, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(ctx, "old", old); err != nil {
		t.Fatal(err)
	}
	// The heartbeats bypass the client's retries, so this request waits until the group's coordinator partition has loaded.
	if _, err := kadm.NewClient(client).FetchOffsets(ctx, "enricher"); err != nil {
		t.Fatal(err)
	}
	process, epoch := "p1", int32(0)
	beat := func() {
		t.Helper()
		q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		q.Group, q.MemberID, q.MemberEpoch, q.ProcessID, q.RebalanceTimeoutMillis = "enricher", "m1", epoch, &process, 60_000
		q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		if epoch == 0 {
			q.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
				SubtopologyID: "0", SourceTopics: []string{"orders", "rates"},
				StateChangelogTopics: []kmsg.TopicInfo{{Topic: "enricher-counts-changelog"}},
			}}}
		}
		response, err := client.Broker(1).Request(ctx, q)
		if err != nil {
			t.Fatal(err)
		}
		a := response.(*kmsg.StreamsGroupHeartbeatResponse)
		if err := kerr.ErrorForCode(a.ErrorCode); err != nil {
			t.Fatal(err)
		}
		epoch = a.MemberEpoch
	}
	check := func(line, want string) {
		t.Helper()
		words := strings.Fields(line)
		r := kvorum(t, slices.Concat([]string{"compat", words[0], "--bootstrap-server", broker}, words[1:])...)
		if output := strings.Join(strings.Fields(r.stdout), " "); !regexp.MustCompile("^" + want + "$").MatchString(output) {
			t.Errorf("%s: %d %q\n%s\nwant %s", line, r.code, output, r.stderr, want)
		}
	}
	for beat(); ctx.Err() == nil; beat() { // until the broker has created the changelog topic and the initial rebalance delay has passed
		d, err := kadm.NewClient(client).ListTopics(ctx, "enricher-counts-changelog")
		if r := kvorum(t, "compat", "kafka-streams-groups", "--bootstrap-server", broker, "--list", "--state"); err == nil &&
			d["enricher-counts-changelog"].Err == nil && strings.Contains(r.stdout, "Stable") {
			break
		}
		time.Sleep(pollInterval)
	}
	const of = "kafka-streams-groups --group enricher "
	check("kafka-groups --list", `GROUP TYPE PROTOCOL enricher Streams streams old Classic`)
	check("kafka-groups --list --consumer", `GROUP TYPE PROTOCOL old Classic`)
	check("kafka-groups --list --group-type streams", `GROUP TYPE PROTOCOL enricher Streams streams`)
	check("kafka-consumer-groups --group old --reset-offsets --to-earliest --execute --topic orders --topic orders:0", `Error: Executing .*`)
	check("kafka-streams-groups --list", `enricher`)
	check(of+"--describe --state --verbose", `GROUP COORDINATOR \(ID\) ASSIGNOR STATE GROUP-EPOCH .* enricher \S+ \(1\) sticky Stable (\d+) (\d+) 1`)
	check(of+"--describe --members", `GROUP MEMBER PROCESS CLIENT-ID ASSIGNMENTS enricher m1 p1 \S+ ACTIVE: 0:\[0,1\];`)
	check(of+"--describe", `GROUP TOPIC PARTITION OFFSET-LAG enricher orders 0 1 enricher orders 1 0 enricher rates 0 0`)
	r := kvorum(t, "group", "describe", "enricher", "--brokers", broker)
	const offsets = `HOST( enricher orders [01] - 0 [01] [01] m1 \S+ \S+){2} enricher rates 0 - 0 0 0 m1 \S+ \S+ GROUP`
	if output := strings.Join(strings.Fields(r.stdout), " "); !regexp.MustCompile(offsets).MatchString(output) {
		t.Errorf("group describe: %d %q\n%s", r.code, output, r.stderr)
	}
	check("kafka-streams-groups --group old --describe", `Error: Executing streams group command failed due to \S+GroupIdNotFoundException: `+
		`Group old is not a streams group.`)
	check(of+"--reset-offsets --input-topic orders --to-earliest --dry-run",
		`Error: Assignments can only be reset if the group 'enricher' is inactive, .*`)
	epoch = -1
	beat()
	plan := filepath.Join(t.TempDir(), "plan")
	clitest.WriteFile(t, plan, "orders,0,1\n")
	check(of+"--reset-offsets --from-file "+plan+" --execute",
		`GROUP TOPIC PARTITION NEW-OFFSET enricher orders 0 1`)
	check(of+"--reset-offsets --all-input-topics --to-earliest --execute", `GROUP TOPIC PARTITION NEW-OFFSET enricher orders 0 0`)
	check(of+"--delete --delete-all-internal-topics",
		`Deletion of requested streams groups \('enricher'\) was successful. Deletion of associated internal topics .*`)
	check("kafka-streams-groups --group old --delete", `Error: Deletion of some streams groups failed: .* does not exist or is not a streams group.`)
}
