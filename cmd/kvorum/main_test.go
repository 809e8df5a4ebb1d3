package main

import (
	"bytes"
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestMain lets the test binary act as kvorum, for tests that need a separate process.
func TestMain(m *testing.M) {
	if os.Getenv("KVORUM_TEST_MAIN") != "" {
		main()
	}
	connect.FallbackControllers = []string{"no-port"} // Tests must not connect to a controller that they did not start.
	os.Exit(m.Run())
}

// cmdResult is the exit status and output of a command.
type cmdResult struct {
	code           int
	stdout, stderr string
}

// kvorum runs a command in this process.
func kvorum(t *testing.T, args ...string) cmdResult {
	t.Helper()
	return kvorumReads(t, "", args...)
}

// kvorumReads runs a command in this process with the given standard input. It interrupts a command that hangs.
func kvorumReads(t *testing.T, stdin string, args ...string) cmdResult {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	var stdout, stderr bytes.Buffer
	code := run(ctx, args, strings.NewReader(stdin), &stdout, &stderr)
	return cmdResult{code, stdout.String(), stderr.String()}
}

// done runs a command that must succeed, and returns its standard output.
func done(t *testing.T, args ...string) string {
	t.Helper()
	r := kvorum(t, args...)
	if r.code != exit.OK {
		t.Fatalf("kvorum %s: %+v", strings.Join(args, " "), r)
	}
	return r.stdout
}

// mustRun runs a command that must succeed, and returns its standard output.
func mustRun(t *testing.T, broker, words string) string {
	t.Helper()
	r := kvorum(t, append(strings.Fields(words), "-b", broker)...)
	if r.code != exit.OK || r.stderr != "" {
		t.Fatalf("kvorum %s: %+v", words, r)
	}
	return r.stdout
}

// formatted is like ControllerConfig, but also formats the directory.
func formatted(t *testing.T) (file, dir string) {
	t.Helper()
	file, dir = clitest.ControllerConfig(t)
	if r := kvorum(t, "storage", "format", "-t", clitest.ClusterID, "-c", file, "--standalone"); r.code != 0 {
		t.Fatalf("format: %+v", r)
	}
	return file, dir
}
