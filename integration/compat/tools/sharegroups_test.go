//go:build processes

package tools

import (
	"bytes"
	"context"
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// TestShareGroupsToolMatchesApacheKafka checks that `kvorum compat kafka-share-groups` prints the same output as Apache Kafka's tool. Each tool has
// its own share group, so that both can make changes.
func TestShareGroupsToolMatchesApacheKafka(t *testing.T) {
	kit := peer.Require(t, peer.V44)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	driver := kit.StartDriver(t)
	node := cluster.FormatSingleKvorum(ctx, t, map[string]string{
		"auto.create.topics.enable": "true", "num.partitions": "2",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
	})
	node.StartReady(ctx, t)
	client := cluster.NewClient(t, kgo.SeedBrokers(node.Bootstrap), kgo.AllowAutoTopicCreation(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	for partition := range int32(2) {
		for range 3 {
			cluster.Produce(ctx, t, client, &kgo.Record{Topic: "jobs", Partition: partition, Value: []byte("x")})
		}
	}
	const theirs, ours = "jobs-1", "jobs-2"
	for _, group := range []string{theirs, ours} {
		shareHeartbeat(ctx, t, client, group, 0)
	}
	binary := cluster.Binary(t)
	for _, words := range []string{
		"--list", "--list --state", "--list --state empty",
		"--describe --group GROUP", "--describe --group GROUP --offsets --verbose",
		"--describe --group GROUP --members", "--describe --group GROUP --members --verbose",
		"--describe --group GROUP --state", "--describe --group GROUP --state --verbose",
		"--reset-offsets --group GROUP --topic jobs --to-earliest --execute",
		"--delete --group GROUP", "--describe --group none",
		"leave",
		"--describe --group GROUP --members",
		"--describe --group GROUP --state",
		"--reset-offsets --group GROUP --topic jobs:1 --to-latest --dry-run",
		"--reset-offsets --group GROUP --topic jobs --to-earliest --execute",
		"--describe --group GROUP",
		"--delete-offsets --group GROUP --topic jobs",
		"--delete-offsets --group GROUP --topic none",
		"--describe --group GROUP",
		"--delete --group GROUP", "--delete --group GROUP",
	} {
		if words == "leave" {
			for _, group := range []string{theirs, ours} {
				shareHeartbeat(ctx, t, client, group, -1)
			}
			continue
		}
		args := func(group string) []string {
			return append([]string{"--bootstrap-server", node.Bootstrap}, strings.Fields(strings.ReplaceAll(words, "GROUP", group))...)
		}
		apache, err := driver.Tool(ctx, peer.ShareGroups, args(theirs)...)
		if err != nil {
			t.Fatalf("%s: %v", words, err)
		}
		cmd := exec.CommandContext(ctx, binary, append([]string{"compat", "kafka-share-groups"}, args(ours)...)...)
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil && !errors.As(err, new(*exec.ExitError)) {
			t.Fatalf("kvorum: %v", err)
		}
		want, got := tableOf(apache.Stdout), tableOf(string(out))
		if apache.Exit == 0 && want != got || (apache.Exit != 0) != (cmd.ProcessState.ExitCode() != 0) {
			t.Errorf("%s: Apache Kafka's tool (exit status %d):\n%s\n%s\nkvorum (exit status %d):\n%s\n%s", words, apache.Exit, want, apache.Stderr,
				cmd.ProcessState.ExitCode(), got, stderr.String())
		}
	}
	node.Stop(t)
}

// tableOf normalizes a tool's output, ignoring whitespace, line order and the group's number.
func tableOf(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		if line = strings.Join(strings.Fields(line), " "); line != "" {
			lines = append(lines, strings.ReplaceAll(line, "jobs-2", "jobs-1"))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// shareHeartbeat joins member m to a share group and sends heartbeats until it has an assignment. With epoch -1, the member leaves the group.
func shareHeartbeat(ctx context.Context, t *testing.T, client *kgo.Client, group string, epoch int32) {
	t.Helper()
	for ; ; time.Sleep(50 * time.Millisecond) { // retries until the coordinator is found, has loaded and has created its topics
		q := &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: "m", MemberEpoch: epoch}
		if epoch == 0 {
			q.SubscribedTopicNames = []string{"jobs"}
		}
		a, err := q.RequestWith(ctx, client)
		if err == nil {
			err = kerr.ErrorForCode(a.ErrorCode)
		}
		if ctx.Err() != nil {
			t.Fatalf("%s: %v", group, err)
		}
		if err != nil {
			continue
		}
		if epoch < 0 || a.Assignment != nil && len(a.Assignment.TopicPartitions) > 0 {
			return
		}
		epoch = a.MemberEpoch
	}
}
