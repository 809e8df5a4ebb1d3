package main

import (
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestRestoredTopicKeepsShareGroupPositions checks that a share group receives exactly the records that it had not acknowledged before the topic was
// deleted.
func TestRestoredTopicKeepsShareGroupPositions(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, kvorumtest.Topics(kvorumtest.Topic{Name: "jobs"}),
		kvorumtest.Property("kvorum.topic.restore.window.ms", "3600000"),
		kvorumtest.Property("share.coordinator.state.topic.replication.factor", "1"), kvorumtest.Property("share.coordinator.state.topic.min.isr", "1"))
	do := func(input, words string) string {
		t.Helper()
		r := kvorumReads(t, input, append(strings.Fields(words), "-b", broker)...)
		if r.code != exit.OK {
			t.Fatalf("kvorum %s: %+v", words, r)
		}
		return r.stdout
	}
	if r := kvorum(t, "compat", "kafka-configs", "--bootstrap-server", broker, "--alter", "--entity-type", "groups", "--entity-name", "workers",
		"--add-config", "share.auto.offset.reset=earliest"); r.code != exit.OK {
		t.Fatalf("configure the group: %+v", r)
	}
	name := "jobs"
	do("first\n", "topic produce jobs")
	for _, step := range []struct{ want, next, restoreAs string }{{"first", "second", "jobs"}, {"second", "third", "old"}, {want: "third"}} {
		if got := do("", "topic consume "+name+" -g workers --share -n 1 -f %v"); got != step.want {
			t.Fatalf("the group received %q from %s, want %q", got, name, step.want)
		}
		if step.next != "" {
			do(step.next+"\n", "topic produce "+name)
			do("", "topic delete "+name)
			do("", "topic restore "+name+" --as "+step.restoreAs)
			name = step.restoreAs
		}
	}
}
