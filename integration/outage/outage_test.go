package outage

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
	// tooLong is what no command may take: it is many times what each needs, and half of
	// the --timeout that they are given, so that one that waits for its timeout fails.
	tooLong   = time.Minute
	timeout   = "2m"
	unhealthy = 2
)

// operator runs commands against a cluster.
type operator struct {
	*testing.T
	binary, brokers, controllers string
}

func (o *operator) run(words ...string) (code int, said string) {
	o.Helper()
	switch words[0] {
	case "quorum":
		words = append(words, "--bootstrap-controller", o.controllers)
	case "compat":
		words = append(words, "--bootstrap-server", o.brokers)
	default:
		words = append(words, "--brokers", o.brokers, "--timeout", timeout)
	}
	ctx, cancel := context.WithTimeout(o.Context(), tooLong)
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

// says runs a command, whose exit code and words are known.
func (o *operator) says(code int, command string, words ...string) {
	o.Helper()
	got, said := o.run(strings.Fields(command)...)
	if got != code {
		o.Errorf("%s: exit code %d, want %d:\n%s", command, got, code, said)
	}
	for _, w := range words {
		if !strings.Contains(squeeze(said), w) {
			o.Errorf("%s does not say %q:\n%s", command, w, said)
		}
	}
}

// awaits runs a command until it says so.
func (o *operator) awaits(code int, command string, words ...string) {
	o.Helper()
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		got, said := o.run(strings.Fields(command)...)
		missing := got != code
		for _, w := range words {
			missing = missing || !strings.Contains(squeeze(said), w)
		}
		if !missing {
			return
		}
		if time.Now().After(deadline) {
			o.Fatalf("%s: exit code %d, want %d and %q:\n%s", command, got, code, words, said)
		}
	}
}

// squeeze takes the width of columns away.
func squeeze(text string) string {
	lines := strings.Split(text, "\n")
	for i, l := range lines {
		lines[i] = strings.Join(strings.Fields(l), " ")
	}
	return strings.Join(lines, "\n")
}

// TestCommandsDuringAnOutage lets a broker hang, kills all controllers and then a broker, and brings the
// controllers back, and reads at each step what the commands say.
func TestCommandsDuringAnOutage(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	// A broker that hangs is in its session for as long as the commands are asked about it.
	const long, short = "broker.session.timeout.ms=60000", "broker.session.timeout.ms=9000"
	key, value, _ := strings.Cut(long, "=")
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 3, Properties: map[string]string{key: value}})
	brokers := q.FormatKvorumBrokers(ctx, t, 4, nil)
	spare := brokers[3]
	brokers = brokers[:3]
	q.RunKvorumBrokers(ctx, t, brokers)
	var addresses []string
	for _, b := range brokers {
		addresses = append(addresses, b.Client)
	}
	o := &operator{T: t, binary: cluster.Binary(t), brokers: strings.Join(addresses, ","), controllers: strings.Join(q.Addresses, ",")}

	o.says(0, "topic create copied --partitions 3 --replicas 3")
	o.says(0, "topic create single --partitions 3 --replicas 1")
	o.says(0, "topic create later --dry-run", "later: would create")
	o.says(1, "topic create copied --dry-run", "it exists already")
	o.awaits(0, "cluster health", "healthy: 6 partitions, brokers 101,102,103")
	o.says(0, "compat kafka-get-offsets --topic single", "single:0:0\nsingle:1:0\nsingle:2:0\n")
	own := o.ledBy("101")

	brokers[0].Pause()
	o.says(unhealthy, "cluster health", "brokers 102,103", "broker 101 ")
	o.says(0, "topic list", "single 3 1")
	o.says(unhealthy, "cluster log-dirs", "\n101 - 0 0 B - - the broker does not answer\n102 "+brokers[1].DataDir(),
		"\n103 "+brokers[2].DataDir())
	o.says(unhealthy, "cluster maintenance status --broker 101", "\n101 false ")
	brokers[0].Resume()
	o.awaits(0, "cluster health", "healthy")

	spare.Start(t)
	o.awaits(0, "cluster health", "brokers 101,102,103,104")
	o.says(1, "cluster unregister --broker 104", "stop it first")
	spare.Kill()
	o.awaits(unhealthy, "cluster health", "broker 104 is down: it has no replicas")
	o.says(1, "cluster unregister --broker 103", "stop it first")
	o.says(0, "cluster unregister --broker 104")
	o.awaits(0, "cluster health", "brokers 101,102,103\n")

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
	o.says(unhealthy, "quorum status", "no controller answers at "+q.Addresses[0]+" (connection refused)", "brokers go on serving")
	for _, command := range []string{"topic create later", "topic delete single", "cluster maintenance start --broker 102"} {
		o.says(1, command, "no controller is active")
	}
	brokers[0].Kill()
	o.says(unhealthy, "cluster health", "brokers 102,103\n", "no controller is active", "broker 101 does not answer", own)
	o.says(0, "cluster brokers", "\n101 127.0.0.1 "+port(brokers[0].Client)+" - no answer ")

	q.Controllers[0].Start(t)
	o.awaits(unhealthy, "quorum status", "no controller is active", "A majority of the controllers must be running")
	o.says(unhealthy, "cluster health", "no controller is active")
	for _, c := range q.Controllers[1:] {
		c.Start(t)
	}
	o.awaits(unhealthy, "cluster health", "broker 101 is down", "1 partition is offline", own)
	o.awaits(0, "topic describe single", strings.Replace(own, "-", " ", 1)+" - 101 - 101 - -\n")
	o.says(0, "topic create later")

	// Its disk is lost, too: an empty directory takes the place, by docs/operate/repair.md.
	if err := os.RemoveAll(brokers[0].DataDir()); err != nil {
		t.Fatal(err)
	}
	brokers[0].Format(ctx, t, q.ClusterID)
	brokers[0].Start(t)
	o.awaits(0, "cluster brokers", "\n101 127.0.0.1 "+port(brokers[0].Client)+" - up ")
	// Its other partitions are copied again. Of the one that nobody else had it may be made
	// leader by itself, as the last one that led it.
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		code, said := o.run("cluster", "health")
		if code == 0 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("not healthy on a new disk:\n%s", said)
		}
		o.run("partitions", "elect", "--unclean", "--topics", "single")
	}
}

// ledBy is the partition of the topic single that a broker leads alone.
func (o *operator) ledBy(broker string) string {
	o.Helper()
	_, said := o.run("topic", "describe", "single")
	for line := range strings.Lines(said) {
		if words := strings.Fields(line); len(words) > 3 && words[3] == broker {
			return words[0] + "-" + words[1]
		}
	}
	o.Fatalf("broker %s leads no partition:\n%s", broker, said)
	return ""
}

func port(address string) string { return address[strings.LastIndex(address, ":")+1:] }
