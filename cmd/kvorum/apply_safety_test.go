package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestPruneStopsAtSkippedFiles checks that a topic is not pruned while the directory holds its declaration in a file that is not read.
func TestPruneStopsAtSkippedFiles(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, kvorumtest.Topics(kvorumtest.Topic{Name: "shop-a"}))
	elsewhere := t.TempDir()
	clitest.WriteFile(t, filepath.Join(elsewhere, "topics.yaml"), "topics: [shop-a]\n")
	dir := t.TempDir()
	clitest.WriteFile(t, filepath.Join(dir, "owns.yaml"), "owns: {topics: 'shop-*'}\n")
	clitest.WriteFile(t, filepath.Join(dir, "README.md"), "topics:\n  example:\n")
	clitest.WriteFile(t, filepath.Join(dir, "password"), "secret\n")
	apply := func(more ...string) cmdResult {
		return kvorum(t, append([]string{"apply", "--prune", "-b", broker, "-f", dir}, more...)...)
	}
	for name, target := range map[string]string{
		"topics.yaml.txt": "topics.yaml", ".topics.yaml": "topics.yaml", "linked": ".", "dangling": "missing",
	} {
		path := filepath.Join(dir, name)
		if err := os.Symlink(filepath.Join(elsewhere, target), path); err != nil {
			t.Fatal(err)
		}
		if r := apply(); r.code != exit.Failure || !strings.Contains(r.stderr, path+": cannot prune") {
			t.Errorf("%s: %+v", name, r)
		}
		if name == "linked" {
			if r := apply("-f", path+"/"); r.code != exit.OK || r.stdout != "nothing to change\n" {
				t.Errorf("with the link on the command line: %+v", r)
			}
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	if r := apply(); r.code != exit.OK || !strings.Contains(r.stdout, "topic shop-a: deleted") {
		t.Errorf("without skipped declarations: %+v", r)
	}
}

// TestPlanComparesRetentionWithClusterDefault checks both output formats, on a cluster whose default retention is not Kafka's.
func TestPlanComparesRetentionWithClusterDefault(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, kvorumtest.Property("log.retention.hours", "1"), kvorumtest.Topics(
		kvorumtest.Topic{Name: "inherits"}, kvorumtest.Topic{Name: "overrides", Configs: map[string]string{"retention.ms": "7200000"}}))
	file := filepath.Join(t.TempDir(), "topics.yaml")
	for topic, want := range map[string]string{
		"inherits: {configs: {retention.ms: 60000}}":   "retention.ms changes from 3600000 to 60000: older records are deleted",
		"inherits: {configs: {retention.ms: 7200000}}": "",
		"overrides: {configs: {retention.ms: }}":       "retention.ms changes from 7200000 to 3600000: older records are deleted",
	} {
		clitest.WriteFile(t, file, "topics: {"+topic+"}\n")
		for format, flag := range map[string]string{"table": "warning: this plan deletes data in 1 topic", "json": `"data_loss"`} {
			r := kvorum(t, "apply", "--dry-run", "-f", file, "-b", broker, "-o", format)
			if r.code != exit.OK || !strings.Contains(r.stdout, want) || strings.Contains(r.stdout, flag) != (want != "") {
				t.Errorf("%s as %s: %+v, want %q", topic, format, r, want)
			}
		}
	}
}
