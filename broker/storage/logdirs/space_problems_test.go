package logdirs

import (
	"strings"
	"testing"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/diskspace"
	"kvorum/internal/problem"
)

func TestHealthWarnsBeforeADiskFills(t *testing.T) {
	lasting := diskspace.Growth{Bytes: 100, Period: 10 * time.Minute}
	for name, c := range map[string]struct {
		s           diskspace.Status
		reclaimable int64
		outlook     string
		filling     bool
	}{
		"a tenth is free":          {diskspace.Status{Free: 100}, 0, "", false},
		"less is free":             {diskspace.Status{Free: 99}, 0, "", true},
		"deleted topics take it":   {diskspace.Status{Free: 50}, 50, "", false},
		"full within the hour":     {diskspace.Status{Free: 510, Growth: lasting}, 0, ", full in about 50 minutes at the current rate", true},
		"full later":               {diskspace.Status{Free: 910, Growth: lasting}, 0, ", full in about 90 minutes at the current rate", false},
		"a burst is not yet trend": {diskspace.Status{Free: 510, Growth: diskspace.Growth{Bytes: 400, Period: time.Minute}}, 0, "", false},
	} {
		c.s.Total, c.s.MinFree = 1000, 10
		if outlook, filling := fillingUp(c.s, c.reclaimable); outlook != c.outlook || filling != c.filling {
			t.Errorf("%s: got %q and %t, want %q and %t", name, outlook, filling, c.outlook, c.filling)
		}
	}
}

func TestSpaceProblemsNameTheLargestUsers(t *testing.T) {
	o := dirsOptions(t, pebblevfs.NewMem(), "/a", "/b")
	var space gauge
	space.free.Store(1 << 30)
	disk := space.watch(t, "/a", diskspace.Limits{MinFree: 16 << 20})
	o.Disks = map[string]*diskspace.Disk{"/a": disk, "/b": disk}
	d := mustOpenDirs(t, o)
	appendN(t, mustCreate(t, d, part("small", 0)), 1, 1, 1000, 0)
	for n := range 2 {
		appendN(t, mustCreate(t, d, part("large", n)), 10, 1, 1000, 0)
	}
	for free, want := range map[int64][]problem.Kind{500 << 20: nil, 100 << 20: {problem.DiskFilling}, 10 << 20: {problem.BrokerDiskLow, problem.DiskFilling}} {
		space.free.Store(free)
		disk.Refresh()
		got := d.SpaceProblems(1)
		if len(got) != len(want) {
			t.Fatalf("%d bytes free: got %+v, want %v", free, got, want)
		}
		for i, p := range got {
			_, users, _ := strings.Cut(p.Summary, "largest users: other files")
			if p.Kind != want[i] || p.Kind == problem.DiskFilling && !strings.Contains(users, "), topic large (20.9 KiB), topic small (1.0 KiB)") {
				t.Errorf("%d bytes free: got %+v, want %s", free, p, want[i])
			}
		}
	}
	mustSucceed(t, d.Close(1))
}
