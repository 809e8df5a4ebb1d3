package kit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/integration/kit/process"
)

func shell(t *testing.T, script string) *process.Process {
	return process.Start(t, process.Spec{Name: "shell", Path: "/bin/sh", Args: []string{"-c", script},
		Log: filepath.Join(t.TempDir(), "shell.log")})
}

func TestExitCodes(t *testing.T) {
	if err := shell(t, "exit 0").Err(); err != nil {
		t.Errorf("exit 0: got %v, want nil", err)
	}
	if err := shell(t, "exit 3").Err(); err == nil || !strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("exit 3: got %v, want exit status 3", err)
	}
	graceful := shell(t, "trap 'exit 0' TERM; echo ready; while :; do sleep 0.01; done")
	for !strings.Contains(graceful.Tail(), "ready") {
		time.Sleep(time.Millisecond) // wait until the trap is set
	}
	if err := graceful.Stop(time.Minute); err != nil {
		t.Errorf("clean exit on SIGTERM: got %v, want nil", err)
	}
}

// TestKillReachesTheGroup kills a shell and checks that its child is killed as well.
func TestKillReachesTheGroup(t *testing.T) {
	p := shell(t, "sleep 600 & echo $!; wait")
	var child int
	for child == 0 {
		_, _ = fmt.Sscan(p.Tail(), &child) // retry until the shell has printed the PID
	}
	p.Kill()
	// The killed child remains a zombie until init reaps it.
	for {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", child))
		if err != nil || strings.Contains(string(text), ") Z ") {
			break
		}
		time.Sleep(time.Millisecond)
	}
	if p.Running() {
		t.Error("Running returned true for a killed process")
	}
	p.Signal(syscall.SIGKILL) // signaling an exited process is a no-op
}

func TestOnLineReceivesAllOutputBeforeDone(t *testing.T) {
	var got []string
	p := process.Start(t, process.Spec{
		Name: "shell", Path: "/bin/sh", Args: []string{"-c", "cat; echo logged >&2; printf last"}, Log: filepath.Join(t.TempDir(), "shell.log"),
		OnLine: func(line string) { got = append(got, line) },
	})
	long := strings.Repeat("x", 1<<20)
	_, err := fmt.Fprintln(p.Input, long)
	must(t, errors.Join(err, p.Input.Close(), p.Err()))
	if !slices.Equal(got, []string{long, "last"}) || p.Tail() != "logged\n" {
		t.Errorf("got the lines %.20q and the log %q", got, p.Tail())
	}
}

func TestTailBeginsWithAWholeLine(t *testing.T) {
	p := shell(t, "i=0; while [ $i -lt 2000 ]; do echo line $i; i=$((i+1)); done")
	if err := p.Err(); err != nil {
		t.Fatal(err)
	}
	tail := p.Tail()
	if !strings.HasPrefix(tail, "line ") || !strings.HasSuffix(tail, "line 1999\n") {
		t.Errorf("unexpected tail %.40q ... %q", tail, tail[len(tail)-20:])
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
