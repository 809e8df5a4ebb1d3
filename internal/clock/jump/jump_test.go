//go:build planted && linux && (amd64 || arm64)

package jump

import (
	"path/filepath"
	"testing"
	"time"

	"kvorum/internal/clock"
)

// TestFollow checks that the wall clock immediately shifts by the offset in the file, and that elapsed times and monotonic milliseconds are
// unaffected.
func TestFollow(t *testing.T) {
	path := filepath.Join(t.TempDir(), "clock")
	if err := Follow(path); err == nil {
		t.Fatal("Follow succeeded on a missing file")
	}
	if err := Set(path, 0); err != nil {
		t.Fatal(err)
	}
	if err := Follow(path); err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	steady := clock.SteadyFrom(start)
	for _, by := range []time.Duration{time.Hour, -time.Hour, 1000 * time.Hour, 0} {
		if err := Set(path, by); err != nil {
			t.Fatal(err)
		}
		now := time.Now()
		passed, wall := now.Sub(start), now.Round(0).Sub(start.Round(0))
		if off := wall - by; passed < 0 || passed > time.Minute || off < 0 || off > time.Minute {
			t.Errorf("offset %v: the wall clock moved by %v and the monotonic clock by %v", by, wall, passed)
		}
		if ms := steady.Ms(now) - start.UnixMilli(); ms != passed.Milliseconds() {
			t.Errorf("offset %v: got %d ms elapsed, want %v", by, ms, passed)
		}
	}
}
