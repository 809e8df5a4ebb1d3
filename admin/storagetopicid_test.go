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

func TestToolsUseTheTopicIDsOfTheInventory(t *testing.T) {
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
	partition := filepath.Join(crashed, "t-0")
	must(os.Truncate(filepath.Join(partition, checkpoint.PartitionMetadata), 0))

	reported := func(dir string) bool {
		v, err := storage.Verify(t.Context(), dir, func(*storage.Verification, int) {})
		must(err)
		for _, f := range v.Findings {
			if filepath.Base(f.File) == checkpoint.PartitionMetadata {
				return true
			}
		}
		return false
	}
	for _, dir := range []string{crashed, partition + "/"} {
		if reported(dir) {
			t.Errorf("verify %s reports a restorable file", dir)
		}
		if at, err := (&storage.Locate{LogDirs: []string{dir}, TopicID: id}).Run(); err != nil || !at.Found {
			t.Errorf("locate in %s: %+v, %v", dir, at, err)
		}
	}
	if must(os.Remove(filepath.Join(crashed, "kvorum-journal"))); !reported(crashed) {
		t.Error("verify accepts a file that cannot be restored")
	}
}
