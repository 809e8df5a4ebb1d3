package main

import (
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestFeatures shows, lowers and raises feature levels with both `kvorum cluster features` and kafka-features.
func TestFeatures(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t)
	for _, c := range []struct {
		words string
		code  int
		says  []string
	}{
		{"cluster features", exit.OK, []string{"metadata.version 4.4-IV2 - -", "share.version 2 - -"}},
		{"cluster features upgrade --execute", exit.OK, []string{"The features are already at the requested levels."}},
		{"cluster features downgrade share.version=1 --dry-run", exit.OK, []string{"share.version 2 1 would change"}},
		{"cluster features downgrade metadata.version=4.3 --dry-run", exit.Failure, []string{"Refusing to perform the requested downgrade"}},
		{"cluster features downgrade transaction.version=1 --dry-run", exit.OK, []string{"transaction.version 2 1 would change"}},
		{"cluster features downgrade transaction.version=1 --execute", exit.OK, []string{"transaction.version 2 1 changed"}},
		{"cluster features upgrade --dry-run", exit.OK, []string{"transaction.version 1 2 would change yes"}},
		{"compat kafka-features describe", exit.OK, []string{
			"Feature: transaction.version SupportedMinVersion: 0 SupportedMaxVersion: 2 FinalizedVersionLevel: 1 Epoch:",
			"Feature: metadata.version SupportedMinVersion: 3.3-IV3 SupportedMaxVersion: 4.4-IV2 FinalizedVersionLevel: 4.4-IV2 Epoch:"}},
		{"compat kafka-features upgrade --feature transaction.version=2 --dry-run", exit.OK, []string{"transaction.version can be upgraded to 2."}},
		{"compat kafka-features upgrade --feature transaction.version=2", exit.OK, []string{"transaction.version was upgraded to 2."}},
		{"compat kafka-features disable --feature streams.version", exit.OK, []string{"streams.version was disabled."}},
		{"compat kafka-features downgrade --feature metadata.version=30", exit.Failure, []string{"Could not downgrade metadata.version to 30. The update failed " +
			"for all features since the following feature had an error: Unsupported metadata.version downgrade from 33 to 30.", "1 out of 1 operation(s) failed."}},
	} {
		args := append(strings.Fields(c.words), "--bootstrap-server", broker)
		r := kvorum(t, args...)
		output := strings.Join(strings.Fields(r.stdout+" "+r.stderr), " ")
		for _, want := range c.says {
			if r.code != c.code || !strings.Contains(output, want) {
				t.Errorf("kvorum %s: got exit status %d, want %d and %q:\n%s", c.words, r.code, c.code, want, r.stdout+r.stderr)
			}
		}
	}
}

// TestFeatureTables checks that the subcommands that need no cluster print exactly what kafka-features prints in Apache Kafka 4.4.0.
func TestFeatureTables(t *testing.T) {
	t.Parallel()
	for words, want := range map[string]string{
		"version-mapping": "metadata.version=33 (4.4-IV2)\nkraft.version=1\ntransaction.version=2\ngroup.version=1\n" +
			"eligible.leader.replicas.version=1\nshare.version=2\nstreams.version=1\n",
		"version-mapping --release-version 3.9": "metadata.version=21 (3.9)\nkraft.version=1\ntransaction.version=0\ngroup.version=0\n" +
			"eligible.leader.replicas.version=0\nshare.version=0\nstreams.version=0\n",
		"feature-dependencies --feature share.version=2 --feature eligible.leader.replicas.version=1": "share.version=2 has no dependencies.\n" +
			"eligible.leader.replicas.version=1 requires:\n    metadata.version=23 (4.0-IV1)\n",
	} {
		if r := kvorum(t, append([]string{"compat", "kafka-features"}, strings.Fields(words)...)...); r.code != exit.OK || r.stdout != want {
			t.Errorf("%s: exit status %d\n%s%s", words, r.code, r.stdout, r.stderr)
		}
	}
}
