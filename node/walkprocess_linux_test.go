//go:build processes

package node_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/node"
	"kvorum/protocol"
)

// walkedNodeVariable makes the test binary run a node. Its value is the frame limit and the memory cap.
const walkedNodeVariable = "WALKED_NODE"

// usage is what a node's process has consumed.
type usage struct {
	Allocated, Logged int64
	CPU               time.Duration
}

type byteCounter struct{ atomic.Int64 }

func (c *byteCounter) Write(p []byte) (int, error) {
	c.Add(int64(len(p)))
	return len(p), nil
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serveWalkedNode runs in the child process. It prints the node's addresses, and then its usage for each byte of input.
func serveWalkedNode(t *testing.T, limits string) {
	var frame, memory uint64
	_, err := fmt.Sscan(limits, &frame, &memory)
	succeed(t, err)
	succeed(t, syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: memory, Max: memory}))
	debug.SetGCPercent(100)
	// Generated host names must not reach a name server.
	net.DefaultResolver.PreferGo = true
	net.DefaultResolver.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }
	const users = `.plain.sasl.jaas.config=PlainLoginModule required username="privileged" password="pw" user_privileged="pw" user_unprivileged="pw";`
	cfg := combined(t, "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
		"sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.mechanism.controller.protocol=PLAIN", "listener.name.plaintext"+users, "listener.name.controller"+users,
		"authorizer.class.name="+config.StandardAuthorizer, "super.users=User:privileged", "delegation.token.secret.key=secret",
		"connection.failed.authentication.delay.ms=0", "auto.create.topics.enable=false", "transaction.state.log.num.partitions=1",
		"share.coordinator.state.topic.num.partitions=1", "share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
		"kvorum.metrics.listener=127.0.0.1:0", fmt.Sprint("socket.request.max.bytes=", frame))
	var logged byteCounter
	out := json.NewEncoder(os.Stdout)
	report := func(at node.Serving) {
		_ = out.Encode([]string{at.Client.String(), at.Controller.String()})
		allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
		for {
			var used syscall.Rusage
			if _, err := os.Stdin.Read(make([]byte, 1)); err != nil || syscall.Getrusage(syscall.RUSAGE_SELF, &used) != nil {
				os.Exit(1) // The parent process has exited.
			}
			metrics.Read(allocated)
			_ = out.Encode(usage{Allocated: int64(allocated[0].Value.Uint64()), Logged: logged.Load(), CPU: time.Duration(used.Utime.Nano() + used.Stime.Nano())})
		}
	}
	t.Fatal(node.Run(t.Context(), cfg, node.Options{Logger: slog.New(slog.NewTextHandler(&logged, nil)), Ready: func(at node.Serving) { go report(at) }}))
}

// walkedNode is a combined node in its own process, so that its usage excludes the work of the test.
type walkedNode struct {
	t         *testing.T
	pid       int
	addresses map[protocol.ListenerSet]string
	peer      *net.TCPAddr // the only address that requests contain; it closes every connection
	in        io.Writer
	out       *json.Decoder
	bystander net.Conn
	sending   string // the current request, for the report of a crash
}

func startWalkedNode(t *testing.T, frame int, memory int64) *walkedNode {
	peer, err := net.Listen("tcp", "127.0.0.1:0")
	succeed(t, err)
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for c, err := peer.Accept(); err == nil; c, err = peer.Accept() {
			c.Close()
		}
	})
	t.Cleanup(func() { peer.Close(); accepting.Wait() })
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestLargestFields$")
	cmd.Env, cmd.Stderr = []string{fmt.Sprint(walkedNodeVariable, "=", frame, " ", memory), "TMPDIR=" + t.TempDir(), "GOMAXPROCS=2"}, &stderr
	in, err := cmd.StdinPipe()
	succeed(t, err)
	out, err := cmd.StdoutPipe()
	succeed(t, err)
	succeed(t, cmd.Start())
	n := &walkedNode{t: t, pid: cmd.Process.Pid, peer: peer.Addr().(*net.TCPAddr), in: in, out: json.NewDecoder(out)}
	t.Cleanup(func() {
		rest, _ := io.ReadAll(io.MultiReader(n.out.Buffered(), out))
		_ = cmd.Wait() // The end of the test kills the process.
		if t.Failed() {
			t.Logf("last request: %s %s%.3000s", n.sending, bytes.TrimSpace(rest), &stderr)
		}
	})
	var at [2]string
	succeed(t, n.out.Decode(&at))
	n.addresses = map[protocol.ListenerSet]string{protocol.Broker: at[0], protocol.Controller: at[1]}
	n.bystander = n.connect(protocol.Broker, privileged)
	return n
}

func (n *walkedNode) usage() (u usage) {
	if _, err := n.in.Write([]byte{0}); err != nil || n.out.Decode(&u) != nil {
		n.t.Fatal("the node has exited")
	}
	return u
}

func (n *walkedNode) peakRSS() (size int64) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.pid))
	succeed(n.t, err)
	_, status, _ = bytes.Cut(status, []byte("VmHWM:"))
	_, err = fmt.Sscan(string(status), &size)
	succeed(n.t, err)
	return size << 10
}

type walkUser string

const (
	anonymous    walkUser = "anonymous"    // has not authenticated
	unprivileged walkUser = "unprivileged" // has no ACLs
	privileged   walkUser = "privileged"   // is a super user
)

func (n *walkedNode) connect(kind protocol.ListenerSet, user walkUser) net.Conn {
	c, err := net.Dial("tcp", n.addresses[kind])
	succeed(n.t, err)
	n.t.Cleanup(func() { c.Close() })
	if user != anonymous {
		n.call(c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
		n.call(c, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00pw")})
	}
	return c
}

func (n *walkedNode) call(c net.Conn, req kmsg.Request) kmsg.Response {
	n.t.Helper()
	succeed(n.t, c.SetDeadline(time.Now().Add(testTimeout)))
	_, err := c.Write(protocol.AppendRequest(nil, 0, nil, req))
	succeed(n.t, err)
	resp := req.ResponseKind()
	_, err = protocol.ReadResponseFrame(c, protocol.DefaultMaxFrame, nil, 0, resp)
	succeed(n.t, err)
	return resp
}
