package main

import (
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/exit"
)

// TestQuorumThroughBrokers checks that a profile with only brokers is enough for the quorum commands.
func TestQuorumThroughBrokers(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.done(t, "profile", "create", "test", "--brokers", sharedBroker(t))
	if r := sh.kvorum(t, "quorum", "status"); r.code != exit.OK || !strings.Contains(r.stdout, "leader") {
		t.Errorf("%+v", r)
	}
	if r := sh.kvorum(t, "quorum", "status", "--output", "json"); !strings.Contains(r.stdout, `"changed": false`) {
		t.Errorf("%+v", r)
	}
	if r := sh.kvorum(t, "migrate", "status"); r.code != exit.Unhealthy || !strings.Contains(r.stderr, "no migration is configured") {
		t.Errorf("%+v", r)
	}
	if r := sh.kvorum(t, "quorum", "remove", "1"); r.code != exit.Failure || !strings.Contains(r.stderr, "the only voter") {
		t.Errorf("%+v", r)
	}
}
