package logdirs

import (
	"path/filepath"
	"strings"
	"testing"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/release"
	"kvorum/internal/vfs"
)

func TestReleaseMarksSurviveRestartsUntilTheyAreLowered(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	for _, step := range []struct {
		required release.Release
		lower    bool
		marks    int
	}{{release.Oldest, true, 0}, {release.Current, true, 2}, {release.Oldest, false, 2}, {release.Oldest, true, 0}} {
		d := mustOpenDirs(t, dirsOptions(t, vfs.Default, path))
		if len(d.partitions) > 0 {
			t.Errorf("a mark was opened as a partition: %v", d.partitions)
		}
		if err := d.RequireRelease(step.required, "note", step.lower); err != nil {
			t.Fatal(err)
		}
		if err := d.Close(1); err != nil {
			t.Fatal(err)
		}
		if marks, _ := filepath.Glob(filepath.Join(path, "*DO-NOT-REMOVE*")); len(marks) != step.marks {
			t.Fatalf("after %+v, the directory has the marks %q", step, marks)
		}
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
	mustSucceed(t, d.RequireRelease(release.Oldest, "", true))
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
	for _, name := range releaseMarks(release.Current + 1) {
		if err := logfile.Write(vfs.Default, filepath.Join(path, name), nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Open(o); err == nil || !strings.Contains(err.Error(), "data-needs-a-release-after") {
		t.Errorf("got %v", err)
	}
}
