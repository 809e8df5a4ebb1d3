package main

import (
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestRestoreDeletedTopic checks that a topic is restored with its records, configs and committed offsets, even after another topic has been
// created under its name.
func TestRestoreDeletedTopic(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, kvorumtest.Property("kvorum.topic.restore.window.ms", "3600000"))
	do := func(want string, words string) string {
		t.Helper()
		r := kvorum(t, append(strings.Fields(words), "-b", broker)...)
		if r.code != exit.OK || !strings.Contains(r.stdout, want) {
			t.Fatalf("kvorum %s: got %+v, want %q", words, r, want)
		}
		return r.stdout
	}
	do("created", "topic create orders --partitions 2 -c retention.ms=123456789")
	for _, value := range []string{"one", "two", "three"} {
		r := kvorumReads(t, value+"\n", "topic", "produce", "orders", "-p", "1", "-b", broker)
		if r.code != exit.OK {
			t.Fatalf("produce: %+v", r)
		}
	}
	do("", "group seek readers --to 2 --topics orders")
	committed := do("readers", "group describe readers -o json")
	do("deleted", "topic delete orders")
	if text := do("orders", "topic deleted"); strings.Contains(text, "missing") {
		t.Errorf("deleted topics:\n%s", text)
	}
	if text := do("", "topic list"); strings.Contains(text, "orders") {
		t.Errorf("a deleted topic is listed:\n%s", text)
	}
	do("would restore", "topic restore orders --dry-run")
	do("restored", "topic restore orders")
	if text := do("one", "topic consume orders -o :end -f %v\\n"); text != "one\ntwo\nthree\n" {
		t.Errorf("records %q", text)
	}
	do("123456789", "topic describe orders")
	if r := kvorum(t, "topic", "restore", "orders", "-b", broker); r.code != exit.Failure || !strings.Contains(r.stderr, "topic deleted") ||
		!strings.Contains(r.stderr, "partitions strays list") || !strings.Contains(r.stderr, "topic adopt") {
		t.Errorf("restored twice: %+v", r)
	}
	if text := do("readers", "group describe readers -o json"); text != committed {
		t.Errorf("the group's offsets changed from\n%s\nto\n%s", committed, text)
	}

	do("deleted", "topic delete orders")
	do("created", "topic create orders")
	if r := kvorum(t, "topic", "restore", "orders", "-b", broker); r.code != exit.Failure || !strings.Contains(r.stderr, "--replace") {
		t.Errorf("restore while the name is in use: %+v", r)
	}
	do("old: restored", "topic restore orders --as old")
	do("three", "topic consume old -o :end -f %v\\n")
	if text := do("readers", "group describe readers -o json"); !strings.Contains(text, "\"old\"") {
		t.Errorf("the group's offsets after a restore under another name:\n%s", text)
	}
	do("deleted", "topic delete old")
	do("would restore", "topic restore old --as orders --replace --dry-run")
	do("orders: restored", "topic restore old --as orders --replace")
	do("three", "topic consume orders -o :end -f %v\\n")
	do("created", "topic create secrets")
	do("deleted", "topic delete secrets --purge")
	if text := do("orders", "topic deleted"); strings.Contains(text, "secrets") {
		t.Errorf("a purged topic is retained:\n%s", text)
	}
	do("created", "topic create old")
	do("deleted", "topic delete old")
	do("purged", "topic purge old")
	if text := do("", "topic deleted"); strings.Contains(text, "old") && !strings.Contains(text, " 0s") {
		t.Errorf("after the purge:\n%s", text)
	}
}
