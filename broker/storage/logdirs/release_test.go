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
	}{{release.V090, true, 2}, {release.V0100, true, 4}, {release.First, false, 4}, {release.V090, true, 2}, {release.First, true, 0}} {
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

// Release 0.10.0 starts only if it knows every mark, so the names of its own marks must never change.
func TestMarksOfAPublishedReleaseKeepTheirNames(t *testing.T) {
	const want = "kvorum+DO-NOT-REMOVE+data-needs-a-release-after-0.9.0-0"
	if got := releaseMarks(release.V0100); got[0] != want || got[1] != want+"0" {
		t.Errorf("the marks that require 0.10.0 are %q", got)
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
