package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/admin/metadata"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// TestMetadataHistory checks that the history from a running controller matches each of its checkpoints, and that it records the principal of
// each change.
func TestMetadataHistory(t *testing.T) {
	t.Parallel()
	dir, at := t.TempDir(), freeAddress(t)
	broker := kvorumtest.Start(t, kvorumtest.Property("metadata.log.dir", dir), kvorumtest.Property("listeners",
		"PLAINTEXT://127.0.0.1:0,CONTROLLER://"+at), kvorumtest.Property("metadata.log.max.record.bytes.between.snapshots", "2000"))
	do := func(words ...string) string {
		t.Helper()
		r := kvorum(t, words...)
		if r.code != exit.OK {
			t.Fatalf("kvorum %v: %+v", words, r)
		}
		return r.stdout
	}
	saved := func() []string {
		files, err := filepath.Glob(filepath.Join(dir, nodedir.MetadataDir, "*.checkpoint"))
		if err != nil {
			t.Fatal(err)
		}
		return files
	}
	for i, deadline := 0, time.Now().Add(time.Minute); len(saved()) < 5; i++ {
		name := fmt.Sprint("topic-", i)
		do("topic", "create", name, "--partitions", "3", "-c", "retention.ms=1000000", "-b", broker)
		if i%3 == 0 {
			do("topic", "delete", name, "-b", broker)
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %d topics, the checkpoints are %v", i, saved())
		}
	}
	// With snapshots present, a backup through the broker has to fetch one.
	do("quorum", "backup", filepath.Join(t.TempDir(), "backup"), "-b", broker)
	compared := 0
	err := metadata.History(t.Context(), admin.Access{Brokers: []string{at}, Timeout: time.Minute}, func(m *metadata.Log) error {
		for _, path := range saved() {
			var end int64
			if _, err := fmt.Sscanf(filepath.Base(path), "%d-", &end); err != nil {
				return err
			}
			file, err := metadata.Open(path)
			if err != nil {
				return err
			}
			published, err := file.StateAt(metadata.EndOfLog)
			if err != nil {
				return err
			}
			state, err := m.StateAt(kafka.Offset(end - 1))
			if err != nil {
				return fmt.Errorf("the state at %d: %w", end-1, err)
			}
			if err := metadata.Diff(state, published, "/", func(d metadata.Difference) error { return fmt.Errorf("at %d: %+v", end-1, d) }); err != nil {
				return err
			}
			compared++
			if err := file.Close(); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || compared < 5 {
		t.Fatalf("compared %d states: %v", compared, err)
	}

	var changes []metadata.Change
	if err := json.Unmarshal([]byte(do("metadata", "blame", "/topics/topic-1", "--bootstrap-controller", at, "-o", "json")), &changes); err != nil {
		t.Fatal(err)
	}
	if len(changes) != 4 {
		t.Fatalf("got %d changes for a topic with three partitions, want 4", len(changes))
	}
	for _, c := range changes {
		if c.Author == nil || c.Author.Principal != "User:ANONYMOUS" || c.Author.Client != "127.0.0.1" || c.Author.Forwarder != "127.0.0.1" ||
			c.Author.Request != "CreateTopics" || c.Author.ClientID == "" {
			t.Errorf("%s has the author %+v", c.Path, c.Author)
		}
	}
	if text := do("metadata", "blame", "/brokers", "--bootstrap-controller", at); strings.Contains(text, "User:") {
		t.Errorf("a broker registration has an author:\n%s", text)
	}
}
