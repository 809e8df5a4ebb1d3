package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testrepo"
	"kvorum/internal/testkit/testtier"
)

// Timeout limits a command or a wait. It allows for a rolling restart on a busy machine.
const Timeout = 10 * time.Minute

// The common times for which a cluster's DNS caches a name. The other pods cannot reach a restarted pod until its old address has expired.
const (
	CoreDNSDefaultTTL = 5 * time.Second
	KubeadmTTL        = 30 * time.Second
)

// Cluster is a running Kubernetes cluster. It belongs to one test.
type Cluster struct {
	// Home is the working directory of command lines. It is deleted with the cluster.
	Home string

	t   testing.TB
	dir string
}

// Start starts a cluster whose nodes have the image of the kvorum binary under test. The test is in the peers tier. The cluster is removed when the test
// ends, or when the test process dies. After a failure, the test's log has the state of the cluster.
func Start(t testing.TB, dnsTTL time.Duration) *Cluster {
	t.Helper()
	c := start(t, dnsTTL)
	binary, err := filepath.Abs(cluster.Binary(t))
	c.must(err)
	c.LoadImage(binary)
	c.Must("mkdir bin && ln -s " + Quote(binary) + " bin/kvorum")
	return c
}

// start starts a cluster without a kvorum image.
func start(t testing.TB, dnsTTL time.Duration) *Cluster {
	t.Helper()
	requireMachine(t)
	dir, err := os.MkdirTemp("", "kubernetes-") // The script deletes it. A path from t.TempDir is too long for Unix sockets.
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	c := &Cluster{Home: filepath.Join(dir, "home"), t: t, dir: dir}
	c.must(err)

	// The script removes the cluster when its standard input ends, which also happens if this process is killed. It has its own session, so that it
	// survives a signal to this process's group.
	var output strings.Builder
	owner := exec.Command(scriptPath("cluster"), "run", dir)
	owner.Stderr, owner.SysProcAttr = &output, &syscall.SysProcAttr{Setsid: true}
	owner.Env = append(os.Environ(), fmt.Sprintf("DNS_TTL=%.0f", dnsTTL.Seconds()))
	lifeline, err := owner.StdinPipe()
	c.must(err)
	c.must(owner.Start())
	exited := make(chan struct{})
	var exit error
	go func() {
		exit = owner.Wait()
		close(exited)
	}()
	t.Cleanup(func() {
		_ = lifeline.Close() // Wait has closed the pipe if the script has exited.
		if <-exited; exit != nil || output.Len() > 0 {
			t.Errorf("the Kubernetes cluster failed (%v):\n%s", exit, output.String())
		}
	})
	for !c.ready() {
		select {
		case <-exited:
			t.Fatal("the Kubernetes cluster did not start")
		case <-time.After(100 * time.Millisecond): // The script limits each step of the start.
		}
	}
	t.Cleanup(c.diagnose)
	return c
}

func requireMachine(t testing.TB) {
	t.Helper()
	testtier.Peers(t)
	_, err := script(t.Context(), "check")
	testtier.Needs(t, "a machine that can run Kubernetes", err)
}

func (c *Cluster) ready() bool {
	_, err := os.Stat(filepath.Join(c.dir, "ready"))
	return err == nil
}

// LoadImage packages a kvorum binary with deploy/packaging, and loads the image on all nodes, which must be running. The image is kvorum:VERSION, which is the
// default of the chart from the same commit.
func (c *Cluster) LoadImage(binary string) {
	c.t.Helper()
	_, err := script(c.t.Context(), "image", c.dir, binary)
	c.must(err)
}

// LoadRelease loads the image of a released commit, and returns the directory of that commit's chart.
func (c *Cluster) LoadRelease(commit string) (chart string) {
	c.t.Helper()
	c.LoadImage(cluster.ReleaseBinary(c.t, commit))
	chart = filepath.Join(c.Home, "chart-"+commit)
	c.Must(fmt.Sprintf("mkdir %[1]s && git -C %[2]s archive %[3]s:deploy/helm/kvorum | tar -x -C %[1]s", Quote(chart), Quote(testrepo.Path()), commit))
	return chart
}

// PowerOff kills all processes of a node, without closing their connections. Kubernetes notices after about 50 seconds. Unlike in a real power loss, writes
// that were not fsynced survive.
func (c *Cluster) PowerOff(node string) {
	c.t.Helper()
	c.onNode("power-off", node)
}

// PowerOn boots a node with its old disk. It does not wait for the node to become ready.
func (c *Cluster) PowerOn(node string) {
	c.t.Helper()
	c.onNode("power-on", node)
}

// OnNode runs a command line on a node, and returns its output. The node's volumes are in /var/volumes.
func (c *Cluster) OnNode(node, line string) string {
	c.t.Helper()
	return c.onNode("on-node", node, "bash", "-c", line)
}

func (c *Cluster) onNode(action, node string, args ...string) string {
	c.t.Helper()
	out, err := script(c.t.Context(), append([]string{action, c.dir, strings.TrimPrefix(node, "node")}, args...)...)
	c.must(err)
	return out
}

// Try runs a command line in Home, and returns its standard output. helm and kubectl act as the cluster's administrator, and kvorum is the binary under test.
// The line runs outside Kubernetes, so it reaches node ports and load balancers, but no pods or cluster IPs. An error includes the line and all its output.
func (c *Cluster) Try(ctx context.Context, line string) (string, error) {
	out, err := script(ctx, "shell", c.dir, "env", "-C", c.Home, "bash", "-o", "pipefail", "-c", line)
	if err != nil {
		err = fmt.Errorf("%s: %w", line, err)
	}
	return out, err
}

// Must is like Try for a command line that must succeed.
func (c *Cluster) Must(line string) string {
	c.t.Helper()
	out, err := c.Try(c.t.Context(), line)
	c.must(err)
	return out
}

// Quote returns text as one word of a command line.
func Quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// diagnose logs the state of the cluster if the test has failed.
func (c *Cluster) diagnose() {
	if !c.t.Failed() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	out, err := c.Try(ctx, Quote(scriptPath("diagnose.sh"))+" 2>&1")
	if err != nil {
		out = err.Error()
	}
	c.t.Logf("the state of the Kubernetes cluster:\n%s", out)
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func scriptPath(name string) string { return testrepo.Path("integration/kit/kubernetes/scripts", name) }

// script runs scripts/cluster, and returns its standard output.
func script(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, scriptPath("cluster"), args...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay, cmd.SysProcAttr = &stdout, &stderr, 10*time.Second, &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%w\n%s%s", errors.Join(err, ctx.Err()), stdout.String(), stderr.String())
	}
	return stdout.String(), nil
}
