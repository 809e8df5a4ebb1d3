//go:build linux || darwin

package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

// uptime reads a monotonic clock that, unlike the runtime's, continues while the machine sleeps. It returns 0 if there is none.
func uptime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(uptimeClock, &t) // A failure leaves t at 0.
	return time.Duration(t.Nano())
}
