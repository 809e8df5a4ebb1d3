package main

import (
	"fmt"
	"os"
	"testing"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/internal/testkit/testparallel"
)

// TestMain lets the test binary act as kvorum, for tests that need a separate process.
//
// Tests call t.Parallel unless they have one of these properties:
//   - They limit the duration of a command.
//   - They change process-wide state: the working directory, the variables of config providers, or connect.FallbackControllers. `kvorum server` and
//     `kvorum dev` also replace the default logger.
//   - They start a process. Between fork and exec, a child holds the ports and file locks of every node, which would fail another test's restart.
func TestMain(m *testing.M) {
	if os.Getenv("KVORUM_TEST_MAIN") != "" {
		main()
	}
	connect.FallbackControllers = []string{"no-port"} // Tests must not connect to a controller that they did not start.
	testparallel.Raise()
	code := m.Run()
	if shared.cluster != nil {
		if err := shared.cluster.Close(); err != nil {
			fmt.Fprintln(os.Stderr, "stop the shared cluster:", err)
			code = 1
		}
	}
	os.Exit(code)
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
