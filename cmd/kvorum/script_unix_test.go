//go:build unix

package main

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/internal/testkit/testterminal"
)

// TestScriptThatInheritsATerminal runs shell scripts with a controlling terminal whose user declines every prompt.
func TestScriptThatInheritsATerminal(t *testing.T) {
	broker, topic := sharedBroker(t), uniqueName("orders")
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for script, prompts := range map[string]bool{
		`"$@"`:                           true,
		cli.NoPromptVariable + `=0 "$@"`: true,
		cli.NoPromptVariable + `=1 "$@"`: false,
		`set -m; "$@" & wait $!`:         false, // a background process group, as under timeout(1)
	} {
		done(t, "topic", "create", topic, "--if-not-exists", "-b", broker)
		shown := testterminal.Use(t, "n", func(terminal *os.File) {
			shell := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", binary, "topic", "delete", topic, "-b", broker)
			shell.Env, shell.SysProcAttr = bareShell.with("KVORUM_TEST_MAIN=1").vars, &syscall.SysProcAttr{Setsid: true, Setctty: true}
			shell.Stdin, shell.Stdout, shell.Stderr = terminal, terminal, terminal
			err = shell.Run()
		})
		if strings.Contains(shown, testterminal.Prompt) != prompts || (err != nil) != prompts {
			t.Errorf("%s: got %v, want a prompt: %t\n%s", script, err, prompts, shown)
		}
	}
}
