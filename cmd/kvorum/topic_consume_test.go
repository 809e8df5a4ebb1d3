package main

import (
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestRecordsOfAShareGroup checks that a record printed by one member is not delivered again, and that the records it did not print go to the next
// member.
func TestRecordsOfAShareGroup(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, kvorumtest.Topics(kvorumtest.Topic{Name: "jobs", Partitions: 1}))
	do := func(words string) string {
		t.Helper()
		r := kvorum(t, append(strings.Fields(words), "-b", broker)...)
		if r.code != exit.OK {
			t.Fatalf("kvorum %s: %+v", words, r)
		}
		return r.stdout
	}
	if r := kvorum(t, "compat", "kafka-configs", "--bootstrap-server", broker, "--alter", "--entity-type", "groups", "--entity-name", "workers",
		"--add-config", "share.auto.offset.reset=earliest"); r.code != exit.OK {
		t.Fatalf("configure the group: %+v", r)
	}
	if r := kvorumReads(t, "one\ntwo\nthree\n", "topic", "produce", "jobs", "-b", broker); r.code != exit.OK {
		t.Fatalf("produce: %+v", r)
	}
	for _, want := range []string{"one\n", "two\n", "three\n"} {
		if got := do(`topic consume jobs -g workers --share -n 1 -f %v\n`); got != want {
			t.Errorf("the group received %q, want %q", got, want)
		}
	}
	if r := kvorum(t, "topic", "consume", "jobs", "--share", "-b", broker); r.code != exit.Failure || !strings.Contains(r.stderr, "--group") {
		t.Errorf("a share group without a name: %+v", r)
	}
}
