package main

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testterminal"
)

// TestIrreversibleChangesAskOnATerminal declines each prompt and checks that nothing has changed. It then accepts the prompt and checks the change.
func TestIrreversibleChangesAskOnATerminal(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 1, kvorumtest.Property("kvorum.remote.storage.url", "file://"+t.TempDir()),
		kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 2, Records: []*kgo.Record{{}, {}, {}}}))
	broker := cluster.Bootstrap
	for _, c := range []struct{ setup, command, question, observe string }{
		{"", "group seek billing --topics orders --to start", "Reset these offsets of group billing", "group list"},
		{"", "group reset-offsets billing --to-latest --execute", "Reset these offsets of group billing", "group describe billing"},
		{"group seek audit --topics orders --to 1", "group clone billing audit", "Overwrite the committed offsets of group audit", "group describe audit"},
		{"", "group offset-delete billing -t orders:0", "Delete these committed offsets of group billing", "group describe billing"},
		{"", "group delete billing audit", "Delete 2 groups (billing, audit) and all committed offsets", "group list"},
		{"", "topic trim orders --offset 1", "Permanently delete these records of topic orders", "topic describe orders"},
		{"", "topic add-partitions orders --total 3", "Permanently increase topic orders to 3 partitions", "topic list"},
		{"", "topic config set orders retention.ms=86400000", "permanently delete records of topic orders,", "topic describe orders"},
		{"topic config set orders retention.ms=-1", "topic config delete orders retention.ms", "delete records of topic orders,", "topic describe orders"},
		{"", "cluster config set log.retention.ms=86400000", "all brokers, which can permanently delete records,", "cluster config describe"},
		{"", "topic delete orders", "Delete topic orders", "topic list"},
		{"topic create orders", "topic restore orders --replace", "replace it with the restored one", "topic list"},
		{"topic create old", "topic delete ol*", "Delete 1 topic", "topic list"},
		{"", "topic purge old", "Permanently remove the deleted topic old (0 B)", "topic purge old --dry-run"},
		{"topic create tiered -c remote.storage.enable=true", "topic alter-config tiered -s remote.storage.enable=false -s remote.log.delete.on.disable=true",
			"delete the remote segments of topic tiered", "topic config describe tiered"},
		{"cluster features downgrade share.version=1 --execute", "cluster features upgrade --execute", "Upgrade these feature levels", "cluster features"},
	} {
		if c.setup != "" {
			mustRun(t, broker, c.setup)
		}
		observe := func() cmdResult { return kvorum(t, append(strings.Fields(c.observe), "-b", broker)...) }
		args, before := append(strings.Fields(c.command), "-b", broker), observe()
		decline(t, c.question+" on cluster ", args...)
		if after := observe(); after != before {
			t.Errorf("%s: declining changed\n%+v\nto\n%+v", c.command, before, after)
		}
		if r := onTerminal(t, "y", args...); r.code != exit.OK || observe() == before {
			t.Fatalf("%s: accepting changed nothing: %+v", c.command, r)
		}
	}
	for _, command := range []string{
		"topic config set orders retention.ms=-1", "topic config set orders segment.ms=60000", "cluster config set log.cleaner.threads=2",
		"topic delete orders --dry-run", "topic delete orders --yes", "group delete missing --if-exists",
	} {
		if r := onTerminal(t, "n", append(strings.Fields(command), "-b", broker)...); r.code != exit.OK || strings.Contains(r.stderr, "[y/N]") {
			t.Errorf("%s: got %+v, want no prompt", command, r)
		}
	}
	for _, command := range []string{"topic delete missing", "group delete missing", "user delete missing", "topic add-partitions tiered --total 1"} {
		if r := onTerminal(t, "y", append(strings.Fields(command), "-b", broker)...); r.code != exit.Failure || strings.Contains(r.stderr, "[y/N]") {
			t.Errorf("%s: got %+v, want an error instead of a prompt", command, r)
		}
	}
}

func TestUnregisterAsksOnATerminal(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 2)
	unregister := []string{"cluster", "unregister", "--broker", "2", "-b", cluster.Bootstrap}
	if r := onTerminal(t, "y", unregister...); r.code != exit.Failure || strings.Contains(r.stderr, testterminal.Prompt) {
		t.Errorf("a running broker: got %+v, want an error instead of a prompt", r)
	}
	cluster.Stop(2)
	decline(t, "Unregister broker 2 on cluster ", unregister...)
	if r := onTerminal(t, "y", unregister...); r.code != exit.OK {
		t.Fatalf("accepting after declining: %+v", r)
	}
	prints(t, exit.Failure, "broker 2", append(unregister, "--dry-run")...)
}
