//go:build processes

package kubernetes

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// victimVariable makes TestClusterIsRemovedWhenItsTestIsKilled act as the test that is killed.
const victimVariable = "KVORUM_KUBERNETES_VICTIM"

func TestClusterIsRemovedWhenItsTestIsKilled(t *testing.T) {
	testtier.Soak(t)
	requireMachine(t)
	if os.Getenv(victimVariable) != "" {
		c := start(t, CoreDNSDefaultTTL)
		c.Must("sleep infinity &> /dev/null &")
		fmt.Println(c.dir)
		_, _ = io.Copy(io.Discard, os.Stdin) // This process waits to be killed, but does not outlive its parent.
		return
	}
	victim := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	victim.Env, victim.SysProcAttr = append(os.Environ(), victimVariable+"=1"), &syscall.SysProcAttr{Setpgid: true}
	_, errIn := victim.StdinPipe()
	out, errOut := victim.StdoutPipe()
	if err := errors.Join(errIn, errOut, victim.Start()); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(out)
	dir, _ := lines.ReadString('\n') // Any other output fails below.
	dir = strings.TrimSpace(dir)
	pid, err := os.ReadFile(filepath.Join(dir, "unshare.pid"))
	if err != nil {
		rest, _ := io.ReadAll(lines)
		t.Fatalf("the cluster did not start: %s\n%s", dir, rest)
	}
	process := "/proc/" + strings.TrimSpace(string(pid))
	remains := append(cgroupsOf(t, process), process, dir)

	if err := syscall.Kill(-victim.Process.Pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	_ = victim.Wait() // The process was killed.
	// The kernel removes only empty cgroups, so their removal also proves that the nodes' processes have exited.
	for _, path := range remains {
		cluster.WaitUntil(t, path+" is removed", func() bool {
			_, err := os.Stat(path)
			return errors.Is(err, fs.ErrNotExist)
		})
	}
}

// cgroupsOf returns the directories of the cgroups that the script created for a process.
func cgroupsOf(t *testing.T, process string) (dirs []string) {
	t.Helper()
	text, err := os.ReadFile(process + "/cgroup")
	for line := range strings.FieldsSeq(string(text)) {
		if fields := strings.SplitN(line, ":", 3); strings.HasPrefix(filepath.Base(fields[2]), "kubernetes-") {
			dir := filepath.Join("/sys/fs/cgroup", fields[1], fields[2])
			if _, err := os.Stat(dir); err != nil {
				t.Fatal(err)
			}
			dirs = append(dirs, dir)
		}
	}
	if len(dirs) == 0 {
		t.Fatalf("the cluster has no cgroups of its own (%v):\n%s", err, text)
	}
	return dirs
}

func TestIsolationAndFaults(t *testing.T) {
	testtier.Soak(t)
	c := start(t, CoreDNSDefaultTTL)
	const isolated = `test -z "$(ip route show table all | grep -E '^default')" && test ! -w /proc/sys/vm/swappiness`
	c.Must(isolated)
	c.OnNode("node1", isolated)

	c.Must(`kubectl wait --for create serviceaccount/default &&
		kubectl run web --image localhost/busybox:1 --overrides '{"spec": {"nodeName": "node1"}}' -- httpd -f -p 8080 &&
		kubectl run client --image localhost/busybox:1 --overrides '{"spec": {"nodeName": "node2"}}' &&
		kubectl expose pod web --port 8080 && kubectl wait --for condition=ready --timeout 5m pod --all`)
	fromHub := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		conn, err := c.Dial(ctx, "tcp", "web.default.svc:8080")
		if err != nil {
			return err
		}
		return conn.Close()
	}
	fromPod := func(ctx context.Context) error {
		_, err := c.Try(ctx, "kubectl exec client -- nc -w 2 web 8080 -e true")
		return err
	}
	for _, tt := range []struct {
		fault   string
		connect func(context.Context) error
		inject  func() (restore func())
	}{
		{"DropIncoming", fromHub, func() func() { return c.DropIncoming("web", 8080) }},
		{"DropOutgoing", fromPod, func() func() { return c.DropOutgoing("client", 8080) }},
		{"PowerOff", fromHub, func() func() {
			c.PowerOff("node1")
			return func() { c.PowerOn("node1") }
		}},
	} {
		cluster.Eventually(t.Context(), t, "a connection before "+tt.fault, tt.connect)
		restore := tt.inject()
		if tt.connect(t.Context()) == nil {
			t.Errorf("a connection succeeded despite %s", tt.fault)
		}
		restore()
		cluster.Eventually(t.Context(), t, "a connection after "+tt.fault, tt.connect)
	}
}
