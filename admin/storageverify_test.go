package admin_test

import (
	"os"
	"path/filepath"
	"testing"

	"kvorum/admin/storage"
	engine "kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/logdirs"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

func TestVerifyRequiresIndexesOnlyOfFlushedSegments(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	live, crashed, id := t.TempDir(), t.TempDir(), kafka.TopicID{1, 2, 3}
	c := engine.NewLogConfig(config.Layers{}, nil)
	d, err := logdirs.Open(logdirs.Options{
		FS: vfs.Default, Directories: []logdirs.Directory{{Path: live}}, OpenFiles: 8, Clock: clock.System,
		Config: func(string) engine.LogConfig { return c }, Lost: func(kafka.TopicPartition, engine.Loss) {},
	})
	must(err)
	l, err := d.Create(kafka.TopicPartition{Topic: "t"}, id, c, kafka.DirectoryUnassigned)
	must(err)
	b := batch.NewBuilder(batch.Compression{})
	b.Add(1, nil, []byte("v"))
	_, err = l.AppendLeader(b.AppendTo(nil, 0, 0), 0, engine.AppendOptions{NowMs: 1})
	must(err)
	must(os.CopyFS(crashed, os.DirFS(live)))
	must(d.Close(1))

	expect := func(state, dir string, want int) {
		t.Helper()
		for _, dir := range []string{dir, filepath.Join(dir, "t-0")} {
			v, err := storage.Verify(t.Context(), dir, func(*storage.Verification, int) {})
			if must(err); len(v.Findings) != want {
				t.Errorf("%s: got %+v, want %d findings", state, v.Findings, want)
			}
		}
	}
	expect("never flushed", crashed, 0)
	must(checkpoint.WriteCleanShutdown(vfs.Default, crashed, 1))
	expect("clean shutdown", crashed, 3) // Such a shutdown also leaves a manifest.
	must(checkpoint.RemoveCleanShutdown(vfs.Default, crashed))
	must(os.WriteFile(filepath.Join(crashed, checkpoint.RecoveryPoint), checkpoint.Offsets{{Topic: "t"}: 1}.Append(nil), 0o644))
	expect("below the recovery point", crashed, 2)

	// The checkpoint can lag behind a flush that the manifest already shows.
	must(checkpoint.RemoveCleanShutdown(vfs.Default, live))
	must(os.WriteFile(filepath.Join(live, checkpoint.RecoveryPoint), checkpoint.Offsets{}.Append(nil), 0o644))
	must(os.Remove(filepath.Join(live, "t-0", "00000000000000000000.timeindex")))
	v, err := storage.Verify(t.Context(), filepath.Join(live, "t-0"), func(*storage.Verification, int) {})
	if must(err); len(v.Findings) != 1 {
		t.Errorf("recorded in the manifest: got %+v, want one finding", v.Findings)
	}
}
