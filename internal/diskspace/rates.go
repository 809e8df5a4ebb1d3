package diskspace

import (
	"fmt"
	"math"
	"time"
)

const (
	// burstWindow is the time over which writeRate averages. peakMemory is the time in which its peak decays to about a third.
	burstWindow, peakMemory = 5 * time.Second, 5 * time.Minute
	// growthWindow is the period over which growth measures. It spans several retention checks, which free space in steps.
	growthWindow = 15 * time.Minute
)

// writeRate tracks the recent peak of the bytes that this process appends per second. It decays slowly, because a threshold that fell as soon as it had
// stopped the writes would let them start again immediately.
type writeRate struct {
	recent, peak float64
	at           time.Time
}

// record adds the bytes that were written since the last call.
func (r *writeRate) record(now time.Time, bytes int64) {
	elapsed := max(now.Sub(r.at).Seconds(), 0)
	r.at = now
	r.recent = r.recent*math.Exp(-elapsed/burstWindow.Seconds()) + float64(bytes)/burstWindow.Seconds()
	r.peak = max(r.peak*math.Exp(-elapsed/peakMemory.Seconds()), r.recent)
}

// Growth is the change of a disk's usage over a period, whichever process has caused it.
type Growth struct {
	Bytes  int64
	Period time.Duration
}

// TimeFor returns the time in which the usage grows by the given number of bytes at this rate. It returns false if it never does.
func (g Growth) TimeFor(bytes int64) (time.Duration, bool) {
	if bytes <= 0 {
		return 0, true
	}
	ns := float64(bytes) / float64(g.Bytes) * float64(g.Period)
	if g.Bytes <= 0 || ns >= math.MaxInt64 {
		return 0, false
	}
	return time.Duration(ns), true
}

// Within describes a result of TimeFor, as in "the disk is full in about 3 hours".
func Within(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return "within 2 minutes"
	case d < 2*time.Hour:
		return fmt.Sprintf("in about %.0f minutes", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("in about %.0f hours", d.Hours())
	}
	return fmt.Sprintf("in about %.0f days", d.Hours()/24)
}

// freeHistory holds at most one measurement per second.
type freeHistory []freeSample

type freeSample struct {
	at   time.Time
	free int64
}

// record adds a measurement, and returns the growth over the last growthWindow.
func (h *freeHistory) record(now time.Time, free int64) Growth {
	if len(*h) == 0 || now.Sub((*h)[len(*h)-1].at) >= time.Second {
		*h = append(*h, freeSample{now, free})
	}
	for len(*h) > 1 && now.Sub((*h)[1].at) >= growthWindow {
		*h = (*h)[1:]
	}
	return Growth{Bytes: (*h)[0].free - free, Period: now.Sub((*h)[0].at)}
}
