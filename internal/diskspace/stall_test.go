package diskspace

import (
	"context"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const stallTimeout = 4 * time.Second

// watch returns a disk whose operations are watched until the test ends.
func (s *fakeDisk) watch() *Disk {
	d := s.open(Limits{})
	d.o.StallTimeout = stallTimeout
	go d.watchOperations(s.t.Context())
	synctest.Wait()
	return d
}

func wantStalledAfter(t *testing.T, d *Disk, wait time.Duration, want bool) {
	t.Helper()
	time.Sleep(wait)
	synctest.Wait()
	if s := d.Status(); s.Unresponsive != want || (len(d.Problems(1)) > 0) != want || strings.Contains(s.Problem(), d.dir) != want {
		t.Fatalf("got status %+v and problems %v, want stalled=%t", s, d.Problems(1), want)
	}
}

func TestStallIsReportedUntilTheOperationEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeDisk(t, 100*mib)
		d := s.watch()
		d.mu.Lock() // as if a measurement were blocked too
		defer d.mu.Unlock()
		changed, op := d.Changed(), d.Begin()
		wantStalledAfter(t, d, stallTimeout-time.Millisecond, false)
		d.Begin().End() // another operation's success does not hide the stall
		wantStalledAfter(t, d, stallCheckInterval, true)
		<-changed
		op.End()
		wantStalledAfter(t, d, stallCheckInterval, false)
		if log := s.log.String(); strings.Count(log, s.dir) != 2 || !strings.Contains(log, "recovered") {
			t.Errorf("unexpected log:\n%s", log)
		}
	})
}

func TestLongOperationsCountSingleFsyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t, 100*mib).watch()
		flush := func(fsyncs int, each time.Duration) uint64 {
			before, op := d.LongOperations(), d.Begin()
			for range fsyncs {
				time.Sleep(each)
				op.Restart()
			}
			op.End()
			return d.LongOperations() - before
		}
		if got := flush(50, 200*time.Millisecond); got != 0 {
			t.Errorf("many short fsyncs counted as %d long operations", got)
		}
		for range 5 {
			if got := flush(1, 3*time.Second); got != 1 {
				t.Errorf("a long fsync counted as %d long operations", got)
			}
		}
	})
}

func TestVerySlowDiskStaysStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t, 100*mib).watch()
		op := d.Begin()
		for range 3 {
			wantStalledAfter(t, d, stallTimeout+time.Second, true)
			op.End()
			op = d.Begin()
			wantStalledAfter(t, d, time.Second, true)
		}
		op.End()
		wantStalledAfter(t, d, stallCheckInterval, false)
	})
}

func TestOverlappingOperationsAreNotAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t, 100*mib).watch()
		op := d.Begin()
		for range 20 {
			wantStalledAfter(t, d, stallTimeout-time.Second, false)
			next := d.Begin()
			op.End()
			op = next
		}
	})
}

func TestOnlyAnIdleDiskIsProbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t, 100*mib).watch()
		frozen, thaw := context.WithCancel(t.Context())
		defer thaw()
		var probes atomic.Int32
		go d.probeWhileIdle(t.Context(), func() error {
			if probes.Add(1) > 1 {
				<-frozen.Done()
			}
			return syscall.ENOSPC // a full disk is not stalled
		})
		for range 30 {
			d.Begin().End()
			wantStalledAfter(t, d, time.Second, false)
		}
		wantStalledAfter(t, d, 2*probeInterval+stallTimeout, true)
		thaw()
		wantStalledAfter(t, d, stallCheckInterval, false)
	})
}

func TestProbeLeavesNoFile(t *testing.T) {
	dir := t.TempDir()
	portable, err := createAndUnlink(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range []*probeFile{{dir: dir}, {file: portable}} {
		if err := p.write(); err != nil {
			t.Error(err)
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
			t.Errorf("got files %v (error %v), want none", files, err)
		}
		p.close()
	}
}

func TestTrackingDoesNotAllocate(t *testing.T) {
	d := &Disk{o: Options{StallTimeout: stallTimeout}}
	if n := testing.AllocsPerRun(100, func() { defer d.Begin().End() }); n != 0 {
		t.Errorf("got %v allocations per operation", n)
	}
}

func TestSeveralSlowFsyncsOfOneOperationAreNotAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t, 100*mib).watch()
		op := d.Begin()
		for range 3 {
			wantStalledAfter(t, d, stallTimeout-time.Second, false)
			op.Restart()
		}
		wantStalledAfter(t, d, stallTimeout+time.Second, true)
		op.End()
		wantStalledAfter(t, d, stallCheckInterval, false)
	})
}
