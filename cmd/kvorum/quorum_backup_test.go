package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/admin/metadata"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestRestore checks that restore creates the missing items of a backup, and that a second run creates nothing. The backup contains Apache Kafka
// metadata.
func TestRestore(t *testing.T) {
	t.Parallel()
	const checkpoint = "00000000000000000267-0000000001.checkpoint"
	m, err := metadata.Open(filepath.Join("../../metadatalog/image/testdata/golden/4.3.1-main", checkpoint))
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close() // opened read-only
	state, err := m.StateAt(metadata.EndOfLog)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := (&metadata.Backup{ClusterID: clitest.ClusterID}).Write(dir, state); err != nil {
		t.Fatal(err)
	}
	broker := kvorumtest.Start(t)
	states := func(args ...string) (count map[string]int, text string) {
		t.Helper()
		r := kvorum(t, append([]string{"quorum", "restore", dir, "-b", broker}, args...)...)
		count = map[string]int{}
		for _, line := range strings.Split(r.stdout, "\n") {
			for _, state := range []string{"same", "different", "missing", "not restored", "restored"} {
				if strings.Contains(line, " "+state) {
					count[state]++
					break
				}
			}
		}
		return count, r.stdout + r.stderr
	}
	planned, text := states("--dry-run")
	if planned["missing"] == 0 || planned["restored"] > 0 {
		t.Fatalf("dry run: got %v:\n%s", planned, text)
	}
	done, text := states()
	if done["restored"] == 0 || done["missing"] > 0 || !strings.Contains(strings.Join(strings.Fields(text), " "), "users carol restored") {
		t.Errorf("restore: got %v:\n%s", done, text)
	}
	for _, want := range []string{"configs group ", "configs client-metrics "} {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
			t.Errorf("%q not found in\n%s", want, text)
		}
	}
	again, text := states()
	if again["same"]+again["different"] != done["restored"]+done["same"]+done["different"] || again["restored"] > 0 {
		t.Errorf("second restore: got %v after %v:\n%s", again, done, text)
	}

	if err := os.Truncate(filepath.Join(dir, checkpoint), 3000); err != nil {
		t.Fatal(err)
	}
	if r := kvorum(t, "quorum", "restore", dir, "-b", broker); r.code != exit.Failure ||
		!strings.Contains(r.stderr, "is unreadable or does not match the backup's checksum") {
		t.Errorf("a corrupt backup: %+v", r)
	}
}

func TestBackupCountsUsersAndCanBeCompared(t *testing.T) {
	t.Parallel()
	broker, dir := kvorumtest.Start(t), t.TempDir()
	before, after := filepath.Join(dir, "before"), filepath.Join(dir, "after")
	done(t, "quorum", "backup", before, "-b", broker)
	done(t, "topic", "create", "orders", "-b", broker)
	passwordShell.done(t, "user", "create", "alice", "--password=env:PASSWORD", "-b", broker)
	passwordShell.done(t, "quorum", "backup", after, "-b", broker)
	b, state, err := metadata.ReadBackup(after)
	if err != nil {
		t.Fatal(err)
	}
	if credentials := len(slices.Collect(state.Image.ScramCredentials())); credentials != 2 || b.Users != 1 {
		t.Errorf("the backup counts %d users for %d credentials, want 1 for 2", b.Users, credentials)
	}
	for _, args := range [][]string{{before, after}, {before, filepath.Join(after, b.File)}, {before}} {
		if r := passwordShell.kvorum(t, append([]string{"metadata", "diff", "-b", broker}, args...)...); r.code != exit.OK ||
			!strings.Contains(r.stdout, "+ /topics/orders") {
			t.Errorf("diff %v: %+v", args, r)
		}
	}
}

// A cluster-wide min.insync.replicas of 1 that a client sets is explicit, and would deprive new topics of their default minimum.
func TestRestoreOmitsThePlaceholderMinISR(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t)
	restored := func() bool {
		t.Helper()
		dir := filepath.Join(t.TempDir(), "backup")
		done(t, "quorum", "backup", dir, "-b", broker)
		return strings.Contains(kvorum(t, "quorum", "restore", dir, "--dry-run", "-b", broker).stdout, "min.insync.replicas")
	}
	if restored() {
		t.Error("the restore includes the placeholder")
	}
	done(t, "cluster", "config", "set", "min.insync.replicas=1", "-b", broker)
	if !restored() {
		t.Error("the restore omits an explicit value")
	}
}

// A backup has the text of a config as it was set, and DescribeConfigs returns the normalized value.
func TestRestoreComparesConfigsByValue(t *testing.T) {
	t.Parallel()
	broker, dir := kvorumtest.Start(t, kvorumtest.Topics(kvorumtest.Topic{
		Name: "orders", Configs: map[string]string{"cleanup.policy": "compact, delete", "min.cleanable.dirty.ratio": "0.10"},
	})), filepath.Join(t.TempDir(), "backup")
	done(t, "compat", "kafka-configs", "--bootstrap-server", broker, "--alter", "--entity-type", "groups", "--entity-name", "g",
		"--add-config", "share.renew.acknowledge.enable=FALSE")
	done(t, "cluster", "config", "set", "log.cleaner.min.cleanable.ratio=0.10", "-b", broker)
	done(t, "quorum", "backup", dir, "-b", broker)
	if r := kvorum(t, "quorum", "restore", dir, "--dry-run", "-b", broker); r.code != exit.OK || strings.Contains(r.stdout, " different") {
		t.Errorf("the cluster differs from its own backup: %+v", r)
	}
	done(t, "topic", "alter-config", "orders", "--set", "min.cleanable.dirty.ratio=0.2", "-b", broker)
	if r := kvorum(t, "quorum", "restore", dir, "--dry-run", "-b", broker); !strings.Contains(r.stdout, "the configs differ") {
		t.Errorf("a changed config is not reported: %+v", r)
	}
}
