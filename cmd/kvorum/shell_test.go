package main

import (
	"bytes"
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/diskspace"
	"kvorum/internal/testkit/testterminal"
)

const (
	// commandTimeout is when a test interrupts a command that hangs.
	commandTimeout = 3 * time.Minute
	// pollInterval separates the attempts of a test that waits for a condition.
	pollInterval = 20 * time.Millisecond
)

// shell runs commands in this process, with its own environment variables.
type shell struct{ vars env.Vars }

// bareShell has no home directory and therefore no profiles. It inherits only the variables that child processes need.
var bareShell = shell{slices.DeleteFunc(os.Environ(), func(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	return !slices.Contains([]string{"PATH", "TMPDIR", "GOCOVERDIR", "GORACE", diskspace.SharedDiskVariable}, name)
})}

// passwordShell has the password of the users in saslClients.
var passwordShell = bareShell.with("PASSWORD=secret")

// newShell returns a shell with an empty home directory, for a test that creates profiles.
func newShell(t *testing.T) shell { return bareShell.with("HOME=" + t.TempDir()) }

// with returns a copy of the shell that also has the given NAME=VALUE variables.
func (sh shell) with(vars ...string) shell { return shell{slices.Concat(sh.vars, vars)} }

// cmdResult is the exit status and output of a command.
type cmdResult struct {
	code           int
	stdout, stderr string
}

// kvorum runs a command without input.
func (sh shell) kvorum(t *testing.T, args ...string) cmdResult {
	t.Helper()
	return sh.kvorumReads(t, "", args...)
}

// kvorumReads runs a command with the given standard input.
func (sh shell) kvorumReads(t *testing.T, stdin string, args ...string) cmdResult {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	code := run(ctx, args, sh.vars, strings.NewReader(stdin), &stdout, &stderr)
	return cmdResult{code, stdout.String(), stderr.String()}
}

// done runs a command that must succeed, and returns its standard output.
func (sh shell) done(t *testing.T, args ...string) string {
	t.Helper()
	r := sh.kvorum(t, args...)
	if r.code != exit.OK {
		t.Fatalf("kvorum %s: %+v", strings.Join(args, " "), r)
	}
	return r.stdout
}

// wantFailure runs a command that must exit with status 1, and checks that its error contains the substrings.
func (sh shell) wantFailure(t *testing.T, line string, words ...string) {
	t.Helper()
	r := sh.kvorum(t, strings.Fields(line)...)
	if r.code != exit.Failure {
		t.Fatalf("kvorum %s: %+v", line, r)
	}
	want(t, r.stderr, words...)
}

// awaitOutput repeats a command until its output contains the substrings. Brokers apply changes asynchronously, and the output omits sizes that a broker
// does not report in time.
func (sh shell) awaitOutput(t *testing.T, line string, words ...string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(pollInterval) {
		r := sh.kvorum(t, strings.Fields(line)...)
		missing := slices.DeleteFunc(slices.Clone(words), func(w string) bool { return strings.Contains(r.stdout, w) })
		if r.code == exit.OK && len(missing) == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("kvorum %s: %q not found in %+v", line, missing, r)
		}
	}
}

// onTerminal runs a command with a pseudo-terminal as its standard input and standard error, and types answer at each prompt. The stderr of the
// result is what the terminal showed.
func (sh shell) onTerminal(t *testing.T, answer string, args ...string) cmdResult {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	var stdout strings.Builder
	var code int
	shown := testterminal.Use(t, answer, func(terminal *os.File) { code = run(ctx, args, sh.vars, terminal, &stdout, terminal) })
	return cmdResult{code, stdout.String(), shown}
}

// decline checks that a command asks a question on a terminal, and fails if the answer is no.
func (sh shell) decline(t *testing.T, question string, args ...string) {
	t.Helper()
	r := sh.onTerminal(t, "n", args...)
	if r.code != exit.Failure || !strings.Contains(r.stderr, question) || !strings.Contains(r.stderr, "canceled: no changes made") {
		t.Errorf("kvorum %s: got %+v, want the question %q", strings.Join(args, " "), r, question)
	}
}

// waiter is a command that runs in the background.
type waiter struct {
	shows chan struct{} // closed when the command prints progress or exits
	ended chan cmdResult
}

func (sh shell) startInBackground(ctx context.Context, args ...string) *waiter {
	w := &waiter{shows: make(chan struct{}), ended: make(chan cmdResult, 1)}
	go func() {
		var stdout bytes.Buffer
		stderr := &notifyingBuffer{first: sync.OnceFunc(func() { close(w.shows) })}
		code := run(ctx, args, sh.vars, strings.NewReader(""), &stdout, stderr)
		stderr.first()
		w.ended <- cmdResult{code, stdout.String(), stderr.all.String()}
	}()
	return w
}

// notifyingBuffer is a buffer that calls first after each write.
type notifyingBuffer struct {
	all   bytes.Buffer
	first func()
}

func (h *notifyingBuffer) Write(p []byte) (int, error) {
	defer h.first()
	return h.all.Write(p)
}

// These shorthands are for the tests that need no variables.
var (
	kvorum      = bareShell.kvorum
	kvorumReads = bareShell.kvorumReads
	done        = bareShell.done
	onTerminal  = bareShell.onTerminal
	decline     = bareShell.decline
)

// mustRun runs a command that must succeed without a warning, and returns its standard output.
func mustRun(t *testing.T, broker, words string) string {
	t.Helper()
	r := kvorum(t, append(strings.Fields(words), "-b", broker)...)
	if r.code != exit.OK || r.stderr != "" {
		t.Fatalf("kvorum %s: %+v", words, r)
	}
	return r.stdout
}

// want checks that a command's output contains each of the substrings.
func want(t *testing.T, output string, words ...string) {
	t.Helper()
	for _, w := range words {
		if !strings.Contains(output, w) {
			t.Errorf("%q not found in\n%s", w, output)
		}
	}
}
