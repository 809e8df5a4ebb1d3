//go:build processes

package commands

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
)

const (
	// maxDuration limits each command. It is many times what a command needs, and half of the --timeout that is passed, so a command that waits for its
	// timeout fails the test.
	maxDuration = time.Minute
	timeout     = "2m"
	unhealthy   = 2
)

// operator runs commands against a cluster.
type operator struct {
	*testing.T
	binary, brokers, controllers string
}

func (o *operator) run(words ...string) (code int, output string) {
	o.Helper()
	switch words[0] {
	case "quorum":
		words = append(words, "--bootstrap-controller", o.controllers)
	case "compat":
		words = append(words, "--bootstrap-server", o.brokers)
	default:
		words = append(words, "--brokers", o.brokers, "--timeout", timeout)
	}
	ctx, cancel := context.WithTimeout(o.Context(), maxDuration)
	defer cancel()
	cmd := exec.CommandContext(ctx, o.binary, words...)
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+o.TempDir(), "KVORUM_PROFILE=")
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil || err != nil && !errors.As(err, new(*exec.ExitError)) {
		o.Fatalf("kvorum %s: %v, %v: %s", strings.Join(words, " "), err, ctx.Err(), out)
	}
	o.Logf("%v: %d\n%s", words, cmd.ProcessState.ExitCode(), out)
	return cmd.ProcessState.ExitCode(), string(out)
}

// expect runs a command and checks its exit status and that its output contains each of the words.
func (o *operator) expect(code int, command string, words ...string) {
	o.Helper()
	got, output := o.run(strings.Fields(command)...)
	if got != code {
		o.Errorf("%s: exit status %d, want %d:\n%s", command, got, code, output)
	}
	for _, w := range words {
		if !strings.Contains(squeeze(output), w) {
			o.Errorf("the output of %s does not contain %q:\n%s", command, w, output)
		}
	}
}

// await repeats a command until it has the given exit status and its output contains each of the words.
func (o *operator) await(code int, command string, words ...string) {
	o.Helper()
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		got, output := o.run(strings.Fields(command)...)
		missing := got != code
		for _, w := range words {
			missing = missing || !strings.Contains(squeeze(output), w)
		}
		if !missing {
			return
		}
		if time.Now().After(deadline) {
			o.Fatalf("%s: exit status %d, want %d and %q:\n%s", command, got, code, words, output)
		}
	}
}

// squeeze collapses the padding between columns to a single space.
func squeeze(text string) string {
	lines := strings.Split(text, "\n")
	for i, l := range lines {
		lines[i] = strings.Join(strings.Fields(l), " ")
	}
	return strings.Join(lines, "\n")
}

// TestCommandsDuringAnOutage pauses a broker, kills all controllers and then a broker, and restarts the controllers. It checks the output of the
// commands at each step.
func TestCommandsDuringAnOutage(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	// The long session timeout keeps a hanging broker's session alive while the commands report on it.
	const long, short = "broker.session.timeout.ms=60000", "broker.session.timeout.ms=9000"
	key, value, _ := strings.Cut(long, "=")
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 3, Properties: map[string]string{key: value}})
	brokers := q.FormatKvorumBrokers(ctx, t, 4, nil)
	spare := brokers[3]
	brokers = brokers[:3]
	q.RunKvorumBrokers(ctx, t, brokers)
	addresses := cluster.Bootstrap(brokers)
	o := &operator{T: t, binary: cluster.Binary(t), brokers: strings.Join(addresses, ","), controllers: strings.Join(q.Addresses, ",")}

	o.expect(0, "topic create copied --partitions 3 --replicas 3")
	o.expect(0, "topic create single --partitions 3 --replicas 1")
	o.expect(0, "topic create later --dry-run", "later: would create")
	o.expect(1, "topic create copied --dry-run", "topic already exists")
	o.await(0, "cluster health", "healthy: 6 partitions, brokers 101,102,103")
	o.expect(0, "compat kafka-get-offsets --topic single", "single:0:0\nsingle:1:0\nsingle:2:0\n")
	own := o.ledBy("101")

	brokers[0].Pause()
	o.expect(unhealthy, "cluster health", "brokers 102,103", "broker 101 ")
	o.expect(0, "topic list", "single 3 1")
	o.expect(unhealthy, "cluster log-dirs", "\n101 - 0 0 B - - the broker is not responding\n102 "+brokers[1].DataDir(),
		"\n103 "+brokers[2].DataDir())
	o.expect(unhealthy, "cluster maintenance status --broker 101", "\n101 false ")
	brokers[0].Resume()
	o.await(0, "cluster health", "healthy")

	spare.Start(t)
	o.await(0, "cluster health", "brokers 101,102,103,104")
	o.expect(1, "cluster unregister --broker 104", "stop it first")
	spare.Kill()
	o.await(unhealthy, "cluster health", "broker 104 is down: the broker has no replicas")
	o.expect(1, "cluster unregister --broker 103", "stop it first")
	o.expect(0, "cluster unregister --broker 104")
	o.await(0, "cluster health", "brokers 101,102,103\n")

	for _, c := range q.Controllers {
		c.Kill()
		file := c.(*cluster.Node).PropertiesFile()
		text, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(file, []byte(strings.Replace(string(text), long, short, 1)), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	o.expect(unhealthy, "quorum status", "no controller is reachable at "+q.Addresses[0]+" (connection refused)", "brokers keep serving")
	for _, command := range []string{"topic create later", "topic delete single", "cluster maintenance start --broker 102"} {
		o.expect(1, command, "no controller is active")
	}
	brokers[0].Kill()
	o.expect(unhealthy, "cluster health", "brokers 102,103\n", "no controller is active", "broker 101 is not responding", own)
	o.expect(0, "cluster brokers", "\n101 127.0.0.1 "+port(brokers[0].Client)+" - no answer ")

	q.Controllers[0].Start(t)
	o.await(unhealthy, "quorum status", "no controller is active", "A majority of the controllers must be running")
	o.expect(unhealthy, "cluster health", "no controller is active")
	for _, c := range q.Controllers[1:] {
		c.Start(t)
	}
	o.await(unhealthy, "cluster health", "broker 101 is down", "1 partition is offline", own)
	o.await(0, "topic describe single", strings.Replace(own, "-", " ", 1)+" - 101 - 101 - -\n")
	o.expect(0, "topic create later")

	// The broker also loses its disk, which is replaced with an empty directory as in docs/operate/repair.md.
	if err := os.RemoveAll(brokers[0].DataDir()); err != nil {
		t.Fatal(err)
	}
	brokers[0].Format(ctx, t, q.ClusterID)
	brokers[0].Start(t)
	o.await(0, "cluster brokers", "\n101 127.0.0.1 "+port(brokers[0].Client)+" - up ")
	// The broker's replicated partitions are copied again. The partition with no other replica waits until the operator accepts its loss.
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		code, output := o.run("cluster", "health")
		if code == 0 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the cluster did not become healthy with the new disk:\n%s", output)
		}
		o.run("cluster", "losses", "accept", "single", "--yes")
		o.run("cluster", "losses", "clear", "single", "--yes")
	}
}

// ledBy returns the partition of the topic single whose only replica is on the given broker.
func (o *operator) ledBy(broker string) string {
	o.Helper()
	_, output := o.run("topic", "describe", "single")
	for line := range strings.Lines(output) {
		if words := strings.Fields(line); len(words) > 3 && words[3] == broker {
			return words[0] + "-" + words[1]
		}
	}
	o.Fatalf("broker %s leads no partition:\n%s", broker, output)
	return ""
}

func port(address string) string { return address[strings.LastIndex(address, ":")+1:] }
