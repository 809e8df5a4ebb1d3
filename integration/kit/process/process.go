// Package process runs a child process for a test. The child's output goes to a file, whose tail is logged if the test fails. Signals are sent to its
// whole process group. The child is killed when the test ends or the test binary dies.
package process

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"
)

// tailBytes is how much of a log a failed test prints. It is small so that the logs of six nodes do not bury the test's own output.
const tailBytes = 3 << 10

// Spec describes a process to run.
type Spec struct {
	Name string   // name in failure messages
	Path string   // path of the program
	Args []string // arguments, excluding the program name
	Env  []string // added to the test's environment
	Dir  string   // working directory; empty for the test's
	Log  string   // file to which stdout and stderr are appended
	// OnLine, if set, receives each line of stdout instead of the log. The process then reads its stdin from Input, and Done waits for the last line.
	OnLine func(line string)
}

// Process is a running or exited child process.
type Process struct {
	// Input is the stdin of a process with Spec.OnLine.
	Input io.WriteCloser

	name string
	log  string
	pid  int
	done chan struct{}
	err  error // result of Wait; read only after done is closed
}

// printed is the set of logs that failed tests have already printed, so that a log shared by successive processes is printed only once.
var printed sync.Map

// Start starts a process. When the test ends, the process is killed if it is still running, and the tail of its log is printed if the test failed.
func Start(t testing.TB, s Spec) *Process {
	t.Helper()
	p, err := start(s)
	if err != nil {
		t.Fatalf("start %s: %v", s.Name, err)
	}
	t.Cleanup(func() {
		p.Kill()
		if !t.Failed() {
			return
		}
		if _, seen := printed.LoadOrStore(p.log, true); !seen {
			t.Logf("tail of %s from %s:\n%s", filepath.Base(p.log), p.name, p.Tail())
		}
	})
	return p
}

// start runs the child from a dedicated goroutine that is locked to its OS thread, because the kernel sends the parent-death signal when that thread
// exits.
func start(s Spec) (*Process, error) {
	log, err := os.OpenFile(s.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(s.Path, s.Args...)
	cmd.Dir, cmd.Env = s.Dir, append(os.Environ(), s.Env...)
	cmd.Stderr, cmd.SysProcAttr = log, ownGroup()
	p := &Process{name: s.Name, log: s.Log, done: make(chan struct{})}
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer log.Close()
		read, err := p.connect(cmd, s.OnLine)
		if err == nil {
			err = cmd.Start()
		}
		if err == nil {
			p.pid = cmd.Process.Pid
		}
		started <- err
		if err == nil {
			read()
			p.err = cmd.Wait()
			close(p.done)
		}
	}()
	return p, <-started
}

// connect sets the command's stdin and stdout. read returns when the output has ended, which must precede Wait.
func (p *Process) connect(cmd *exec.Cmd, onLine func(string)) (read func(), err error) {
	if onLine == nil {
		cmd.Stdout = cmd.Stderr
		return func() {}, nil
	}
	if p.Input, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	return func() {
		lines := bufio.NewScanner(out)
		for lines.Buffer(nil, math.MaxInt); lines.Scan(); {
			onLine(lines.Text())
		}
	}, err
}

// Done returns a channel that is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Running reports whether the process is still running.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// PID returns the process ID, which is valid only while the process runs.
func (p *Process) PID() int { return p.pid }

// Log returns the path of the log.
func (p *Process) Log() string { return p.log }

// Signal sends a signal to the process group. It does nothing if the process has exited.
func (p *Process) Signal(s syscall.Signal) {
	if p.Running() {
		_ = syscall.Kill(-p.pid, s) // the process may have just exited
	}
}

// Pause suspends the processes together, and waits until all of their threads have stopped. SIGSTOP is delivered to one thread, and the others keep running
// until that thread is scheduled. On a busy machine, that is long enough to acknowledge a request that was sent after the signal.
//
// A thread cannot stop while it waits for a frozen disk, so Pause blocks until the disk is thawed.
func Pause(processes ...*Process) {
	for _, p := range processes {
		p.Signal(syscall.SIGSTOP)
	}
	for _, p := range processes {
		if p.Running() {
			awaitStopped(p.pid)
		}
	}
}

// Resume resumes a paused process.
func (p *Process) Resume() { p.Signal(syscall.SIGCONT) }

// Kill kills the process with SIGKILL and waits for it to exit.
func (p *Process) Kill() {
	p.Signal(syscall.SIGKILL)
	<-p.done
}

// Stop sends SIGTERM and waits for the process to exit. If the timeout expires, Stop kills the process. It returns nil if the process exited with
// status 0.
func (p *Process) Stop(timeout time.Duration) error {
	p.Signal(syscall.SIGTERM)
	select {
	case <-p.done:
	case <-time.After(timeout):
		p.Kill()
		return fmt.Errorf("%s did not end within %v of SIGTERM and was killed", p.name, timeout)
	}
	return p.Err()
}

// Err waits for the process to exit and returns its exit error, or nil for exit status 0.
func (p *Process) Err() error {
	<-p.done
	if p.err != nil {
		return fmt.Errorf("%s: %w", p.name, p.err)
	}
	return nil
}

// Tail returns the end of the log, starting at a line boundary.
func (p *Process) Tail() string {
	f, err := os.Open(p.log)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	end, err := f.Seek(0, 2)
	if err != nil {
		return err.Error()
	}
	text := make([]byte, min(end, tailBytes))
	if _, err := f.ReadAt(text, end-int64(len(text))); err != nil && len(text) > 0 {
		return err.Error()
	}
	if i := bytes.IndexByte(text, '\n'); end > tailBytes && i >= 0 {
		text = text[i+1:]
	}
	return string(text)
}

// ResidentBytes returns the RSS of a running process, or 0 if the system does not report it.
func (p *Process) ResidentBytes() int64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", p.pid))
	if err != nil {
		return 0
	}
	var size, resident int64
	if _, err := fmt.Sscan(string(text), &size, &resident); err != nil {
		return 0
	}
	return resident * int64(os.Getpagesize())
}
