//go:build processes

package containers

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/network"
	"kvorum/integration/kit/process"
	"kvorum/internal/testkit/testrepo"
)

// container is the specification of a container.
type container struct {
	name        string   // host name
	args        []string // arguments of kvorum
	environment map[string]string
	claims      map[string]string // names of persistent volumes, which containers can share, by mount path
	tmp         string            // if set, the directory that replaces /tmp
}

// machine runs containers, each in a network namespace with its own address.
type machine struct {
	*testing.T
	network *network.Network
	root    string
	used    int            // number of addresses assigned
	at      map[string]int // index of each container's current address
	running map[string]*process.Process
}

// newMachine returns a machine with enough addresses for the given number of container starts. Each start uses a new address.
func newMachine(t *testing.T, starts int) *machine {
	t.Helper()
	return &machine{T: t, network: network.New(t, starts), root: t.TempDir(), at: map[string]int{}, running: map[string]*process.Process{}}
}

// path returns the local path for a path inside a container or one of its volumes.
func (m *machine) path(c container, path string) string {
	for at, volume := range c.claims {
		if inside, ok := strings.CutPrefix(path, at); ok {
			return filepath.Join(m.root, "volumes", volume, inside)
		}
	}
	return filepath.Join(m.root, c.name, path)
}

// assignAddresses gives the containers new addresses and updates the shared hosts file.
func (m *machine) assignAddresses(containers ...container) {
	m.Helper()
	for _, c := range containers {
		m.at[c.name] = m.used
		m.used++
	}
	hosts := "127.0.0.1 localhost\n"
	for name, at := range m.at {
		hosts += fmt.Sprintf("%s %s %[2]s.%s.svc\n", m.network.Address(at), name, namespace) // The second name is the Kubernetes form.
	}
	// Write the file in place, because running containers have it bind-mounted.
	if err := os.WriteFile(filepath.Join(m.root, "hosts"), []byte(hosts), 0o644); err != nil {
		m.Fatal(err)
	}
}

// command returns the command line that runs kvorum in a container, with only the container's environment.
func (m *machine) command(c container, args []string) []string {
	mounted := []string{"sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, filepath.Join(m.root, "hosts"), "env", "-i", "HOME=" + m.path(c, "/home")}
	for name, value := range c.environment {
		if strings.HasPrefix(value, "/") {
			value = m.path(c, value)
		}
		mounted = append(mounted, name+"="+value)
	}
	binary := []string{cluster.Binary(m.T)}
	if c.tmp != "" { // The binary is opened first, because the mount can hide it.
		binary = []string{"/bin/sh", "-c", `exec 3<"$0" && mount --bind "$1" /tmp && shift && exec /proc/self/fd/3 "$@"`, binary[0], c.tmp}
	}
	return slices.Concat(m.network.Wrap(m.at[c.name]), mounted, binary, args)
}

// start starts a container at its current address.
func (m *machine) start(c container) {
	m.Helper()
	if err := os.MkdirAll(m.path(c, "/"), 0o755); err != nil {
		m.Fatal(err)
	}
	command := m.command(c, c.args)
	m.running[c.name] = process.Start(m.T, process.Spec{Name: c.name, Path: "/usr/bin/env", Args: command, Log: m.path(c, "log")})
}

// stop stops a container gracefully, as a container engine does.
func (m *machine) stop(c container) {
	m.Helper()
	if err := m.running[c.name].Stop(time.Minute); err != nil {
		m.Errorf("%s exited with %v", c.name, err)
	}
}

// run runs a kvorum command in a container.
func (m *machine) run(c container, input string, args ...string) (string, error) {
	command := m.command(c, args)
	cmd := exec.CommandContext(m.Context(), command[0], command[1:]...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: kvorum %s: %w: %s", c.name, strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// waitTimeout is generous because the test machine may be busy.
const waitTimeout = 2 * time.Minute

// until retries a command until it succeeds, like a probe, and returns its output.
func (m *machine) until(c container, args ...string) string {
	m.Helper()
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(200 * time.Millisecond) {
		out, err := m.run(c, "", args...)
		if err == nil {
			return out
		}
		if !m.running[c.name].Running() || time.Now().After(deadline) {
			m.Fatal(err)
		}
	}
}

// expectOutput runs a command that must succeed and print want.
func (m *machine) expectOutput(c container, want, input string, args ...string) {
	m.Helper()
	if out, err := m.run(c, input, args...); err != nil || !strings.Contains(out, want) {
		m.Fatalf("%s: kvorum %s printed %q, want %q: %v", c.name, strings.Join(args, " "), out, want, err)
	}
}

// produceOrder creates a topic and produces the record that checkOrder expects.
func (m *machine) produceOrder(c container) {
	m.Helper()
	m.expectOutput(c, "", "", "topic", "create", "orders", "--partitions", "6", "--replicas", "3")
	m.expectOutput(c, "", "an order\n", "topic", "produce", "orders")
}

// checkOrder consumes the record that produceOrder wrote. It retries, because a newly elected leader may not be ready.
func (m *machine) checkOrder(c container) {
	m.Helper()
	if out := m.until(c, "topic", "consume", "orders", "-n", "1"); !strings.Contains(out, "an order") {
		m.Errorf("%s consumed %q, want the order", c.name, out)
	}
}

// issueCertificate creates the controllers' Raft certificate and installs it in each controller.
func (m *machine) issueCertificate(controllers ...container) {
	m.Helper()
	script := testrepo.Path("deploy/raft-certificate")
	cmd := exec.Command(script)
	cmd.Dir = filepath.Join(m.root, "certificates")
	if err := os.MkdirAll(cmd.Dir, 0o755); err != nil {
		m.Fatal(err)
	}
	for _, c := range controllers {
		cmd.Args = append(cmd.Args, c.name)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		m.Fatalf("%s: %v: %s", script, err, out)
	}
	for _, c := range controllers {
		m.installCertificate(c)
	}
}

// installCertificate copies the certificate that issueCertificate created into a container.
func (m *machine) installCertificate(c container) {
	m.Helper()
	if err := os.CopyFS(m.path(c, "/certificates"), os.DirFS(filepath.Join(m.root, "certificates"))); err != nil {
		m.Fatal(err)
	}
}
