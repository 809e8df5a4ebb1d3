package diskspace

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// fakeDisk is a 64 GiB disk whose free space the test controls. The reserve is a real file, and its size is subtracted from the free space.
type fakeDisk struct {
	t         *testing.T
	dir       string
	available int64 // free bytes before subtracting the reserve
	fail      error
	// Inode counts. By default, inodes are not counted.
	freeFiles, files int64
	now              time.Time
	log              bytes.Buffer
	measurements     int
}

func newFakeDisk(t *testing.T, available int64) *fakeDisk {
	return &fakeDisk{t: t, dir: t.TempDir(), available: available, now: time.Unix(1, 0)}
}

func (s *fakeDisk) held() int64 {
	info, err := os.Stat(filepath.Join(s.dir, ReserveFile))
	if err != nil {
		return -1
	}
	return info.Size()
}

func (s *fakeDisk) open(l Limits) *Disk {
	s.t.Helper()
	d, err := Open(s.dir, Options{
		Limits: l, Now: func() time.Time { return s.now }, Logger: slog.New(slog.NewTextHandler(&s.log, nil)),
		Measure: func(string) (Usage, error) {
			s.measurements++
			return Usage{Free: s.available - max(0, s.held()), Total: 64 << 30, FreeFiles: s.freeFiles, Files: s.files}, s.fail
		},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return d
}

func (s *fakeDisk) want(d *Disk, state State, held int64) {
	s.t.Helper()
	if got := d.Refresh(); got.State != state || s.held() != held {
		s.t.Fatalf("got %s with a reserve of %d, want %s with %d", got.State, s.held(), state, held)
	}
}

var limits = Limits{MinFree: 4 * mib, Reserve: 2 * mib}

func TestFillAndFree(t *testing.T) {
	s := newFakeDisk(t, 100*mib)
	d := s.open(limits)
	s.want(d, Enough, 2*mib)
	f, err := os.Open(filepath.Join(s.dir, ReserveFile))
	if err != nil {
		t.Fatal(err)
	}
	if has, err := allocated(f); err != nil || has < 2*mib {
		t.Errorf("%d bytes are allocated: %v", has, err)
	}
	_ = f.Close()
	s.available = 5 * mib
	s.want(d, Low, 2*mib)
	s.available = 2 * mib
	s.want(d, Full, 0)
	s.available = 6 * mib
	s.want(d, Full, 0)
	d = s.open(limits) // a restart frees no space
	s.want(d, Full, 0)
	s.available = 7 * mib
	s.want(d, Enough, 2*mib)
}

// A disk that was nearly full before it had a reserve must not start rejecting writes.
func TestNearlyFullDiskKeepsAcceptingWrites(t *testing.T) {
	s := newFakeDisk(t, 6*mib)
	d := s.open(limits)
	s.want(d, Enough, -1)
	s.available = 1 * mib
	s.want(d, Enough, -1)
	s.available = mib/4 - 1 // the remainder is kept for metadata, without which no space could be freed
	s.want(d, Full, -1)
	s.available = 7 * mib
	s.want(d, Enough, 2*mib)
	s.available = 5 * mib
	s.want(d, Low, 2*mib)
}

func TestLimitsDisabled(t *testing.T) {
	s := newFakeDisk(t, 100*mib)
	s.want(s.open(limits), Enough, 2*mib)
	s.available = 0
	s.want(s.open(Limits{}), Enough, -1)
}

func TestWarningsAreRateLimited(t *testing.T) {
	s := newFakeDisk(t, 100*mib)
	d := s.open(limits)
	d.Refresh() // allocates the reserve
	s.available = 5 * mib
	for range 600 { // two minutes
		d.Refresh()
		s.now = s.now.Add(PollInterval)
	}
	s.fail = errors.New("no such device")
	d.Refresh()
	s.fail = nil
	s.available = 100 * mib
	d.Refresh()
	text := s.log.String()
	if n := strings.Count(text, "is low"); n != 2 || strings.Count(text, "\n") != 4 {
		t.Errorf("%d warnings in two minutes, want 2:\n%s", n, text)
	}
	if !strings.Contains(text, s.dir) || !strings.Contains(text, "3.0 MiB of 64.0 GiB free, 5.0 MiB needed") {
		t.Errorf("log does not name the directory and the space needed:\n%s", text)
	}
}

// TestMeasure uses the real file system.
func TestMeasure(t *testing.T) {
	u, err := Measure(t.TempDir())
	if err != nil || u.Free <= 0 || u.Free > u.Total {
		t.Errorf("%+v, %v", u, err)
	}
	if _, err := Measure(filepath.Join(t.TempDir(), "none")); err == nil || !strings.Contains(err.Error(), "none") {
		t.Errorf("missing directory: %v", err)
	}
}

// TestLimitsHoldBetweenMeasurements checks that writes between two measurements cannot cross a limit unnoticed.
func TestLimitsHoldBetweenMeasurements(t *testing.T) {
	s := newFakeDisk(t, 100*mib)
	d := s.open(limits)
	s.want(d, Enough, 2*mib)
	s.available = 5 * mib // regardless of which process used the space
	if got := d.RecordWrite(10 * mib); got.State != Enough {
		t.Errorf("got state %s well before the limit", got.State)
	}
	if got := d.RecordWrite(85 * mib); got.State != Low {
		t.Errorf("got state %s after writing 95 of 98 MiB since the last measurement", got.State)
	}
	s.available = 2 * mib
	if got := d.RecordWrite(2*mib + 1); got.State != Full || s.held() != 0 {
		t.Errorf("got state %s with a reserve of %d after writing the remaining space", got.State, s.held())
	}
}

// TestFullFromTheFirstFailedWrite checks that a disk that never had space for a reserve becomes full when a write fails, and not before.
func TestFullFromTheFirstFailedWrite(t *testing.T) {
	s := newFakeDisk(t, 1*mib)
	d := s.open(limits)
	s.want(d, Enough, -1)
	d.RecordNoSpace()
	s.want(d, Full, -1)
	s.want(d, Full, -1)
	s.available = 100 * mib
	s.want(d, Enough, 2*mib)
}

// Run polls rarely while other writers cannot fill the disk in the interval, and frequently when they can or when a write has failed.
func TestPollInterval(t *testing.T) {
	s := newFakeDisk(t, 60<<30)
	d := s.open(limits)
	for _, c := range []struct {
		available, freeFiles, files int64
		want                        time.Duration
	}{
		{60 << 30, 0, 0, maxPollInterval},
		{4<<30 + 6*mib, 0, 0, time.Second}, // in addition to the limit and the reserve
		{100 * mib, 0, 0, PollInterval},
		{mib, 0, 0, PollInterval},
		{60 << 30, 1 << 20, 1 << 20, maxPollInterval},
		{60 << 30, 100_200, 1 << 20, time.Second},
		{60 << 30, 300, 1 << 20, PollInterval},
	} {
		s.available, s.freeFiles, s.files = c.available, c.freeFiles, c.files
		if d.Refresh(); d.pause != c.want {
			t.Errorf("%d bytes and %d inodes free: got poll interval %v, want %v", c.available, c.freeFiles, d.pause, c.want)
		}
	}
}

// Continuous write failures must not postpone the next measurement.
func TestWriteFailuresDoNotDelayPolling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeDisk(t, 60<<30)
		d := s.open(limits)
		before := s.measurements
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- d.Run(ctx) }()
		for range 20 {
			time.Sleep(PollInterval / 4)
			d.RecordNoSpace()
		}
		stop()
		if err := <-ended; err != nil || s.measurements < before+4 {
			t.Errorf("writes failed for %v, but the disk was measured only %d times (%v)", 5*PollInterval, s.measurements-before, err)
		}
	})
}

// The Changed channel is closed on every state change and at no other time.
func TestChangedSignalsStateChanges(t *testing.T) {
	s := newFakeDisk(t, 100*mib)
	d := s.open(limits)
	changed := d.Changed()
	d.Refresh()
	select {
	case <-changed:
		t.Error("Changed fired without a state change")
	default:
	}
	s.available = 5 * mib
	d.Refresh()
	<-changed
	changed = d.Changed()
	s.available = 100 * mib
	d.Refresh()
	<-changed
}
