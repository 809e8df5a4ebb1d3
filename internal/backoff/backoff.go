// Package backoff computes how long to wait before an operation that has failed is retried. The caller counts its consecutive failures, sets the count
// to 0 after a success, and does the waiting itself, so the same schedule serves a loop that sleeps and a core that returns a deadline.
//
// Use [Schedule.Jittered] if several nodes or goroutines can fail for the same reason, such as the loss of a leader. They all start to wait at the same
// moment, and without jitter they would also retry at the same moments for as long as the failure lasts. Use [Schedule.Delay] in three cases:
//
//   - The caller is a core that is given no randomness.
//   - The number of attempts is limited, so shorter delays would shorten the outage that the caller survives.
//   - No other caller competes for the resource, or a config defines the exact delays.
//
//kvorum:pure
package backoff

import "time"

// Schedule is an exponential backoff. The delay is Initial after the first failure, and doubles with each further failure until it reaches Max. If
// Initial exceeds Max, every delay is Max.
type Schedule struct {
	Initial, Max time.Duration
}

// Delay returns the delay after the given number of consecutive failures. It is 0 if there has been no failure.
func (s Schedule) Delay(failures int) time.Duration {
	if failures <= 0 {
		return 0
	}
	// The count grows for as long as an outage lasts, so doubling Initial could overflow. Halving Max cannot.
	doublings := failures - 1
	if s.Initial > s.Max>>doublings {
		return s.Max
	}
	return s.Initial << doublings
}

// Jittered returns Delay shortened by up to half. Jitter never lengthens a delay, so Max remains an upper limit that the manual can state.
//
// random must be between 0 and 1, and is normally the result of rand.Float64. A caller that retries many partitions in one request should pass the same
// value for all partitions that failed together. Otherwise each of them would become due at a different time and need a request of its own.
func (s Schedule) Jittered(failures int, random float64) time.Duration {
	d := s.Delay(failures)
	return d - time.Duration(random*float64(d/2))
}
