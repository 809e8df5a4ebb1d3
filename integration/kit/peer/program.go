package peer

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/process"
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
	*process.Process
	t testing.TB
}

// Follow starts a program that runs until its standard input is closed, and calls onLine for each line of its output. The program is killed when the
// test ends, unless Stop or Kill is called earlier.
func Follow(t testing.TB, onLine func(line string), name string, args ...string) *Running {
	t.Helper()
	return &Running{process.Start(t, process.Spec{Name: name, Path: name, Args: args, Log: filepath.Join(t.TempDir(), "stderr"), OnLine: onLine}), t}
}

// Stop closes the program's standard input and waits for it to exit. Only its output matters, so the exit status is ignored.
func (r *Running) Stop() {
	r.t.Helper()
	r.Input.Close()
	select {
	case <-r.Done():
	case <-time.After(exitTimeout):
		r.t.Errorf("a program did not exit within %v after its stdin was closed:\n%s", exitTimeout, r.Tail())
		r.Kill()
	}
}
