package aging

import "time"

// CompressedDay and CompressedWeek are what Compress returns for a day and a week.
const (
	CompressedDay  = 30 * time.Second
	CompressedWeek = 60 * time.Second
)

// Compress maps an age to its length in a test of an old cluster. It preserves the order of ages, but not their ratios: a constant factor that fits a
// week into a minute would turn every shorter interval into a busy loop.
func Compress(d time.Duration) time.Duration {
	const day = 24 * time.Hour
	type point struct{ age, compressed time.Duration }
	low := point{time.Second, time.Second}
	if d <= low.age {
		return d
	}
	for _, high := range []point{
		{time.Minute, 2 * time.Second}, {5 * time.Minute, 3 * time.Second}, {time.Hour, 10 * time.Second},
		{day, CompressedDay}, {7 * day, CompressedWeek}, {30 * day, 90 * time.Second},
	} {
		if d < high.age {
			fraction := float64(d-low.age) / float64(high.age-low.age)
			return low.compressed + time.Duration(fraction*float64(high.compressed-low.compressed)).Truncate(time.Millisecond)
		}
		low = high
	}
	return low.compressed
}
