package main

import (
	"path/filepath"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// The backup has a cluster-wide retention that the operator has removed since.
func TestRestoringRetentionConfigHoldsExistingTopics(t *testing.T) {
	t.Parallel()
	c, backup := kvorumtest.StartCluster(t, 2), filepath.Join(t.TempDir(), "backup")
	expect := func(stdin, words string, code int, want string) {
		t.Helper()
		r := kvorumReads(t, stdin, append(strings.Fields(words), "-b", c.Bootstrap)...)
		if text := strings.Join(strings.Fields(r.stdout+" "+r.stderr), " "); r.code != code || !strings.Contains(text, want) {
			t.Fatalf("kvorum %s: got %+v, want status %d and %q", words, r, code, want)
		}
	}
	const list, release = "topic retention-hold list", "topic retention-hold release "
	expect("", "cluster config set log.retention.bytes=0", exit.OK, "")
	expect("", "quorum backup "+backup, exit.OK, "")
	expect("", "cluster config delete log.retention.bytes", exit.OK, "")
	expect("", "topic create orders --partitions 2 --replicas 1", exit.OK, "")
	expect("a\nb\nc\n", "topic produce orders", exit.OK, "")
	expect("", "quorum restore --dry-run "+backup, exit.OK, "missing suspends retention and compaction")
	expect("", list, exit.OK, "No held topics")

	expect("", "quorum restore "+backup, exit.OK, "restored suspends retention and compaction")
	expect("", list, exit.OK, "orders delete 604800000 0 3 (")
	expect("", list+" -o json", exit.OK, `"expired_records": 3`)
	expect("", list+" other", exit.OK, "No held topics")
	expect("", release, exit.Failure, "either topics or --all")
	expect("", release+"orders other --yes", exit.Failure, "topic other is not held")
	expect("", release+"orders --dry-run", exit.OK, "1 topic would be released")
	expect("no\n", release+"--all", exit.Failure, "permanently delete 3 records")
	expect("", release+"--all", exit.Failure, "no changes made")

	c.Stop(2)
	expect("", list, exit.Failure, "1 of 2 partitions")
	expect("", release+"--all --yes", exit.Failure, "use --force")
	expect("", release+"--all --yes --force", exit.OK, "Released 1 topic")
	expect("", list, exit.OK, "No held topics")
}
