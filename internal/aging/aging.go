// Package aging lets a test shorten the ages and sizes that are constants of the server, so that a cluster grows old within minutes. Only a binary with
// the planted build tag can enable it. In every other build, Scale, ScaleMs and Size return their first argument.
//
// Wrap a constant where it is used, unless its safety depends on exceeding a timeout: timeouts and failure detection keep their real lengths. The tests
// of integration/torture require a decision for each long duration.
//
//kvorum:pure
package aging

import "time"

// Scale returns d, or Compress(d) if aging is enabled.
func Scale(d time.Duration) time.Duration {
	if enabled {
		return Compress(d)
	}
	return d
}

// ScaleMs is Scale for milliseconds.
func ScaleMs(ms int64) int64 {
	if enabled {
		return Compress(time.Duration(ms) * time.Millisecond).Milliseconds()
	}
	return ms
}

// Size returns normal, or aged if aging is enabled.
func Size[T int64 | uint64](normal, aged T) T {
	if enabled {
		return aged
	}
	return normal
}
