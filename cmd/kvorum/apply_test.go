package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestApplyTwice checks that apply creates what the files declare, and that a second apply changes nothing.
func TestApplyTwice(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 2)
	dir := t.TempDir()
	at := []string{"-f", dir, "-b", cluster.Bootstrap}
	run := func(command string, code int, want string) {
		t.Helper()
		if r := kvorum(t, append([]string{command}, at...)...); r.code != code || r.stdout != want || r.stderr != "" {
			t.Fatalf("%s: %+v\nwant %d and\n%s", command, r, code, want)
		}
	}
	clitest.WriteFile(t, filepath.Join(dir, "orders.yaml"), "topics:\n  orders: {partitions: 2, replicas: 1, configs: {retention.ms: 5000}}\n")
	clitest.WriteFile(t, filepath.Join(dir, "more.yml"), "topics: [payments]\n")
	plan := "+ topic payments\n+ topic orders: 2 partitions, 1 replica\n    retention.ms: 5000\n\n2 to create, 0 to change, 0 to delete\n"
	run("diff", exit.Failure, plan)
	run("apply", exit.OK, plan+"\ntopic payments: created\ntopic orders: created\n")
	run("diff", exit.OK, "nothing to change\n")
	run("apply", exit.OK, "nothing to change\n")

	clitest.WriteFile(t, filepath.Join(dir, "orders.yaml"), "topics:\n  orders: {partitions: 3, replicas: 2, configs: {retention.ms: ~, segment.ms: 7000}}\n")
	clitest.WriteFile(t, filepath.Join(dir, "more.yml"), "topics: {payments: {delete: true}}\n")
	run("diff", exit.Failure, "- topic payments\n    ! deletes data: the topic is deleted with all its records; "+
		"it can be restored for 24h0m0s after deletion, unless the brokers run low on disk space\n"+
		"~ topic orders\n    partitions: 2 -> 3\n    replicas: 1 -> 2\n    retention.ms: 5000 -> (default)\n"+
		"    segment.ms: (default) -> 7000\n\n0 to create, 1 to change, 1 to delete\nwarning: this plan deletes data in 1 topic\n2 partitions will be reassigned\n")
	if r := kvorum(t, append([]string{"apply", "--throttle", "1GB"}, at...)...); r.code != exit.OK {
		t.Fatalf("apply: %+v", r)
	}
	run("diff", exit.OK, "nothing to change\n")
}

// TestDiffExitsWith2OnError checks that diff exits with status 2 if it cannot compare, like diff(1).
func TestDiffExitsWith2OnError(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "t.yaml")
	clitest.WriteFile(t, file, "topic: {a: {partitons: 1}}\n")
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"diff"}, "specify a file or directory: -f topics.yaml"},
		{[]string{"diff", "--nosuch"}, "unknown flag: --nosuch: run `kvorum diff --help` for a list of flags"},
		{[]string{"diff", "-f", file}, file + ":1: topic a has no field partitons: did you mean partitions?"},
		{[]string{"diff", "-f", t.TempDir()}, ""},
		{[]string{"diff", "-f", "/dev/null", "--prune"},
			"/dev/null is empty, so --prune would delete the resources that it should declare: restore or remove the file"},
	} {
		r := kvorum(t, c.args...)
		if r.code != exit.Unhealthy || c.want != "" && r.stderr != "kvorum: "+c.want+"\n" || r.stdout != "" {
			t.Errorf("%v: %+v", c.args, r)
		}
	}
}

// TestApplyDescribesOnlyOwnedTopics checks that apply describes only the topics that the files own. A principal that consumes other teams' topics can list
// those topics but cannot read their configs.
func TestApplyDescribesOnlyOwnedTopics(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "theirs"}, kvorumtest.Topic{Name: "ours-a"}))
	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.DescribeConfigs}, Error: kerr.TopicAuthorizationFailed, Match: func(r kmsg.Request) bool {
		return slices.ContainsFunc(r.(*kmsg.DescribeConfigsRequest).Resources, func(r kmsg.DescribeConfigsRequestResource) bool { return r.ResourceName == "theirs" })
	}})
	file := filepath.Join(t.TempDir(), "ours.yaml")
	clitest.WriteFile(t, file, "owns: {topics: 'ours-*'}\ntopics: [ours-b]\n")
	if r := kvorum(t, "apply", "-f", file, "--prune", "-b", cluster.Bootstrap); r.code != exit.OK || !strings.Contains(r.stdout, "topic ours-a: deleted\n") {
		t.Errorf("apply: %+v", r)
	}
	if r := kvorum(t, "export", "ours-*", "-b", cluster.Bootstrap); r.code != exit.OK || !strings.Contains(r.stdout, "ours-b:") {
		t.Errorf("export: %+v", r)
	}
	if r := kvorum(t, "export", "-b", cluster.Bootstrap); r.code != exit.Failure || r.stdout != "" {
		t.Errorf("an incomplete export must fail without output: %+v", r)
	}
}

// TestDiffDuringReassignment checks that diff ignores the extra replicas that a partition has during a reassignment.
func TestDiffDuringReassignment(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 2)
	cluster.Stop(2) // so that the reassignment to broker 2 cannot complete
	file := filepath.Join(t.TempDir(), "orders.yaml")
	clitest.WriteFile(t, file, "topics: {orders: {partitions: 1, replicas: 1}}\n")
	if r := kvorum(t, "apply", "-f", file, "-b", cluster.Bootstrap); r.code != exit.OK {
		t.Fatalf("apply: %+v", r)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign("orders", 0, []int32{2})
	if resp, err := kadm.NewClient(client).AlterPartitionAssignments(t.Context(), move); err != nil || resp.Error() != nil {
		t.Fatal(err, resp.Error())
	}
	if r := kvorum(t, "diff", "-f", file, "-b", cluster.Bootstrap); r.code != exit.OK || r.stdout != "nothing to change\n" {
		t.Errorf("diff: %+v", r)
	}
}

// TestPruneKeepsTheCurrentUser checks that --prune keeps the user that runs it, even if the files own all users. Otherwise the next run could not
// authenticate.
func TestPruneKeepsTheCurrentUser(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, saslClients(t, "PLAIN,SCRAM-SHA-512", nil)...)
	as := func(user, mechanism string, words ...string) cmdResult {
		t.Helper()
		return passwordShell.kvorum(t, append(words, "-b", broker, "-X", "user="+user, "-X", "pass=env:PASSWORD", "-X", "sasl.mechanism="+mechanism)...)
	}
	for _, user := range []string{"ci", "old"} {
		if r := as("ops", "plain", "user", "create", user, "--password", "env:PASSWORD"); r.code != exit.OK {
			t.Fatalf("%+v", r)
		}
	}
	file := filepath.Join(t.TempDir(), "users.yaml")
	clitest.WriteFile(t, file, "owns: {users: '*'}\n")
	const plan = "- user old\n\n0 to create, 0 to change, 1 to delete\nuser ci is owned by the files but not declared: not deleted, because this command " +
		"authenticates as that user\n"
	if r := as("ci", "scram-sha-512", "diff", "-f", file, "--prune"); r.code != exit.Failure || r.stdout != plan {
		t.Errorf("diff: %+v", r)
	}
	if r := as("ci", "scram-sha-512", "apply", "-f", file, "--prune"); r.code != exit.OK || r.stdout != plan+"\nuser old: deleted\n" {
		t.Errorf("apply: %+v", r)
	}
	if r := as("ci", "scram-sha-512", "user", "list"); r.code != exit.OK || strings.Contains(r.stdout, "old") {
		t.Errorf("the next command: %+v", r)
	}
}
