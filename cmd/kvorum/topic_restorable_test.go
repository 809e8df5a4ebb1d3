package main

import (
	"path/filepath"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestDeleteReportsWhetherTopicIsRestorable checks the forecast of every command that deletes topics, before anything is deleted.
func TestDeleteReportsWhetherTopicIsRestorable(t *testing.T) {
	t.Parallel()
	for want, option := range map[string]kvorumtest.Option{
		"can be restored for 24h0m0s after deletion":     kvorumtest.Property("kvorum.topic.restore.min.free.percent", "20"),
		"cannot be restored after deletion: broker ":     kvorumtest.Property("kvorum.topic.restore.window.ms", "0"),
		"cannot be restored after deletion: the disk of": kvorumtest.Property("kvorum.topic.restore.min.free.percent", "100"),
	} {
		broker := kvorumtest.Start(t, option, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 2}))
		file := filepath.Join(t.TempDir(), "topics.yaml")
		clitest.WriteFile(t, file, "owns: {topics: orders}\n")
		if r := kvorum(t, "apply", "--prune", "--dry-run", "-f", file, "-b", broker); !strings.Contains(r.stdout, want) {
			t.Errorf("apply: %+v, want %q", r, want)
		}
		r := kvorumReads(t, "no\n", "topic", "delete", "ord*", "-b", broker)
		if before, _, requested := strings.Cut(r.stderr, "[y/N]"); !requested || !strings.Contains(before, "orders "+want) {
			t.Errorf("before the confirmation: %+v, want %q", r, want)
		}
		for _, dryRun := range []string{"--dry-run=true", "--dry-run=false"} {
			if r := kvorum(t, "topic", "delete", "orders", dryRun, "-b", broker); r.code != exit.OK || !strings.Contains(r.stderr, "orders "+want) {
				t.Errorf("%s: %+v, want %q", dryRun, r, want)
			}
		}
		if strings.HasPrefix(want, "can be") {
			done(t, "topic", "create", "orders", "-b", broker)
			if r := kvorum(t, "topic", "restore", "orders", "--replace", "-b", broker); r.code != exit.OK || !strings.Contains(r.stderr, "orders "+want) {
				t.Errorf("restore --replace: %+v, want %q", r, want)
			}
		}
	}
}
