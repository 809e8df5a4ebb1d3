package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
)

func TestKafkaTermsSuggestGroupCommands(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]string{"lag": "describe"} {
		if r := kvorum(t, "group", typed); r.code == exit.OK || !strings.Contains(r.stderr, want) {
			t.Errorf("group %s: got %+v, want a suggestion of %s", typed, r, want)
		}
	}
}

func TestHabitsOfOtherToolsGetAHint(t *testing.T) {
	t.Parallel()
	for typed, hint := range map[string]string{
		"get topics": "as in `kvorum topic list`", "config get": "`kvorum topic config`", "consumer-groups": "did you mean group?",
		"topic del x": "run `kvorum topic --help`", "topic consum x": "did you mean consume?", "topic --list": "did you mean `kvorum topic list`?",
		"topic --delete": "run `kvorum topic --help`", "topic create --topic x": "specify the topic as an argument",
		"topic consume x --max-messages 1": "did you mean --num?", "topic delete x --force": "did you mean --yes?",
		"topic add-partitions x --partitions 4": "did you mean --total?",
	} {
		prints(t, exit.Failure, hint, strings.Fields(typed)...)
	}
}

func TestHelpStatesEachDefaultOnce(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"cluster maintenance start", "topic consume"} {
		help := kvorum(t, append(strings.Fields(command), "--help")...).stdout
		if !strings.Contains(help, "(default: ") || strings.Contains(help, "(default -1)") || strings.Contains(help, "(default [])") {
			t.Errorf("%s --help:\n%s", command, help)
		}
	}
}

func TestConnectionErrorMentionsUnusedProfileCredentials(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	// This server closes every connection, as a TLS listener does when a client sends plaintext.
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for conn, err := server.Accept(); err == nil; conn, err = server.Accept() {
			conn.Close()
		}
	}()
	defer func() { server.Close(); <-stopped }()

	const hint = "-b does not use the profile's credentials"
	list := []string{"topic", "list", "-b", server.Addr().String(), "--timeout", "500ms"}
	if r := sh.kvorum(t, list...); r.code != exit.Failure || strings.Contains(r.stderr, hint) {
		t.Errorf("without a profile: got %+v, want an error without the hint", r)
	}
	properties := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(properties, []byte("security.protocol=SSL\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := sh.kvorum(t, "profile", "create", "prod", "-b", server.Addr().String(), "--command-config", properties); r.code != exit.OK {
		t.Fatalf("profile create: %+v", r)
	}
	if r := sh.kvorum(t, list...); r.code != exit.Failure || !strings.Contains(r.stderr, hint) {
		t.Errorf("with a profile: got %+v, want an error with the hint", r)
	}
}

func TestServerMentionsTheWorkingDirectoryOfRelativeLogDirectories(t *testing.T) {
	file, _ := clitest.ControllerConfig(t)
	t.Chdir(t.TempDir())
	prints(t, exit.Failure, "relative log directories are resolved in", "server", file, "--log-level", "error",
		"--override", "log.dirs=./data", "--override", "metadata.log.dir=./data")
}

// TestBrokerFlagDefaultsToTheNodeVariable covers the hooks of a broker's container, which has the node's ID in a variable.
func TestBrokerFlagDefaultsToTheNodeVariable(t *testing.T) {
	t.Parallel()
	at, container := " -b "+sharedBroker(t), bareShell.with("KAFKA_NODE_ID=7")
	bareShell.wantFailure(t, "cluster maintenance start --dry-run"+at, "missing required flag --broker")
	container.wantFailure(t, "cluster maintenance start --dry-run"+at, "broker 7")
	container.wantFailure(t, "cluster maintenance status"+at, "broker 7")
	container.wantFailure(t, "cluster maintenance status --broker 8"+at, "broker 8")
	container.done(t, words("cluster maintenance status --all"+at)...)
}
