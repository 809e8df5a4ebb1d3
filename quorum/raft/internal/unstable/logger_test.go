package unstable

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

// TestDragonboatLogFiltering checks that repeated messages are suppressed, along with the warning about the unused built-in transport, which would
// suggest that the certificates have no effect.
func TestDragonboatLogFiltering(t *testing.T) {
	var out strings.Builder
	b := &slogAdapter{log: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})), lastLogged: map[string]time.Time{}}
	b.Warningf(withoutTLS)
	b.Warningf("%s is slow", "peer 2")
	b.Warningf("%s is slow", "peer 2")
	if got := out.String(); strings.Contains(got, "TLS") || strings.Count(got, "peer 2 is slow") != 1 {
		t.Errorf("got log %q, want one line about peer 2", got)
	}
}

func TestOnlyDragonboatErrorsAreLoggedByDefault(t *testing.T) {
	var out strings.Builder
	b := &slogAdapter{log: slog.New(slog.NewTextHandler(&out, nil)), lastLogged: map[string]time.Time{}}
	b.Infof("replaying raft logs")
	b.Warningf("became candidate")
	b.Errorf("failed to save the snapshot")
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "failed to save the snapshot") {
		t.Errorf("got log %q, want only the error", got)
	}
}

func TestUnknownPanicIsPassedOn(t *testing.T) {
	defer func() {
		if got := recover(); got != "a new message 7" {
			t.Errorf("got panic %v", got)
		}
	}()
	(&slogAdapter{log: slog.New(slog.DiscardHandler)}).Panicf("a new message %d", 7)
}
