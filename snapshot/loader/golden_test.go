package loader

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replay"
	"kvorum/protocol/batch"
	"kvorum/snapshot"
)

// golden is an Apache Kafka snapshot and the log that it was taken from.
type golden struct {
	file      string
	id        kafka.EpochOffset
	data, log []byte
}

func goldens(t testing.TB) (all []golden) {
	t.Helper()
	files, err := filepath.Glob("../../metadatalog/image/testdata/golden/*/*-0000000001.checkpoint")
	must(t, err)
	for _, file := range files {
		id, _ := snapshot.ParseName(filepath.Base(file))
		run := filepath.Base(filepath.Dir(file))
		data, err := os.ReadFile(file)
		must(t, err)
		log, err := os.ReadFile(filepath.Join("../../protocol/batch/testdata/golden", run, "00000000000000000000.log"))
		must(t, err)
		all = append(all, golden{file, id, data, log})
	}
	if len(all) < 8 {
		t.Fatalf("golden checkpoints: %q", files)
	}
	return all
}

// TestGoldenLogFromAnySnapshot checks on Apache Kafka's logs that a snapshot plus the rest of the log produces the same image as the whole log.
func TestGoldenLogFromAnySnapshot(t *testing.T) {
	for _, g := range goldens(t) {
		whole := replay.New(nil)
		if steps, err := whole.Feed(g.log); err != nil || len(steps) == 0 {
			t.Fatalf("%s: %d steps, %v", g.file, len(steps), err)
		}
		var before, after []byte
		for v, err := range batch.All(g.log) {
			must(t, err)
			if v.EndOffset() <= g.id.Offset {
				before = append(before, v...)
			} else {
				after = append(after, v...)
			}
		}
		r := replay.New(nil)
		_, err := r.Feed(before)
		must(t, err)
		s, err := readMemory(g.id, g.data)
		must(t, err)
		step := r.Load(s)
		if !step.Changes.Empty() {
			t.Errorf("%s: the snapshot differs from the log up to its offset", g.file)
		}
		if at := step.Image.At(); at.Offset != g.id.Offset-1 || at.Epoch != g.id.Epoch || at.TimestampMs == 0 {
			t.Errorf("%s: position %+v", g.file, at)
		}
		steps, err := r.Feed(after)
		must(t, err)
		checkChain(t, append([]replay.Published{step}, steps...))
		if r.Image().Hash() != whole.Image().Hash() || r.Image().At() != whole.Image().At() {
			t.Errorf("%s: the snapshot plus the rest of the log differs from the whole log", g.file)
		}
	}
}

// TestGoldenVoters checks that loading a snapshot reports its voters to the observer.
func TestGoldenVoters(t *testing.T) {
	voters := 0
	for _, g := range goldens(t) {
		seen := map[string]int{}
		r := replay.New(func(_ kafka.Offset, _ kafka.LeaderEpoch, c record.Control) { seen[c.RecordName()]++ })
		s, err := readMemory(g.id, g.data)
		must(t, err)
		step := r.Load(s)
		if step.Image != r.Image() || r.NextOffset() != g.id.Offset || step.Manifest.Kind != replay.FromSnapshot {
			t.Errorf("%s: loaded up to %d as %+v", g.file, r.NextOffset(), step.Manifest)
		}
		if voters += seen["KRaftVoters"]; seen["KRaftVoters"] > seen["KRaftVersion"] {
			t.Errorf("%s: observed %v", g.file, seen)
		}
	}
	if voters == 0 {
		t.Error("no voters were observed")
	}
}

func TestReadSnapshotRejectsCorruption(t *testing.T) {
	g := goldens(t)[0]
	var parts [][]byte
	for v := range batch.All(g.data) {
		parts = append(parts, v)
	}
	if len(parts) != 3 {
		t.Fatalf("got %d batches, want header, data and footer", len(parts))
	}
	corrupt := slices.Clone(parts[1])
	corrupt[len(corrupt)-3] ^= 1
	for name, data := range map[string][]byte{
		"without a footer":           slices.Concat(parts[0], parts[1]),
		"without a header":           slices.Concat(parts[1], parts[2]),
		"with two headers":           slices.Concat(parts[0], parts[0], parts[1], parts[2]),
		"with data after the footer": slices.Concat(parts[0], parts[2], parts[1]),
		"with a corrupt batch":       slices.Concat(parts[0], corrupt, parts[2]),
		"truncated":                  slices.Concat(parts[0], parts[1], parts[2][:20]),
		"empty":                      nil,
	} {
		if _, err := readMemory(g.id, data); err == nil {
			t.Errorf("an invalid snapshot (%s) was accepted", name)
		}
	}
}

// readMemory reads a snapshot from memory.
func readMemory(id kafka.EpochOffset, data []byte) (replay.Snapshot, error) {
	file, err := snapshot.NewReader(bytes.NewReader(data))
	if err != nil {
		return replay.Snapshot{}, err
	}
	return ReadSnapshot(id, file)
}
