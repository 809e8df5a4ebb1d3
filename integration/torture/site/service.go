//go:build linux

package site

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"kvorum/integration/kit/process"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/timeline"
	"kvorum/internal/clock"
)

// The checks of server processes.
const (
	Crashed timeline.Check = "crash"
	Exited  timeline.Check = "unexpected-exit"
	Hung    timeline.Check = "hung-shutdown"
)

const (
	restartDelay = 3 * time.Second
	// stopTimeout exceeds the longest fault, because a pause or a stalled disk blocks a shutdown.
	stopTimeout = 140 * time.Second
)

// service keeps a node's server running, as systemd does, unless a step has stopped or paused it.
type service struct {
	disable func()

	mu            sync.Mutex
	binary        string
	process       *process.Process // the latest one
	signaled      bool             // a step has ended the latest process
	stops, pauses int
	refusal       string
}

// Enable adds the node to its cluster, and runs its server until Retire is called.
func (n *Node) Enable() {
	c := n.Cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = append(c.nodes, n)
	n.service.disable = Background(c.Site.T.Context(), n.supervise)
}

// Retire kills the server for good, and releases its machine. It does not tell the other nodes.
func (n *Node) Retire() {
	n.stop(syscall.SIGKILL)
	n.service.disable()
	c, s := n.Cluster, n.Cluster.Site
	c.mu.Lock()
	c.nodes = slices.DeleteFunc(c.nodes, func(other *Node) bool { return other == n })
	c.mu.Unlock()
	s.mu.Lock()
	s.unused = append(s.unused, n.machine)
	s.mu.Unlock()
}

func (n *Node) supervise(ctx context.Context) {
	s := n.Cluster.Site
	log, err := os.OpenFile(filepath.Join(n.Dir, "server.log"), os.O_CREATE|os.O_RDONLY, 0o644)
	s.Must(err)
	defer log.Close()
	for clock.Sleep(ctx, 100*time.Millisecond) {
		if p := n.start(log.Name()); p != nil {
			status := p.Err()
			output, err := io.ReadAll(log)
			if s.Must(err); n.judgeExit(status, string(output)) {
				clock.Sleep(ctx, restartDelay)
			}
		}
	}
}

func (n *Node) start(log string) *process.Process {
	v, s := &n.service, n.Cluster.Site
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.stops > 0 || v.pauses > 0 {
		return nil
	}
	args := append(n.enter(), v.binary, "server", "--config", "server.properties")
	v.signaled, v.process = false, process.Start(s.T, process.Spec{
		Name: n.String(), Path: args[0], Args: args[1:], Dir: n.Dir, Log: log,
		Env: slices.Concat(n.Cluster.environment(), age.Environment(), []string{"KVORUM_CLOCK=" + n.clockFile()}),
	})
	s.Timeline.Note(n.String(), "starts %s", filepath.Base(v.binary))
	return v.process
}

// enter returns the command prefix for the node's machine. Unlike `ip netns exec`, it creates no mount namespace, which would keep the disks of
// the other nodes in use.
func (n *Node) enter() []string {
	return []string{"nsenter", "--net=" + n.Cluster.Site.network.NamespacePath(n.machine)}
}

var stackTrace = regexp.MustCompile(`(?m)^(panic: |fatal error: |WARNING: DATA RACE)(.*\n){1,14}`)

// judgeExit reports whether the server has exited by itself.
func (n *Node) judgeExit(status error, output string) bool {
	v, events := &n.service, n.Cluster.Site.Timeline
	v.mu.Lock()
	defer v.mu.Unlock()
	lastLine := output[strings.LastIndexByte(strings.TrimSpace(output), '\n')+1:]
	switch trace := stackTrace.FindString(output); {
	case trace != "":
		events.Fail(Crashed, "%v: %s", n, trace)
	case v.signaled:
	case n.Damaged.Load() || n.Leaving.Load():
		v.refusal = lastLine
		events.Note(n.String(), "exits: %s", lastLine)
	default:
		events.Fail(Exited, "%v has exited although its disks are intact (%v): %s", n, status, lastLine)
	}
	return !v.signaled
}

// TakeRefusal returns the message with which a damaged node has exited since the last call, if any.
func (n *Node) TakeRefusal() (message string) {
	n.service.mu.Lock()
	defer n.service.mu.Unlock()
	message, n.service.refusal = n.service.refusal, ""
	return message
}

// SetBinary selects the program for the next start.
func (n *Node) SetBinary(path string) {
	n.service.mu.Lock()
	defer n.service.mu.Unlock()
	n.service.binary = path
}

// Stop ends the server with SIGTERM or SIGKILL, and waits for its exit. It starts again when no step keeps it stopped or paused.
func (n *Node) Stop(signal syscall.Signal) (release func()) {
	n.stop(signal)
	resolved := n.Unavailable("is down")
	return func() {
		resolved()
		n.service.mu.Lock()
		defer n.service.mu.Unlock()
		n.service.stops--
	}
}

// hold prevents a restart, and returns the latest process, if there is one.
func (v *service) hold() *process.Process {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.stops, v.signaled = v.stops+1, true
	return v.process
}

func (n *Node) stop(signal syscall.Signal) {
	p := n.service.hold()
	if p == nil || !p.Running() {
		return
	}
	n.Cluster.Site.Timeline.Note(n.String(), "is %v", signal)
	p.Signal(signal)
	select {
	case <-p.Done():
	case <-time.After(stopTimeout):
		n.Cluster.Site.Timeline.Fail(Hung, "%v has not exited within %v; its log ends with its goroutines", n, stopTimeout)
		p.Signal(syscall.SIGQUIT)
		time.Sleep(time.Second)
		p.Kill()
	}
}

// Pause suspends the server.
func (n *Node) Pause() (resume func()) {
	change := func(by int) {
		v := &n.service
		v.mu.Lock()
		defer v.mu.Unlock()
		switch v.pauses += by; {
		case v.process == nil:
		case v.pauses > 0:
			v.process.Signal(syscall.SIGSTOP)
		default:
			v.process.Resume()
		}
	}
	change(1)
	resolved := n.Unavailable("is paused")
	return func() {
		resolved()
		change(-1)
	}
}
