//go:build processes

package tools

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// syntaxCases are command lines whose result depends on the option parser. The first word is the tool.
var syntaxCases = []string{
	"topics -list -topic=a", "topics --lis", "topics --list --list", "topics stray --list --topic a b", "topics --list -- --topic a",
	"topics --list --topic a --topic b", "topics --list --topic", "topics --list --topic --exclude-internal", "topics --describe -topic b",
	"configs --alter --topic a --add-config retention.ms=86400001 --add-config segment.ms=3600000",
	"configs -describe -entity-type users -entity-type clients -entity-name u -entity-name c", "configs --describe --topic a --topic b",
	"get-offsets -topic a -time -2", "get-offsets --topic a --time -1 --time -2",
	"consumer-groups --reset-offsets --group g --topic a --to-offset 010 --to-offset 2 --dry-run --export",
	"consumer-groups --list -state Empty -type classic", "consumer-groups --state --list stray", "consumer-groups --list --state Empty --state Stable",
	"share-groups -list stray", "streams-groups -list stray", "groups -list stray", "groups --list --cons", "reassign-partitions -list stray",
	"broker-api-versions --command-config a --command-config b", "console-producer --topic a --topic b",
	"metadata-quorum desc --re", "metadata-quorum describe -status", "metadata-quorum describe --status stray", "metadata-quorum describe --re --h",
	"metadata-quorum --bootstrap describe --status",
	"features d", "features v --rel 3.8 --rel=3.9", "features feature-dep --f group.version=1 --f share.version=1",
	"transactions l --dur -1", "transactions desc", "transactions describe-p --t b --p 0 --b -", "transactions describe-p --t b --p 0",
	"transactions list --transactional-id-pattern --duration-filter",
}

// TestCompatParsesOptionsLikeApacheKafka runs each command line with the Apache Kafka tool and with `kvorum compat`, against the same node. Both must
// fail, or both must print the same words and tabs.
func TestCompatParsesOptionsLikeApacheKafka(t *testing.T) {
	ctx, driver := t.Context(), peer.Require(t, peer.V44).StartDriver(t)
	node := cluster.FormatSingleKvorum(ctx, t, map[string]string{"num.partitions": "1", "offsets.topic.num.partitions": "1"})
	node.StartReady(ctx, t)
	defer node.Stop(t)
	for _, line := range []string{"topic create a b", "topic produce a"} {
		cmd := exec.CommandContext(ctx, cluster.Binary(t), strings.Fields(line+" -b "+node.Bootstrap)...)
		cmd.Stdin = strings.NewReader(strings.Repeat("record\n", 12))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", line, err, out)
		}
	}
	for _, line := range syntaxCases {
		tool, rest, _ := strings.Cut(line, " ")
		args := strings.Fields("--bootstrap-server INTERNAL://" + node.Bootstrap + " " + rest)
		want, err := driver.Tool(ctx, peer.Tool(tool), args...)
		if err != nil {
			t.Fatal(err)
		}
		got, err := exec.CommandContext(ctx, cluster.Binary(t), append([]string{"compat", "kafka-" + tool}, args...)...).Output()
		ignored := regexp.MustCompile(` `)
		if peer.Tool(tool) == peer.MetadataQuorum {
			ignored = regexp.MustCompile(`[ 0-9]`) // Offsets and timestamps advance.
		}
		normalize := func(text string) string { return strings.Trim(ignored.ReplaceAllString(text, ""), "\n") }
		// The group tools report an invalid option but exit with status 0.
		failed := want.Exit != 0 || strings.Contains(want.Stdout, "command failed due to")
		if (err != nil) != failed || err == nil && normalize(string(got)) != normalize(want.Stdout) {
			t.Errorf("%s: got %q, %v; Apache Kafka: %.600s", line, got, err, want)
		}
	}
}
