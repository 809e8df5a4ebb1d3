package remote

import (
	"fmt"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
)

// forecastInterval is how often the log directories' free space is recorded.
const forecastInterval = time.Second

// diskForecast states when a log directory fills up. The zero value means that none is filling up.
type diskForecast struct {
	directory string
	fullInMs  float64
}

// diskForecasts holds the recent free space of each log directory.
type diskForecasts struct {
	steady     clock.Steady
	recordedAt time.Time
	byPath     map[string]*core.DiskForecast
}

func (s *scheduler) forecastDisks(now time.Time) {
	if now.Sub(s.disks.recordedAt) < forecastInterval {
		return
	}
	s.disks.recordedAt = now
	first := s.disks.record(s.cfg.Disks(), s.disks.steady.Ms(now))
	s.report.mu.Lock()
	defer s.report.mu.Unlock()
	s.report.fullIn = first
}

// record adds a measurement and returns the directory that fills up first.
func (f *diskForecasts) record(disks []diskspace.Status, nowMs int64) (first diskForecast) {
	for _, disk := range disks {
		forecast := f.byPath[disk.Directory]
		if forecast == nil {
			forecast = new(core.DiskForecast)
			f.byPath[disk.Directory] = forecast
		}
		forecast.Record(nowMs, disk.Free-disk.MinFree)
		if ms, filling := forecast.FullInMs(); filling && (first.directory == "" || ms < first.fullInMs) {
			first = diskForecast{disk.Directory, ms}
		}
	}
	return first
}

// String returns a clause for the impact of a health problem.
func (f diskForecast) String() string {
	amount, unit := f.fullInMs/float64(time.Minute.Milliseconds()), "minutes"
	switch {
	case f.directory == "":
		return "no log directory is filling up at the moment"
	case amount < 2:
		return fmt.Sprintf("log directory %s is full or will be within 2 minutes", f.directory)
	case amount >= 48*60:
		amount, unit = amount/(24*60), "days"
	case amount >= 2*60:
		amount, unit = amount/60, "hours"
	}
	return fmt.Sprintf("at the current rate, log directory %s is full in about %.0f %s", f.directory, amount, unit)
}
