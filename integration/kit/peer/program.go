package peer

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"
)

// Program runs a Java source file to completion with the release's classpath, and returns its standard output.
func (k *Kit) Program(ctx context.Context, source string, input io.Reader) ([]byte, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "java", k.javaArgs(source)...)
	cmd.Stdin, cmd.Stderr = input, &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("run %s: %w: %s", source, err, &stderr)
	}
	return out, nil
}

// Follow starts a Java source file that runs until its standard input is closed.
func (k *Kit) Follow(t testing.TB, onLine func(line string), source string, args ...string) *Running {
	t.Helper()
	return Follow(t, onLine, "java", k.javaArgs(source, args...)...)
}

// exitTimeout is how long a program may take to exit after its standard input is closed.
const exitTimeout = time.Minute

// Running is a program that runs until its standard input is closed.
type Running struct {
	t      testing.TB
	cmd    *exec.Cmd
	input  io.Closer
	stderr strings.Builder // read only after done is closed
	done   chan struct{}
	once   sync.Once
}

// Follow starts a program that runs until its standard input is closed, and calls onLine for each line of its output. The program is killed when the
// test ends, unless Stop or Kill is called earlier.
func Follow(t testing.TB, onLine func(line string), name string, args ...string) *Running {
	t.Helper()
	r := &Running{t: t, cmd: exec.Command(name, args...), done: make(chan struct{})}
	r.cmd.Stderr = &r.stderr
	input, err := r.cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	r.input = input
	out, err := r.cmd.StdoutPipe()
	if err == nil {
		err = r.cmd.Start()
	}
	if err != nil {
		t.Fatalf("start %s: %v", name, err)
	}
	go func() {
		defer close(r.done)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			onLine(lines.Text())
		}
		_ = r.cmd.Wait() // the exit status is ignored; only the output matters
	}()
	t.Cleanup(r.Kill)
	return r
}

// Stop closes the program's standard input and waits for it to exit.
func (r *Running) Stop() {
	r.t.Helper()
	r.input.Close()
	select {
	case <-r.done:
	case <-time.After(exitTimeout):
		r.t.Errorf("%s did not exit within %v after its stdin was closed", r.cmd.Path, exitTimeout)
	}
	r.Kill()
}

// Kill kills the program to simulate a crash. If the test has failed, Kill logs the tail of the program's standard error.
func (r *Running) Kill() {
	r.once.Do(func() {
		r.input.Close()
		_ = r.cmd.Process.Kill() // it may have exited already
		<-r.done
		if text := r.stderr.String(); r.t.Failed() {
			r.t.Logf("tail of the stderr of %s:\n%s", r.cmd.Path, text[max(0, len(text)-4096):])
		}
	})
}
