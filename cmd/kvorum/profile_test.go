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
	t.Parallel()
	sh := newShell(t)
	step := func(code int, want string, args ...string) {
		t.Helper()
		r := sh.kvorum(t, args...)
		if output := r.stdout + r.stderr; r.code != code || !strings.Contains(output, want) {
			t.Errorf("kvorum %s: got exit status %d, want %d; got output %q, want it to contain %q", strings.Join(args, " "), r.code, code, output, want)
		}
	}
	// Nothing listens on these ports, so the error shows which brokers were used.
	down := freeAddresses(t, 6)
	list := []string{"topic", "list", "--timeout", "20s"}
	failsWith := func(want string, more ...string) {
		t.Helper()
		step(exit.Failure, want, append(list[:len(list):len(list)], more...)...)
	}
	step(exit.Failure, "no current profile", "profile", "print")
	step(exit.OK, "profile a is now the current profile", "profile", "create", "a", "--brokers", down[0], "--controllers", down[1])
	step(exit.OK, "profile b is now the current profile", "profile", "create", "b", "--brokers", down[2]+","+down[3])
	step(exit.OK, "brokers:\n  - "+down[2]+"\n  - "+down[3]+"\n", "profile", "print", "-o", "yaml")
	failsWith(down[2] + " (connection refused), " + down[3] + " (connection refused)")
	failsWith(down[0], "--profile", "a")
	failsWith(down[0], "-X", "profile=a")
	failsWith(down[4], "-X", "brokers="+down[4], "--profile", "a")
	failsWith(down[5], "-X", "brokers="+down[4], "--bootstrap-server", down[5])
	failsWith(`invalid -X option "broker": expected`, "-X", "broker=x")
	failsWith(`profile "c" not found`, "--profile", "c")
	sh = sh.with(profiles.Variable + "=a")
	failsWith(down[0])
	step(exit.Unhealthy, down[1], "quorum", "status", "--timeout", "20s")
	sh = sh.with(profiles.Variable + "=")
	step(exit.OK, "profile a is now the current profile", "profile", "use", "a")
	step(exit.OK, `"current": "a"`, "profile", "list", "-o", "json")
	step(exit.Failure, `profile "c" not found`, "profile", "use", "c")
	step(exit.OK, "profile a deleted", "profile", "delete", "a")
	step(exit.Failure, "no current profile", "profile", "print")
}

// TestNoHome checks that without a home directory, as is common for services and containers, there are no profiles and everything else works.
func TestNoHome(t *testing.T) {
	t.Parallel()
	down := freeAddress(t)
	for _, c := range []struct {
		want string
		args []string
	}{
		{down + " (connection refused)", []string{"topic", "list", "--timeout", "20s", "-b", down}},
		{`profile "c" not found`, []string{"topic", "list", "--profile", "c"}},
		{"configuration directory", []string{"profile", "create", "a", "--brokers", down}},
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
	t.Parallel()
	sh := newShell(t)
	sh.kvorum(t, "profile", "create", "a", "--brokers", "127.0.0.1:1")
	path, err := profiles.Path(sh.vars)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("profiles:\n  a:\n    brokers: host:9092\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := sh.kvorum(t, "profile", "list"); r.code != exit.Failure || !strings.Contains(r.stderr, "profiles.yaml: line 3: wrong type of value") {
		t.Errorf("got %+v", r)
	}
}
