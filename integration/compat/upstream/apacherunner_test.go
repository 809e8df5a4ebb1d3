//go:build processes

package upstream

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testrepo"
)

const (
	// methodTimeout limits all cases of one test method together. JUnit interrupts a single case after its own timeout, usually one minute, so this
	// limit applies only to a test that ignores the interrupt.
	methodTimeout = 6 * time.Minute
	// runnerPorts is the number of ports that each JVM cycles through. The largest cluster needs 28.
	runnerPorts = 96
)

// againstApache leaves Apache Kafka's own test kit in place, to show whether a failure is specific to kvorum.
var againstApache = os.Getenv("KVORUM_BROKER") == "apache"

// compileAdapter compiles the Java sources in adapter and returns the JVM options that all runners share.
func compileAdapter(t *testing.T) []string {
	t.Helper()
	jars, classes := filepath.Join(peer.ClusterTestJars(t, peer.V44), "*"), t.TempDir()
	if err := os.CopyFS(classes, os.DirFS("adapter")); err != nil {
		t.Fatal(err)
	}
	sources, err := filepath.Glob("adapter/*.java")
	if err != nil {
		t.Fatal(err)
	}
	if err := peer.Install("javac", append([]string{"-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", jars, "-d", classes}, sources...)...); err != nil {
		t.Fatal(err)
	}
	classpath := classes + ":" + jars
	if againstApache {
		classpath = jars + ":" + classes
	}
	return []string{
		"-Xmx1g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-ea", "-cp", classpath,
		"-Xlog:disable", "-Xlog:all=warning:stderr", // Standard output carries the responses.
		"-Dhttp.keepAlive=false", // The tests would report the keep-alive thread as a leak.
		"-Dlog4j2.configurationFile=" + filepath.Join(classes, "log4j2.properties"),
		"-Dkvorum.binary=" + cluster.Binary(t),
	}
}

// runner is a JVM that runs one test method at a time. See adapter/Runner.java. The JVM starts on first use, and again after stop.
type runner struct {
	args []string
	dir  string
	log  *os.File // output of the tests and the nodes during the latest command

	jvm       *exec.Cmd
	commands  io.Writer
	responses *json.Decoder
}

func newRunner(t *testing.T, options []string) *runner {
	t.Helper()
	dir := t.TempDir()
	log, err := os.OpenFile(filepath.Join(dir, "runner.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	ports := strings.ReplaceAll(strings.Join(loopback.Addresses(t, runnerPorts), ","), "127.0.0.1:", "")
	r := &runner{dir: dir, log: log, args: slices.Concat(options, []string{"-Djava.io.tmpdir=" + dir, "-Dkvorum.ports=" + ports, "kvorum.Runner"})}
	t.Cleanup(func() {
		r.stop()
		log.Close()
	})
	return r
}

func (r *runner) start() error {
	jvm := exec.Command("java", r.args...)
	jvm.Dir, jvm.Stderr, jvm.SysProcAttr = r.dir, r.log, &syscall.SysProcAttr{Setpgid: true}
	commands, err := jvm.StdinPipe()
	if err != nil {
		return err
	}
	responses, err := jvm.StdoutPipe()
	if err != nil {
		return err
	}
	if err := jvm.Start(); err != nil {
		return err
	}
	r.jvm, r.commands, r.responses = jvm, commands, json.NewDecoder(responses)
	return nil
}

// stop kills the JVM and the nodes that it started.
func (r *runner) stop() {
	if r.jvm != nil {
		killGroup(r.jvm)
		_ = r.jvm.Wait() // The error only reports the signal.
		r.jvm = nil
	}
}

func killGroup(leader *exec.Cmd) {
	_ = syscall.Kill(-leader.Process.Pid, syscall.SIGKILL) // The processes may have exited already.
}

// call sends a command and decodes the response.
func (r *runner) call(command string, response any) error {
	if err := r.log.Truncate(0); err != nil {
		return err
	}
	if r.jvm == nil {
		if err := r.start(); err != nil {
			return fmt.Errorf("start the JVM: %w", err)
		}
	}
	jvm := r.jvm
	defer time.AfterFunc(methodTimeout, func() { killGroup(jvm) }).Stop()
	if _, err := fmt.Fprintln(r.commands, command); err != nil {
		return fmt.Errorf("send a command to the JVM: %w", err)
	}
	if err := r.responses.Decode(response); err != nil {
		return fmt.Errorf("the JVM exited or did not respond within %v: %w", methodTimeout, err)
	}
	return nil
}

// saveLog copies the output of the latest command to a file that outlives the test, and returns the file's path.
func (r *runner) saveLog(t *testing.T) string {
	t.Helper()
	path := testrepo.Path(".cache", "suites", t.Name()+".log")
	text, err := os.ReadFile(r.log.Name())
	if err := errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, text, 0o644)); err != nil {
		t.Error(err)
	}
	return path
}
