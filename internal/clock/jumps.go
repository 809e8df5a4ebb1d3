package clock

import "time"

// jumpTolerance covers the time between the readings of two clocks.
const jumpTolerance = time.Second

// JumpMeter measures how far the wall clock has been set forward since the meter was created. A sleep of the machine is not a jump.
// It is safe for concurrent use.
type JumpMeter struct {
	began  time.Time
	uptime time.Duration
}

// NewJumpMeter returns a meter that trusts the current wall-clock time.
func NewJumpMeter() JumpMeter { return JumpMeter{time.Now(), uptime()} }

// Ms returns by how much the wall clock is ahead of the time that the monotonic clock supports. It is never negative, and 0 for the zero JumpMeter.
func (m JumpMeter) Ms() int64 {
	now := time.Now()
	jump := now.Round(0).Sub(m.began.Round(0)) - max(now.Sub(m.began), uptime()-m.uptime)
	if m.began.IsZero() || jump < jumpTolerance {
		return 0
	}
	return jump.Milliseconds()
}
