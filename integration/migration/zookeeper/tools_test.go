//go:build processes

package zookeeper

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/printed"
)

// toolCommands lists commands of Apache Kafka's tools that describe what Fill has created. Their output must not change during a migration.
var toolCommands = []struct {
	tool peer.Tool
	args string
}{
	{peer.Topics, "--describe --topic topic-.*"},
	{peer.GetOffsets, "--topic topic-.*"},
	{peer.ConsumerGroups, "--describe --group g1"},
	{peer.Configs, "--describe --entity-type topics"},
	{peer.Configs, "--describe --entity-type brokers --entity-default"},
	{peer.Configs, "--describe --entity-type users"},
	{peer.Configs, "--describe --entity-type clients"},
	{peer.Configs, "--describe --entity-type users --entity-type clients"},
	{peer.Configs, "--describe --entity-type ips"},
	{peer.ACLs, "--list"},
}

// electable matches the parts of a kafka-topics line that an election changes: the leader, and everything after the replicas.
var electable = regexp.MustCompile(`\tLeader: \S+\t(Replicas: \S+).*`)

const unlimitedAhead = "message.timestamp.after.max.ms=9223372036854775807"

// printed returns the output of toolCommands. If controller is set, it lists the ACLs through that controller, because kvorum's brokers in these
// tests have no authorizer to query.
func (c *Cluster) printed(ctx context.Context, t *testing.T, d *peer.Driver, controller string) description {
	t.Helper()
	out := description{}
	for _, q := range toolCommands {
		to := []string{"--bootstrap-server", c.Brokers[0].Listener}
		if q.tool == peer.ACLs && controller != "" {
			to = []string{"--bootstrap-controller", controller}
		}
		result, err := d.Tool(ctx, q.tool, append(to, strings.Fields(q.args)...)...)
		if err != nil || result.Exit != 0 || len(result.Stdout) == 0 && !strings.HasSuffix(q.args, "ips") {
			t.Fatalf("%s %s: %v %v", q.tool, q.args, result, err)
		}
		text := electable.ReplaceAllString(result.Stdout, "\t$1")
		// The plan moves this default of Kafka 3 into the brokers' config files, so kafka-topics starts to list the unchanged value.
		text = strings.NewReplacer(unlimitedAhead+",", "", ","+unlimitedAhead, "").Replace(text)
		if q.tool == peer.ACLs {
			text = printed.Resources(text)
		}
		for line := range strings.Lines(printed.Sorted(text)) {
			if !strings.Contains(line, "Dynamic configs for topic") || strings.Contains(line, "topic topic-") {
				out[string(q.tool)+" "+q.args+" prints "+line] = ""
			}
		}
	}
	return out
}
