package metadatalog

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// Pebble treats a corrupt last record of its manifest as a torn write, and drops the table that the record added. After a trim, no gap reveals that.
func TestCorruptManifestNeverYieldsAnOldPrivateValue(t *testing.T) {
	for _, trim := range []bool{false, true} {
		dir := t.TempDir()
		s := open(t, nil, dir)
		must(t, s.Append(Append{Batches: someBatch(0, 1, 5), Private: map[string][]byte{"raft": []byte("state")}}))
		must(t, s.Close())
		s = open(t, nil, dir)
		fill(t, s, 1, 5)
		if trim {
			must(t, s.TrimTo(5))
		}
		must(t, s.Sync())
		if _, end, err := Verify(dir); err != nil || end != s.EndOffset() {
			t.Fatalf("an open store: got end offset %d, %v", end, err)
		}
		must(t, s.Close())

		manifests, err := filepath.Glob(filepath.Join(dir, "db-*", "MANIFEST-*"))
		must(t, err)
		b, err := os.ReadFile(manifests[len(manifests)-1])
		must(t, err)
		b[len(b)-1] ^= 1
		must(t, os.WriteFile(manifests[len(manifests)-1], b, 0o600))
		if s, err = Open(dir, Options{Verify: true}); errors.Is(err, nodedir.ErrCorrupt) {
			continue
		}
		must(t, err)
		if value, _ := s.Private("raft"); string(value) != "state" {
			t.Errorf("trim=%t: got private value %q", trim, value)
		}
		must(t, s.Close())
	}
}

// A node concludes that its open store is corrupt only if the same error repeats, and the log grows in between.
func TestAppendsDoNotChangeTheErrorOfALostTable(t *testing.T) {
	for _, epochs := range [][]kafka.EpochStart{nil, {{Epoch: 18, Start: 50}}} {
		before, after := state{end: 60, bytes: 600, epochs: epochs}, state{end: 61, bytes: 610, epochs: epochs}
		if first, second := before.validate(), after.validate(); first == nil || second == nil || first.Error() != second.Error() {
			t.Errorf("got %v and then %v, want the same error twice", first, second)
		}
	}
}
