package main

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testterminal"
)

// onTerminal runs a command with a pseudo-terminal as its standard input and standard error, and types answer at each prompt. The stderr of the
// result is what the terminal showed.
func onTerminal(t *testing.T, answer string, args ...string) cmdResult {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	var stdout strings.Builder
	var code int
	shown := testterminal.Use(t, answer, func(terminal *os.File) { code = run(ctx, args, terminal, &stdout, terminal) })
	return cmdResult{code, stdout.String(), shown}
}

// decline checks that a command asks a question on a terminal, and fails if the answer is no.
func decline(t *testing.T, question string, args ...string) {
	t.Helper()
	r := onTerminal(t, "n", args...)
	if r.code != exit.Failure || !strings.Contains(r.stderr, question) || !strings.Contains(r.stderr, "canceled: no changes made") {
		t.Errorf("kvorum %s: got %+v, want the question %q", strings.Join(args, " "), r, question)
	}
}
