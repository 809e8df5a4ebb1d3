package config_test

import (
	"log/slog"
	"strings"
	"testing"

	"kvorum/config/external"
	"kvorum/internal/loglimit"
)

// TestRedactionKeepsRateLimitOptions wraps the loggers as a broker does. Its audit lines depend on these options.
func TestRedactionKeepsRateLimitOptions(t *testing.T) {
	const lines = 4 * loglimit.Burst
	var out strings.Builder
	log := external.RedactingLogger(loglimit.New(slog.New(slog.NewTextHandler(&out, nil))), strings.Clone).With("component", "broker")
	for range lines {
		loglimit.Separate(log, "flood").Info("audit", "kind", "flood")
		loglimit.Exempt(log).With("kind", "change").Info("audit")
	}
	loglimit.Separate(log, "rare").Info("audit", "kind", "rare")
	count := func(kind string) int { return strings.Count(out.String(), "kind="+kind) }
	if count("change") != lines || count("rare") != 1 || count("flood") == lines {
		t.Errorf("got %d changes, %d rare lines and %d lines of the flood", count("change"), count("rare"), count("flood"))
	}
}
