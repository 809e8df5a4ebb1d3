//go:build processes

package commands

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/config"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// everything declares values that brokers may format differently from the file, and names with characters that other tools treat as separators.
const everything = `
topics:
  a.b-C_1:
    partitions: 2
    configs:
      cleanup.policy: [delete, compact]
      min.cleanable.dirty.ratio: .50
      segment.bytes: 1.073741824e+09
      retention.ms: 604_800_000
      preallocate: False
      leader.replication.throttled.replicas: '0:1,1:1'
      retention.bytes: -1
  2024_01:
users:
  o'brien@example.com: {password: env:SOME_PASSWORD}
  a=b,c: {password: env:SOME_PASSWORD, mechanisms: SCRAM-SHA-256, iterations: 5000}
acls:
- {allow: 'User:CN=printer,OU=ö x', consume: ['topic:a.*', 'group:*'], hosts: [10.0.0.0, '::1']}
- {allow: "User:o'brien@example.com", produce: [topic:2024_01, 'transactional-id:x-*']}
- {deny: 'User:*', operations: alter, resources: cluster}
- {allow: User:a, operations: [read, write], resources: [{type: topic, name: a, pattern: literal}, {type: topic, name: a, pattern: prefixed}]}
quotas:
- {user: 'CN=printer,OU=ö x', producer_byte_rate: 1.5MB, request_percentage: 12.5}
- {user: a=b, client: <default>, controller_mutation_rate: 0.1}
- {user: <default>, consumer_byte_rate: 1_000_000}
- {ip: 10.0.0.7, connection_creation_rate: 5}
`

// ownership is a file that deletes everything when applied with --prune.
const ownership = `
owns: {topics: ['a.*', 2024_01], users: ['*']}
acls: [{deny: 'User:*', operations: alter, resources: cluster, delete: true}]
quotas: [{user: <default>, delete: true}, {ip: 10.0.0.7, delete: true}]
`

// TestApplyTwice checks that the diff is empty after a file is applied, both for that file and for an export of the cluster.
func TestApplyTwice(t *testing.T) {
	t.Parallel()
	properties := map[string]string{"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:ANONYMOUS"}
	t.Run("kvorum", func(t *testing.T) {
		applyTwice(t, cluster.FormatSingleKvorum(t.Context(), t, properties), "it can be restored for 24h")
	})
	t.Run("Apache", func(t *testing.T) {
		kit := peer.Require(t, peer.V44)
		applyTwice(t, cluster.FormatSingleApache(t.Context(), t, kit, kit.StartDriver(t), properties), "does not retain deleted topics")
	})
}

// applyTwice applies, exports and prunes. forecast is the text that the plan must contain about restoring a pruned topic.
func applyTwice(t *testing.T, s *cluster.Single, forecast string) {
	s.StartReady(t.Context(), t)
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	file := write("everything.yaml", everything)
	kvorum(t, s.Bootstrap, "apply", "-f", file)
	same := func(file string) {
		t.Helper()
		if text := kvorum(t, s.Bootstrap, "diff", "-f", file); text != "nothing to change\n" {
			t.Errorf("%s", text)
		}
	}
	same(file)
	same(write("exported.yaml", kvorum(t, s.Bootstrap, "export")))

	left := write("left.yaml", ownership)
	if plan := kvorum(t, s.Bootstrap, "apply", "--prune", "-f", left); !strings.Contains(plan, forecast) {
		t.Errorf("the plan does not contain %q:\n%s", forecast, plan)
	}
	if text := kvorum(t, s.Bootstrap, "export"); text != "{}\n" {
		t.Errorf("export after pruning everything is not empty:\n%s", text)
	}
}

// kvorum runs a command with the binary built from this tree and returns its standard output.
func kvorum(t *testing.T, broker, command string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, cluster.Binary(t), append([]string{command, "-b", broker}, args...)...)
	cmd.Env = append(os.Environ(), "SOME_PASSWORD=secret")
	out, err := cmd.Output()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		t.Fatalf("%s: %v\n%s%s", command, err, out, exit.Stderr)
	} else if err != nil {
		t.Fatal(err)
	}
	return string(out)
}
