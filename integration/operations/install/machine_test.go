//go:build processes && linux

package install

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/process"
)

// timeout limits one command on a machine, and each wait.
const timeout = 2 * time.Minute

// isolated is the option of systemd-nspawn for a machine that has only a loopback interface.
const isolated = "--private-network"

// dockerOptions are the options of systemd-nspawn that a machine needs to run containers.
var dockerOptions = []string{isolated, "--system-call-filter=@keyring bpf", "--capability=CAP_BPF"}

// checkPrerequisites returns an error if this host cannot create and boot a Debian system.
func checkPrerequisites() error {
	if os.Geteuid() != 0 {
		return errors.New("booting a machine requires root")
	}
	for _, program := range []string{"mmdebstrap", "systemd-nspawn", "unshare", "nsenter", "setpriv", "pgrep", "ip", "make"} {
		if _, err := exec.LookPath(program); err != nil {
			return err
		}
	}
	return nil
}

// bootstrap installs a minimal Debian system in dir. Docker starts only when a command first uses its socket.
func bootstrap(ctx context.Context, dir string) error {
	_, err := output(exec.CommandContext(ctx, "mmdebstrap", "--quiet", "--variant=apt",
		"--include=adduser,sudo,systemd-sysv,dbus,openssl,docker.io,docker-cli,docker-compose",
		`--customize-hook=chroot "$1" systemctl disable docker.service containerd.service`,
		`--customize-hook=echo 127.0.0.1 localhost machine > "$1/etc/hosts"; echo machine > "$1/etc/hostname"; : > "$1/etc/resolv.conf"`,
		// Docker would otherwise fall back to public DNS servers.
		`--customize-hook=mkdir -p "$1/etc/docker"; echo '{"dns": ["127.0.0.1"]}' > "$1/etc/docker/daemon.json"`,
		"trixie", dir))
	return err
}

// machine is a running Debian system.
type machine struct {
	t       *testing.T
	initPID string // PID of the machine's systemd on the host
	dir     string // working directory of commands
}

// boot starts a machine, and powers it off when the test ends. The packages are in /root/dist. The options are passed to systemd-nspawn, and must
// include one for the network.
func (f *fixture) boot(t *testing.T, options ...string) *machine {
	t.Helper()
	dir := t.TempDir()
	args := []string{"--mount", "bash", "testdata/boot.sh", f.debian, dir}
	// Docker's storage driver does not work on the machine's overlay file system.
	args = append(args, "--bind-ro="+f.packages+":/root/dist", "--bind="+t.TempDir()+":/var/lib/docker")
	p := process.Start(t, process.Spec{Name: "machine", Path: "unshare", Args: append(args, options...), Log: filepath.Join(dir, "console.log")})
	m := &machine{t: t, dir: "/root"}
	t.Cleanup(func() {
		if t.Failed() && m.initPID != "" {
			t.Log(m.try("journalctl --no-pager --lines 40"))
		}
		if err := p.Stop(timeout); err != nil {
			t.Error(err)
		}
	})
	err := cluster.Until(t.Context(), timeout, func(context.Context) (err error) {
		if !p.Running() {
			t.Fatalf("the machine did not boot: %v", p.Err())
		}
		m.initPID, err = findInit(filepath.Join(dir, "pid"))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	m.await("systemctl is-active multi-user.target")
	return m
}

// findInit returns the PID of the systemd that systemd-nspawn has started. It rejects the children that set up the machine, because they still see the
// host's files.
func findInit(pidFile string) (string, error) {
	nspawn, err := os.ReadFile(pidFile)
	if err != nil {
		return "", err
	}
	return output(exec.Command("pgrep", "--parent", strings.TrimSpace(string(nspawn)), "--exact", "systemd"))
}

// try runs a command line as root and returns its standard output. Each prompt gets its default answer.
func (m *machine) try(line string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout) // The test's context is already canceled during cleanup.
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--all", "--target", m.initPID, "env", "--chdir", m.dir, "bash", "-e", "-o", "pipefail", "-c", line)
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root"}
	cmd.Stdin, cmd.WaitDelay = strings.NewReader(strings.Repeat("\n", 1<<16)), 10*time.Second
	return output(cmd)
}

// run runs command lines that must succeed, and returns the standard output of the last one.
func (m *machine) run(lines ...string) (out string) {
	m.t.Helper()
	for _, line := range lines {
		var err error
		if out, err = m.try(line); err != nil {
			m.t.Fatal(err)
		}
	}
	return out
}

// expect runs a command line that must print exactly want.
func (m *machine) expect(line, want string) {
	m.t.Helper()
	if got := m.run(line); got != want {
		m.t.Fatalf("%s printed %q, want %q", line, got, want)
	}
}

// await repeats a command line until it succeeds.
func (m *machine) await(line string) {
	m.t.Helper()
	err := cluster.Until(m.t.Context(), timeout, func(context.Context) error {
		_, err := m.try(line)
		return err
	})
	if err != nil {
		m.t.Fatal(err)
	}
}

// upload copies a file or directory of the host to a path that is relative to the working directory.
func (m *machine) upload(from, to string) {
	m.t.Helper()
	must(m.t, exec.Command("cp", "--recursive", from, filepath.Join("/proc", m.initPID, "root", m.dir, to)))
}

// produce appends a record to the topic orders, and checks that the topic then has exactly the earlier records and the new one.
func (m *machine) produce(value string, earlier ...string) {
	m.t.Helper()
	m.run(fmt.Sprintf("echo %s | kvorum topic produce orders", value))
	m.expect(consumeOrders, strings.Join(append(earlier, value), "\n"))
}

const consumeOrders = `kvorum topic consume orders -o :end -f '%v\n'`
