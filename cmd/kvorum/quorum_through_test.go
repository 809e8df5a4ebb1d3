package main

import (
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/profiles"
)

// TestQuorumThroughBrokers checks that a profile with only brokers is enough for the quorum commands.
func TestQuorumThroughBrokers(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv(profiles.Variable, "")
	done(t, "profile", "create", "test", "--brokers", kvorumtest.Start(t))
	if r := kvorum(t, "quorum", "status"); r.code != exit.OK || !strings.Contains(r.stdout, "leader") || !strings.Contains(r.stdout, "can still run") {
		t.Errorf("%+v", r)
	}
	if r := kvorum(t, "migrate", "status"); r.code != exit.Unhealthy || !strings.Contains(r.stderr, "no migration is configured") {
		t.Errorf("%+v", r)
	}
	if r := kvorum(t, "quorum", "remove", "1"); r.code != exit.Failure || !strings.Contains(r.stderr, "the only voter") {
		t.Errorf("%+v", r)
	}
}
