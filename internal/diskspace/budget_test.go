package diskspace

import (
	"errors"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestReservedSpaceCountsAsUsed(t *testing.T) {
	s := newFakeDisk(t, 102*mib)
	d := s.open(limits) // 100 MiB are free, and producers need 5 MiB.
	first, err := d.Reserve(Replicate, 60*mib)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Reserve(Replicate, 36*mib); !errors.Is(err, ErrNoSpace) {
		t.Errorf("a second reservation got %v, want ErrNoSpace", err)
	}
	s.available -= 30 * mib
	first.Wrote(30 * mib)
	if got := d.Refresh().Available(); got != 40*mib {
		t.Errorf("%s is available after half of the reservation was written, want 40 MiB", Size(got))
	}
	s.available -= 37 * mib
	if got := d.RecordWrite(37 * mib); got.State != Low {
		t.Errorf("got state %s although only reserved space is left", got.State)
	}
	first.Release()
	if got := d.Status(); got.State != Enough || got.Available() != 33*mib {
		t.Errorf("got state %s with %s available after the release", got.State, Size(got.Available()))
	}
}

func TestRewriteBorrowsItsSpaceUntilItIsReleased(t *testing.T) {
	d := newFakeDisk(t, 102*mib).open(limits)
	r, err := d.Reserve(Reclaim, 10*mib)
	if r.Wrote(10 * mib); err != nil || d.Refresh().Borrowed != 10*mib {
		t.Errorf("got %+v, %v", d.Status(), err)
	}
	if r.Release(); d.Status().Borrowed != 0 {
		t.Errorf("got %+v after the release", d.Status())
	}
}

func TestRejectedWritesDoNotRaiseTheThreshold(t *testing.T) {
	d := newFakeDisk(t, 10*mib).open(Limits{MinFree: Automatic})
	idle := d.Status().MinFree
	for range 100 {
		d.RecordWrite(100 * mib)
	}
	if got := d.Refresh().MinFree; got != idle {
		t.Errorf("got a threshold of %s, want %s", Size(got), Size(idle))
	}
}

func TestRefusedRequestAsksForReclamation(t *testing.T) {
	s := newFakeDisk(t, 102*mib)
	d := s.open(limits)
	if got := d.Refresh().Shortfall(); got > 0 {
		t.Errorf("an idle disk lacks %d bytes", got)
	}
	if err := d.Request(Replicate, 120*mib); !errors.Is(err, ErrNoSpace) || d.Status().Shortfall() != 25*mib {
		t.Errorf("got %v and a shortfall of %s, want ErrNoSpace and 25 MiB", err, Size(d.Status().Shortfall()))
	}
	s.now = s.now.Add(wantedFor)
	if got := d.Refresh().Shortfall(); got > 0 {
		t.Errorf("%d bytes are still wanted after the request has expired", got)
	}
}

// TestStepsAlwaysFit checks the two promises of Step, on any disk with free space.
func TestStepsAlwaysFit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		total := rapid.Int64Range(32*mib, 1<<44).Draw(t, "total")
		l := Limits{MinFree: Automatic, Reserve: 32 * mib}.On(total)
		s := Status{Total: total, Free: rapid.Int64Range(mib, total).Draw(t, "free"), NeedFree: l.Resume(), State: State(rapid.IntRange(0, 2).Draw(t, "state"))}
		if step := s.Step(); step <= 0 || step > s.grantable(Reclaim) {
			t.Fatalf("a step of %d bytes does not fit in %d", step, s.grantable(Reclaim))
		}
		if s.Free >= s.NeedFree && s.Free-s.Step() < l.MinFree {
			t.Fatalf("a step of %d bytes makes the disk reject writes", s.Step())
		}
	})
}

func TestThresholdFollowsSizeAndWriteRate(t *testing.T) {
	auto := Limits{MinFree: Automatic}
	for total, want := range map[int64]int64{256 * mib: 8 * mib, 10 << 30: 64 * mib, 4e12: 4e9} {
		if got := auto.On(total).MinFree; got != want {
			t.Errorf("got a threshold of %s on %s, want %s", Size(got), Size(total), Size(want))
		}
	}
	for l, want := range map[Limits]int64{auto: 1000 * mib, {MinFree: 4 * mib}: 4 * mib} {
		s := newFakeDisk(t, 60<<30)
		d := s.open(l)
		idle := d.Status().MinFree
		for range 300 { // 200 MiB/s
			d.RecordWrite(40 * mib)
			s.now = s.now.Add(PollInterval)
			d.Refresh()
		}
		s.now = s.now.Add(10 * time.Second)
		if got := d.Refresh().MinFree; got < want*95/100 || got > want*105/100 {
			t.Errorf("%+v: got a threshold of %s shortly after a burst, want about %s", l, Size(got), Size(want))
		}
		s.now = s.now.Add(time.Hour)
		if got := d.Refresh().MinFree; got != idle {
			t.Errorf("%+v: got a threshold of %s an hour later, want %s", l, Size(got), Size(idle))
		}
	}
}

func TestGrowthCoversTheRecentPast(t *testing.T) {
	s := newFakeDisk(t, 1000*mib)
	d := s.open(Limits{})
	for _, c := range []struct {
		available int64
		want      time.Duration
		filling   bool
	}{{1000 * mib, 0, false}, {500 * mib, growthWindow, true}, {600 * mib, 0, false}, {0, 0, true}} {
		s.now = s.now.Add(growthWindow)
		s.available = c.available
		status := d.Refresh()
		if got, filling := status.Growth.TimeFor(status.Free); got != c.want || filling != c.filling {
			t.Errorf("%s free: full in %v (%t), want %v (%t)", Size(c.available), got, filling, c.want, c.filling)
		}
	}
}
