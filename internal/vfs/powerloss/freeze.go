//go:build linux

package powerloss

import (
	"math/rand/v2"
	"time"
)

// Freeze makes the disk stall once in every period of 3*longest, for between longest/2 and longest. During a stall no fsync starts, as on a disk that
// other processes keep busy, while writes continue in memory. All processes on a machine stall at the same times, as if they shared one disk. Call
// Freeze before using the file system.
func (s *FS) Freeze(longest time.Duration) { s.longest = longest }

// Delay makes every fsync take longer by latency. Call it before using the file system.
func (s *FS) Delay(latency time.Duration) { s.latency = latency }

// waitForStall waits until an fsync may start. It must be called before any other step of the fsync, so that data written during the stall is not mistaken
// for data that the fsync covers.
func (s *FS) waitForStall() {
	time.Sleep(s.latency)
	if s.longest > 0 {
		time.Sleep(stallRemaining(s.longest, time.Now()))
	}
}

// stallRemaining returns how much longer the disk stays frozen at time now.
func stallRemaining(longest time.Duration, now time.Time) time.Duration {
	span := now.UnixNano() / int64(3*longest)
	random := rand.New(rand.NewPCG(uint64(span), 5))
	begins := time.Unix(0, span*int64(3*longest)+random.Int64N(int64(2*longest)))
	ends := begins.Add(longest/2 + time.Duration(random.Int64N(int64(longest/2))))
	if now.Before(begins) {
		return 0
	}
	return max(0, ends.Sub(now))
}
