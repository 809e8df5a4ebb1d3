//go:build planted && linux && (amd64 || arm64)

package listener

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"kvorum/internal/clock/jump"
	"kvorum/protocol"
)

// TestIdleTimeoutIgnoresClockJump checks that setting the wall clock back by an hour after the last response does not keep an idle connection open
// for another hour.
func TestIdleTimeoutIgnoresClockJump(t *testing.T) {
	path := filepath.Join(t.TempDir(), "clock")
	set := func(by time.Duration) {
		if err := jump.Set(path, by); err != nil {
			t.Fatal(err)
		}
	}
	set(0)
	if err := jump.Follow(path); err != nil {
		t.Fatal(err)
	}
	retryWithLongerTimes(t, 50*time.Millisecond, func(idle time.Duration) error {
		set(time.Hour)
		var ends *closes
		l := start(t, func(c *Config) { ends = watch(c); c.IdleTimeout = idle }, bindEcho)
		c := dial(t, l)
		_, _ = c.Write(protocol.AppendRequest(nil, 1, nil, heartbeat(1)))
		if _, err := c.frame(); err != nil {
			return fmt.Errorf("connection hit the idle timeout before its first request: %w", err)
		}
		set(0)
		c.ended()
		ends.want(t, Idle)
		return nil
	})
}
