package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/admin/storage"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

func TestStorageReplay(t *testing.T) {
	running, crashed := filepath.Join(t.TempDir(), "node"), filepath.Join(t.TempDir(), "copy")
	broker := kvorumtest.Start(t, kvorumtest.Property("log.dirs", filepath.ToSlash(running)))
	run := func(code int, want string, args ...string) string {
		t.Helper()
		r := kvorum(t, args...)
		if r.code != code || !strings.Contains(r.stdout+r.stderr, want) {
			t.Fatalf("%v: got %+v, want status %d and %q", args, r, code, want)
		}
		return r.stdout
	}
	run(exit.OK, "", "topic", "create", "orders", "-p", "1", "-c", "flush.messages=1", "-b", broker)
	writeBatches(t, broker, "orders", 3)
	run(exit.Failure, "stop the broker", "storage", "replay", running)
	run(exit.Failure, "is not a log directory", "storage", "replay", t.TempDir())

	// The copy is the directory after a power loss that spared only the first batch, which the broker has fsynced in its segment.
	for _, dir := range []string{"orders-0", "kvorum-wal"} {
		if err := os.CopyFS(filepath.Join(crashed, dir), os.DirFS(filepath.Join(running, dir))); err != nil {
			t.Fatal(err)
		}
	}
	meta, err := os.ReadFile(filepath.Join(running, "meta.properties"))
	if err == nil {
		err = os.WriteFile(filepath.Join(crashed, "meta.properties"), meta, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	segment := filepath.Join(crashed, "orders-0", "00000000000000000000.log")
	want, err := os.ReadFile(segment)
	if err == nil {
		err = os.Truncate(segment, int64(len(want)/3))
	}
	if err != nil {
		t.Fatal(err)
	}

	run(exit.Unhealthy, "kvorum storage replay", "storage", "verify", crashed)
	run(exit.OK, "would be replayed", "storage", "replay", crashed, "--dry-run")
	var replayed storage.Replayed
	if err := json.Unmarshal([]byte(run(exit.OK, "", "storage", "replay", crashed, "-o", "json")), &replayed); err != nil || replayed.Restored != 2 {
		t.Errorf("got %+v, %v; want two restored batches", replayed, err)
	}
	if got, err := os.ReadFile(segment); err != nil || string(got) != string(want) {
		t.Errorf("the segment has %d bytes, want %d; %v", len(got), len(want), err)
	}
	run(exit.OK, "no write-ahead log", "storage", "replay", crashed)
}
