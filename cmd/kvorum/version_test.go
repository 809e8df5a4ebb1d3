package main

import (
	"encoding/json"
	"runtime"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/cmd/version"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestVersion checks that the command and the flag print the same version, and that neither needs another argument.
func TestVersion(t *testing.T) {
	t.Parallel()
	r := kvorum(t, "version", "-o", "json")
	var b version.Build
	if err := json.Unmarshal([]byte(r.stdout), &b); err != nil || r.code != exit.OK {
		t.Fatalf("version -o json: %+v: %v", r, err)
	}
	if b.Version != version.Number || b.Kafka != "4.4.0" || b.Go != runtime.Version() || b.Platform != runtime.GOOS+"/"+runtime.GOARCH {
		t.Errorf("version -o json printed %+v", b)
	}
	if r := kvorum(t, "version"); r.code != exit.OK || !strings.HasPrefix(r.stdout, "VERSION") || !strings.Contains(r.stdout, b.Version) {
		t.Errorf("version: %+v", r)
	}
	if r := kvorum(t, "--version"); r.code != exit.OK || r.stdout != "kvorum "+b.Version+" (Kafka 4.4.0)\n" {
		t.Errorf("--version: %+v", r)
	}
	if r := kvorum(t, "compat", "kafka-topics", "--version"); r.code != exit.OK || r.stdout != "4.3.1\n" {
		t.Errorf("kafka-topics --version: %+v", r)
	}
}
