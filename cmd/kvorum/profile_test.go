package main

import (
	"os"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/profiles"
)

// TestProfiles covers the life cycle of two profiles and the order of precedence: the flag, -X, --profile, the environment, and the current profile.
func TestProfiles(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv(profiles.Variable, "")
	step := func(code int, want string, args ...string) {
		t.Helper()
		r := kvorum(t, args...)
		if output := r.stdout + r.stderr; r.code != code || !strings.Contains(output, want) {
			t.Errorf("kvorum %s: got exit status %d, want %d; got output %q, want it to contain %q", strings.Join(args, " "), r.code, code, output, want)
		}
	}
	// Nothing listens on these ports, so the error shows which brokers were used.
	list := []string{"topic", "list", "--timeout", "20s"}
	failsWith := func(want string, more ...string) {
		t.Helper()
		step(exit.Failure, want, append(list[:len(list):len(list)], more...)...)
	}
	step(exit.Failure, "no current profile", "profile", "print")
	step(exit.OK, "profile a is now the current profile", "profile", "create", "a", "--brokers", "127.0.0.1:1", "--controllers", "127.0.0.1:2")
	step(exit.OK, "profile b is now the current profile", "profile", "create", "b", "--brokers", "127.0.0.1:3,127.0.0.1:4")
	step(exit.OK, "brokers:\n  - 127.0.0.1:3\n  - 127.0.0.1:4\n", "profile", "print", "-o", "yaml")
	failsWith("127.0.0.1:3 (connection refused), 127.0.0.1:4 (connection refused)")
	failsWith("127.0.0.1:1", "--profile", "a")
	failsWith("127.0.0.1:1", "-X", "profile=a")
	failsWith("127.0.0.1:5", "-X", "brokers=127.0.0.1:5", "--profile", "a")
	failsWith("127.0.0.1:6", "-X", "brokers=127.0.0.1:5", "--bootstrap-server", "127.0.0.1:6")
	failsWith(`invalid -X option "broker": expected`, "-X", "broker=x")
	failsWith(`profile "c" not found`, "--profile", "c")
	t.Setenv(profiles.Variable, "a")
	failsWith("127.0.0.1:1")
	step(exit.Unhealthy, "127.0.0.1:2", "quorum", "status", "--timeout", "20s")
	t.Setenv(profiles.Variable, "")
	step(exit.OK, "profile a is now the current profile", "profile", "use", "a")
	step(exit.OK, `"current": "a"`, "profile", "list", "-o", "json")
	step(exit.Failure, `profile "c" not found`, "profile", "use", "c")
	step(exit.OK, "profile a deleted", "profile", "delete", "a")
	step(exit.Failure, "no current profile", "profile", "print")
}

// TestNoHome checks that without a home directory, as is common for services and containers, there are no profiles and everything else works.
func TestNoHome(t *testing.T) {
	for _, name := range []string{"XDG_CONFIG_HOME", "HOME", profiles.Variable} {
		t.Setenv(name, "")
	}
	for _, c := range []struct {
		want string
		args []string
	}{
		{"127.0.0.1:1 (connection refused)", []string{"topic", "list", "--timeout", "20s", "-b", "127.0.0.1:1"}},
		{`profile "c" not found`, []string{"topic", "list", "--profile", "c"}},
		{"configuration directory", []string{"profile", "create", "a", "--brokers", "127.0.0.1:1"}},
	} {
		if r := kvorum(t, c.args...); r.code != exit.Failure || !strings.Contains(r.stderr, c.want) {
			t.Errorf("kvorum %s: got %+v, want %q", strings.Join(c.args, " "), r, c.want)
		}
	}
	if r := kvorum(t, "profile", "list"); r.code != exit.OK {
		t.Errorf("profile list: %+v", r)
	}
}

func TestMalformedProfileReportsTheLine(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	kvorum(t, "profile", "create", "a", "--brokers", "127.0.0.1:1")
	path, err := profiles.Path()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("profiles:\n  a:\n    brokers: host:9092\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := kvorum(t, "profile", "list"); r.code != exit.Failure || !strings.Contains(r.stderr, "profiles.yaml: line 3: wrong type of value") {
		t.Errorf("got %+v", r)
	}
}
