package logdirs

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/broker/storage/internal/journal"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/release"
	"kvorum/internal/vfs"
)

func TestReleaseMarksStopTheLastReleaseFromTheFirstStart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	for range 2 {
		d := mustOpenDirs(t, dirsOptions(t, vfs.Default, path))
		marks, _ := filepath.Glob(filepath.Join(path, "*DO-NOT-REMOVE+data-needs-a-release-after-0.10.0-*"))
		if len(marks) != 2 || len(d.partitions) > 0 {
			t.Errorf("got the marks %q and the partitions %v", marks, d.partitions)
		}
		mustSucceed(t, d.Close(1))
	}
}

func TestMarksOfPublishedReleasesAreRemoved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	o := dirsOptions(t, vfs.Default, path)
	const wal, after = "kvorum-wal+DO-NOT-REMOVE+run-kvorum-storage-replay-", "kvorum+DO-NOT-REMOVE+data-needs-a-release-after-0.9.0-"
	marks := []string{wal + "0", wal + "00", after + "0", after + "00", "kvorum-required-release"}
	for _, name := range marks {
		mustSucceed(t, logfile.Write(vfs.Default, filepath.Join(path, name), nil))
	}
	d := mustOpenDirs(t, o)
	mustSucceed(t, d.Close(1))
	for _, name := range marks {
		if _, err := vfs.Default.Stat(filepath.Join(path, name)); err == nil {
			t.Errorf("%s still exists", name)
		}
	}
}

func TestMarkOfALaterReleaseStopsThisOne(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	o := dirsOptions(t, vfs.Default, path)
	for _, name := range journal.ReleaseMarks(release.Current) {
		if err := logfile.Write(vfs.Default, filepath.Join(path, name), nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Open(o); err == nil || !strings.Contains(err.Error(), "data-needs-a-release-after") {
		t.Errorf("got %v", err)
	}
	if _, err := Open(o); !errors.Is(err, errAmbiguousNames) {
		t.Errorf("the failed Open has kept its lock: got %v", err)
	}
}
