package admin_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"kvorum/admin/storage"
	"kvorum/broker/incarnation"
	engine "kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

func TestVerifyChecksEveryFileOfADirectory(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, c := t.TempDir(), engine.NewLogConfig(config.Layers{}, nil)
	d, err := logdirs.Open(logdirs.Options{
		FS: vfs.Default, Directories: []logdirs.Directory{{Path: dir}}, OpenFiles: 8, Clock: clock.System, Config: func(string) engine.LogConfig { return c },
		Lost: func(kafka.TopicPartition, engine.Loss) {},
	})
	must(err)
	_, err = d.Create(kafka.TopicPartition{Topic: "kvorum"}, kafka.TopicID{1}, c, kafka.DirectoryUnassigned)
	must(err)
	must(d.Close(1))
	record := incarnation.Record{ID: kafka.UUID{1}, Directories: []kafka.DirectoryID{{2}}}
	must(os.WriteFile(filepath.Join(dir, "kvorum-incarnation"), record.Append(nil), 0o644))
	expect := func(want ...string) {
		t.Helper()
		v, err := storage.Verify(t.Context(), dir, func(*storage.Verification, int) {})
		must(err)
		if !slices.EqualFunc(v.Findings, want, func(f storage.FileFinding, name string) bool { return f.File == filepath.Join(dir, name) }) {
			t.Errorf("got %+v, want findings for %q", v.Findings, want)
		}
	}
	for _, harmless := range []string{"kvorum-remote-catalog.0.tmp", "kvorum-producer-ids", "notes.txt"} {
		must(os.WriteFile(filepath.Join(dir, harmless), nil, 0o644))
	}
	expect()
	for _, name := range []string{
		"kvorum-incarnation", "kvorum-remote-catalog.0", "kvorum-remote-catalog.old",
		"kvorum-set-aside-01.records", "kvorum-unknown", "kvorum-0/kvorum-unknown",
	} {
		must(os.WriteFile(filepath.Join(dir, name), []byte("damaged"), 0o644))
		expect(name)
		must(os.Remove(filepath.Join(dir, name)))
	}
	must(os.Mkdir(filepath.Join(dir, "kvorum-wal"), 0o755))
	expect("kvorum-wal")
	must(os.WriteFile(filepath.Join(dir, "kvorum-wal", "damaged.wal"), nil, 0o644))
	expect("kvorum-wal", "kvorum-wal") // It is not replayed, and cannot be.
}
