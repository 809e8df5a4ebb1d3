package metadata

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testrepo"
	"kvorum/metadatalog"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/protocol/batch"
	"kvorum/snapshot"
)

// The logs and checkpoints that Apache Kafka wrote are stored in the packages that parse them.
var (
	goldenLogs        = testrepo.Path("protocol/batch/testdata/golden")
	goldenCheckpoints = testrepo.Path("metadatalog/image/testdata/golden")
)

// apacheDir arranges the golden files of one run in the directory layout of an Apache Kafka controller.
func apacheDir(t testing.TB, name string) string {
	t.Helper()
	dir := t.TempDir()
	metadata := filepath.Join(dir, nodedir.MetadataDir)
	if err := os.Mkdir(metadata, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, pattern := range []string{filepath.Join(goldenLogs, name, "*.log"), filepath.Join(goldenCheckpoints, name, "0*.checkpoint")} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("no files match %s: %v", pattern, err)
		}
		for _, f := range files {
			copyFile(t, f, filepath.Join(metadata, filepath.Base(f)))
		}
	}
	return dir
}

func copyFile(t testing.TB, from, to string) {
	t.Helper()
	content, err := os.ReadFile(from)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(to, content, 0o644); err != nil {
		t.Fatal(err)
	}
}

func openMetadata(t testing.TB, path string) *Log {
	t.Helper()
	m, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

func dumped(t testing.TB, m *Log, format DumpFormat, from, to kafka.Offset) string {
	t.Helper()
	var out strings.Builder
	if err := m.Dump(&out, format, from, to); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestDumpRange(t *testing.T) {
	m := openMetadata(t, apacheDir(t, "4.3.1-main"))
	got := dumped(t, m, DumpText, 12, 15)
	want := `baseOffset: 3 lastOffset: 13 count: 11 epoch: 1 isControl: false CreateTime: 1795350157635 size: 623 crc: 82196960
| offset: 12 {"type":"CONFIG_RECORD","version":0,"data":{"resourceType":4,"resourceName":"","name":"min.insync.replicas","value":"1"}}
| offset: 13 {"type":"END_TRANSACTION_RECORD","version":0,"data":{}}
baseOffset: 14 `
	if !strings.HasPrefix(got, want) || !strings.Contains(got, "| offset: 14 ") || strings.Contains(got, "| offset: 15 ") {
		t.Errorf("got\n%s", got)
	}
}

// TestDumpJSON checks that each line is one record, that no record is missing, and that all secrets are redacted.
func TestDumpJSON(t *testing.T) {
	for _, name := range []string{"3.9.2-main", "3.9.2-old", "4.3.1-main", "4.3.1-old", "4.3.1-small"} {
		m := openMetadata(t, apacheDir(t, name))
		next, types := kafka.NoOffset, map[string]bool{}
		for _, line := range strings.Split(strings.TrimSpace(dumped(t, m, DumpJSON, 0, EndOfLog)), "\n") {
			var r struct {
				Offset kafka.Offset
				Type   string
				Data   map[string]any
			}
			if err := json.Unmarshal([]byte(line), &r); err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			if next != kafka.NoOffset && r.Offset != next {
				t.Errorf("%s: offset %d follows %d", name, r.Offset, next-1)
			}
			next, types[r.Type] = r.Offset+1, true
			for _, field := range []string{"salt", "storedKey", "serverKey", "tokenId"} {
				if v, ok := r.Data[field]; ok && v != "(redacted)" {
					t.Errorf("%s offset %d shows %s", name, r.Offset, field)
				}
			}
		}
		if !types["LeaderChange"] && name != "4.3.1-small" || len(types) < 5 {
			t.Errorf("%s: got only the record types %v", name, types)
		}
	}
}

func TestSecretConfigs(t *testing.T) {
	for _, c := range []struct {
		kind   int8
		name   string
		secret bool
	}{
		{2, "retention.ms", false}, {2, "made.up", true}, {4, "ssl.keystore.password", true}, {4, "min.insync.replicas", false},
		{4, "listener.name.internal.ssl.keystore.password", true}, {4, "my.own.plugin.token", true}, {16, "interval.ms", false}, {99, "x", true},
	} {
		if got := IsSecretConfig(image.ResourceType(c.kind), c.name); got != c.secret {
			t.Errorf("config %s of type %d: got secret = %t", c.name, c.kind, got)
		}
	}
}

// TestStateFromLogOrCheckpoint checks that replaying only the log gives the same state as loading a checkpoint and replaying the rest.
func TestStateFromLogOrCheckpoint(t *testing.T) {
	for _, name := range []string{"3.9.2-main", "3.9.2-old", "4.3.1-main", "4.3.1-old"} {
		dir := apacheDir(t, name)
		log := openMetadata(t, filepath.Join(dir, nodedir.MetadataDir, "00000000000000000000.log"))
		whole := openMetadata(t, dir)
		for _, at := range []kafka.Offset{20, 141, 300, EndOfLog} {
			var trees [2]string
			for i, m := range []*Log{log, whole} {
				s, err := m.StateAt(at)
				if err != nil {
					t.Fatal(err)
				}
				var out strings.Builder
				if err := s.Tree().WriteTree(&out, 0); err != nil {
					t.Fatal(err)
				}
				trees[i] = out.String()
			}
			// A snapshot does not record which broker got the last producer ID block.
			if cut := cutProducer(trees[0]); cut != cutProducer(trees[1]) || len(cut) < 500 {
				t.Errorf("%s at %d: from the log\n%s\nfrom a checkpoint\n%s", name, at, trees[0], trees[1])
			}
		}
	}
}

func cutProducer(tree string) string {
	before, rest, _ := strings.Cut(tree, "    lastBlockBrokerId")
	_, after, _ := strings.Cut(rest, "position/")
	return before + after
}

func TestTreeFind(t *testing.T) {
	m := openMetadata(t, apacheDir(t, "4.3.1-main"))
	s, err := m.StateAt(31)
	if err != nil {
		t.Fatal(err)
	}
	n, err := s.Tree().Find("/topics/t-plain/1/")
	if err != nil || !strings.Contains(n.Value, `"replicas":[12,11]`) {
		t.Errorf("%v, %v", n, err)
	}
	if _, err := s.Tree().Find("/topics/none"); err == nil || !strings.Contains(err.Error(), "/topics has no entry none") {
		t.Errorf("unknown topic: got %v", err)
	}
	leaves := 0
	if err := s.Tree().Leaves("/", func(path, _ string) error {
		if _, err := s.Tree().Find(path); err != nil {
			t.Error(err)
		}
		leaves++
		return nil
	}); err != nil || leaves < 20 {
		t.Errorf("%d leaves, %v", leaves, err)
	}
}

// TestOneCheckpoint checks that a standalone checkpoint can be dumped and folded.
func TestOneCheckpoint(t *testing.T) {
	m := openMetadata(t, filepath.Join(goldenCheckpoints, "4.3.1-main", "00000000000000000267-0000000001.checkpoint"))
	got := dumped(t, m, DumpText, 0, EndOfLog)
	if !strings.Contains(got, `"type":"SnapshotHeader"`) || !strings.Contains(got, `"type":"SnapshotFooter"`) {
		t.Errorf("the dump lacks the snapshot header or footer:\n%s", got)
	}
	s, err := m.StateAt(EndOfLog)
	if err != nil || s.Image.At().Offset != 266 || s.Voters == nil || s.Image.TopicByName("t-plain") == nil {
		t.Errorf("%+v, %v", s, err)
	}
}

// TestStoreOfAController checks that a kvorum store is read like a log, and is rejected while its controller is running.
func TestStoreOfAController(t *testing.T) {
	dir, source := t.TempDir(), filepath.Join(goldenLogs, "4.3.1-main")
	metadata := filepath.Join(dir, nodedir.MetadataDir)
	store, err := metadatalog.Open(filepath.Join(metadata, nodedir.StoreDir), metadatalog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	batches, err := os.ReadFile(filepath.Join(source, "00000000000000000000.log"))
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Append(metadatalog.Append{Batches: batches, Sync: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir); !errors.Is(err, metadatalog.ErrLocked) || !strings.Contains(err.Error(), "stop it") {
		t.Errorf("a running controller's store: %v", err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	m, want := openMetadata(t, dir), openMetadata(t, filepath.Join(source, "00000000000000000000.log"))
	if dumped(t, m, DumpText, 0, EndOfLog) != dumped(t, want, DumpText, 0, EndOfLog) {
		t.Error("the dumps of the store and the segment differ")
	}
	if got := dumped(t, m, DumpText, 31, 32); !strings.Contains(got, "| offset: 31 ") || strings.Contains(got, "| offset: 30 ") {
		t.Errorf("dump of offset 31:\n%s", got)
	}
}

// TestBadMetadata checks that each error names the file and the position.
func TestBadMetadata(t *testing.T) {
	log, err := os.ReadFile(filepath.Join(goldenLogs, "4.3.1-main", "00000000000000000000.log"))
	if err != nil {
		t.Fatal(err)
	}
	broken := bytes.Clone(log)
	broken[300] ^= 1 // in the batch that starts at offset 3
	gap := append(bytes.Clone(log[:174]), log[797:]...)
	dir := t.TempDir()
	for _, c := range []struct {
		name, want string
		content    []byte
	}{
		{"00000000000000000000.log", "offset 3, byte 174", broken},
		{"00000000000000000000.log", "torn at offset 3, byte 174", log[:500]},
		{"00000000000000000000.log", "the batch after offset 2 starts at 14", gap},
		{"00000000000000000007.log", "starts at 0", log},
		{"x.checkpoint", "size of 2147483646 bytes", append(make([]byte, 8), append([]byte{0x7f, 0xff, 0xff, 0xf2}, make([]byte, 100)...)...)},
		{"x.txt", "neither a directory nor", log},
	} {
		path := filepath.Join(dir, c.name)
		if err := os.WriteFile(path, c.content, 0o600); err != nil {
			t.Fatal(err)
		}
		m, err := Open(path)
		if err == nil {
			err = m.Dump(&bytes.Buffer{}, DumpText, 0, EndOfLog)
		}
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), c.name) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
	if _, err := Open(t.TempDir()); err == nil || !strings.Contains(err.Error(), "contains no metadata log") {
		t.Errorf("an empty directory: %v", err)
	}
	if _, err := openMetadata(t, filepath.Join(dir, "00000000000000000007.log")).StateAt(EndOfLog); err == nil {
		t.Error("StateAt succeeded on a misnamed segment")
	}
}

// TestCorruptCheckpointIsSkipped checks that the state is loaded from an older checkpoint if the latest one is corrupt.
func TestCorruptCheckpointIsSkipped(t *testing.T) {
	dir := apacheDir(t, "4.3.1-main")
	latest := filepath.Join(dir, nodedir.MetadataDir, "00000000000000000267-0000000001.checkpoint")
	if err := os.Truncate(latest, 3000); err != nil {
		t.Fatal(err)
	}
	s, err := openMetadata(t, dir).StateAt(EndOfLog)
	if err != nil || len(s.Damaged) != 1 || !errors.Is(s.Damaged[0], snapshot.ErrCorrupt) || s.Image.TopicByName("t-unclean") == nil {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestMissingSegment(t *testing.T) {
	dir := t.TempDir()
	first := batch.AppendData(nil, 0, 1, 5, [][]byte{{1, 20, 0, 0}})
	third := batch.AppendData(nil, 2, 1, 5, [][]byte{{1, 20, 0, 0}})
	for name, content := range map[string][]byte{"00000000000000000000.log": first, "00000000000000000002.log": third} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	m := openMetadata(t, dir)
	if err := m.Dump(&bytes.Buffer{}, DumpText, 0, EndOfLog); err == nil ||
		!strings.Contains(err.Error(), "starts at offset 2, but the previous segment ends at 1") {
		t.Errorf("a missing segment: %v", err)
	}
	if got := dumped(t, m, DumpText, 2, 3); !strings.Contains(got, "| offset: 2 ") {
		t.Errorf("dump of the last segment: %s", got)
	}
}
