package main

import (
	"path/filepath"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/clitest"
)

// TestTokenOptions checks that invalid option combinations are rejected with the messages of the Apache Kafka tool.
func TestTokenOptions(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "client.properties")
	clitest.WriteFile(t, file, "")
	for _, c := range []struct{ given, want string }{
		{"--create", `Missing required argument "[max-life-time-period]"`},
		{"--create --max-life-time-period 1 --hmac AAAA", `Option "[create]" can't be used with option "[hmac]"`},
		{"--renew --hmac AAAA --renew-time-period 1", "Calling renew token operation"},
		{"--expire --hmac AAAA", `Missing required argument "[expiry-time-period]"`},
		{"--describe --owner-principal User:a", "Calling describe token operation"},
		{"--describe --hmac AAAA", `Option "[describe]" can't be used with option "[hmac]"`},
	} {
		args := []string{"compat", "kafka-delegation-tokens", "--bootstrap-server", sharedBroker(t), "--command-config", file}
		r := kvorum(t, append(args, strings.Fields(c.given)...)...)
		if !strings.Contains(r.stdout+r.stderr, c.want) {
			t.Errorf("%s: got %+v, want %s", c.given, r, c.want)
		}
	}
}
