//go:build processes

package responses

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/peer"
)

// TestGroupToolsMatchApacheKafka uses the Apache Kafka 4.4 tools to describe and alter a consumer protocol group and a streams group, each with one
// member.
func TestGroupToolsMatchApacheKafka(t *testing.T) {
	tools := peer.Require(t, peer.V44).StartDriver(t)
	scenario{
		properties: map[string]string{
			"offsets.topic.num.partitions":          "1",
			"group.consumer.max.session.timeout.ms": "900000", "group.consumer.session.timeout.ms": "900000",
			"group.streams.max.session.timeout.ms": "900000", "group.streams.session.timeout.ms": "900000",
			"group.streams.initial.rebalance.delay.ms": "0",
		},
		directories: 1, run: func(a *recorder) { a.useTools(tools) }, version: peer.V44, golden: "testdata/apache-4.4.0-grouptools.txt",
	}.compare(t)
}

func (a *recorder) useTools(d *peer.Driver) {
	a.createTopics("a", "b")
	find := func() kmsg.Request {
		return &kmsg.FindCoordinatorRequest{CoordinatorKey: "c", CoordinatorKeys: []string{"c"}}
	}
	a.until("the coordinator", 3, find, func(r kmsg.Response) bool { return r.(*kmsg.FindCoordinatorResponse).ErrorCode == 0 })
	a.until("a consumer to join", 1, consumerHeartbeat("c", "m", 0, instance("i")),
		func(r kmsg.Response) bool { return r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode == 0 })
	a.until("a streams member to join", 0, streamsHeartbeat("s", "w", 0),
		func(r kmsg.Response) bool { return r.(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode == 0 })
	for _, c := range []struct {
		tool peer.Tool
		args string
	}{
		{peer.Groups, "--list"},
		{peer.Groups, "--list --group-type consumer"},
		{peer.Groups, "--list --consumer"},
		{peer.Groups, "--list --streams"},
		{peer.ConsumerGroups, "--list --state --type"},
		{peer.ConsumerGroups, "--describe --group c"},
		{peer.ConsumerGroups, "--describe --group c --offsets --verbose"},
		{peer.ConsumerGroups, "--describe --group c --members"},
		{peer.ConsumerGroups, "--describe --group c --members --verbose"},
		{peer.ConsumerGroups, "--describe --group c --state --verbose"},
		{peer.ConsumerGroups, "--describe --group s"},
		{peer.ConsumerGroups, "--delete --group c"},
		{peer.ConsumerGroups, "--reset-offsets --group c --to-earliest --topic a --execute"},
		{peer.StreamsGroups, "--list --state"},
		{peer.StreamsGroups, "--describe --group s"},
		{peer.StreamsGroups, "--describe --group s --members"},
		{peer.StreamsGroups, "--describe --group s --members --verbose"},
		{peer.StreamsGroups, "--describe --group s --state --verbose"},
		{peer.StreamsGroups, "--describe --group c"},
		{peer.StreamsGroups, "--delete --group s"},
	} {
		out, err := d.Tool(a.Context(), c.tool, append([]string{"--bootstrap-server", a.address}, strings.Fields(c.args)...)...)
		if err != nil {
			a.Fatal(err)
		}
		var lines []string
		for line := range strings.Lines(out.Stdout + out.Stderr) {
			// Collapse whitespace, because column widths depend on the longest address, and drop stack traces.
			if words := strings.Fields(line); len(words) > 0 && words[0] != "at" && words[0] != "..." {
				lines = append(lines, strings.Join(words, " "))
			}
		}
		slices.Sort(lines)
		a.note("kafka-"+string(c.tool)+" "+c.args, lines)
	}
}
