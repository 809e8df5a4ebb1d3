package core

// forecastWindowMs is the period over which DiskForecast measures. It spans several retention checks, which free space in steps.
const forecastWindowMs = 900_000

// DiskForecast estimates when a disk fills up. The zero value has no measurements.
type DiskForecast struct{ samples []diskSample }

type diskSample struct{ atMs, free int64 }

// Record adds a measurement of the bytes that producers can still write.
func (f *DiskForecast) Record(nowMs, free int64) {
	f.samples = append(f.samples, diskSample{nowMs, free})
	for len(f.samples) > 2 && nowMs-f.samples[1].atMs >= forecastWindowMs {
		f.samples = f.samples[1:]
	}
}

// FullInMs returns the time until the disk is full at the recent rate. It returns false if the disk is not filling up.
func (f *DiskForecast) FullInMs() (float64, bool) {
	if len(f.samples) == 0 {
		return 0, false
	}
	first, last := f.samples[0], f.samples[len(f.samples)-1]
	switch {
	case last.free <= 0:
		return 0, true
	case last.free >= first.free:
		return 0, false
	}
	return float64(last.free) / float64(first.free-last.free) * float64(last.atMs-first.atMs), true
}
