//go:build processes

package tools

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/printed"
	"kvorum/internal/testkit/testtier"
)

// update makes the tests write the tool output for Apache Kafka to testdata.
var update = flag.Bool("update", false, "record the tool output for Apache Kafka in testdata")

const (
	golden = "testdata/apache-4.3.1.txt"
	// timeout limits each tool run and each wait for a change.
	timeout = 2 * time.Minute
)

// TestToolOutputMatchesApacheKafka runs the scenario against a kvorum node and compares the output with the recording. With -update or
// KVORUM_APACHE=all, it also runs the scenario against Apache Kafka.
func TestToolOutputMatchesApacheKafka(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	ctx := context.Background()
	driver := kit.StartDriver(t)
	properties := map[string]string{"num.partitions": "1", "offsets.topic.num.partitions": "3", "auto.create.topics.enable": "false",
		"transaction.state.log.num.partitions": "4"}
	t.Run("apache", func(t *testing.T) {
		if !*update {
			testtier.Manual(t, "KVORUM_APACHE=all") // Other runs rely on the recording.
		}
		server := peer.Require(t, peer.V44) // the tools are from 4.3.1, but the node is the release that kvorum implements
		transcript := runSteps(ctx, t, kit, driver, cluster.FormatSingleApache(ctx, t, server, server.StartDriver(t), properties))
		if !*update {
			compare(t, golden, transcript, nil)
		} else if err := os.WriteFile(golden, []byte(transcript), 0o644); err != nil {
			t.Fatal(err)
		}
	})
	t.Run("kvorum", func(t *testing.T) {
		compare(t, golden, runSteps(ctx, t, kit, driver, cluster.FormatSingleKvorum(ctx, t, properties)), differences)
	})
}

// runSteps starts a node, runs the steps in order, and returns the transcript. Each step depends on the earlier steps.
func runSteps(ctx context.Context, t *testing.T, kit *peer.Kit, driver *peer.Driver, node *cluster.Single) string {
	t.Helper()
	node.StartReady(ctx, t)
	s := &scenario{T: t, ctx: ctx, kit: kit, driver: driver, bootstrap: node.Bootstrap}
	s.runSteps([]step{
		{"topics", (*scenario).topics},
		{"clients", (*scenario).clients},
		{"offsets", (*scenario).offsets},
		{"groups", (*scenario).groups},
		{"reset", (*scenario).reset},
		{"configs", (*scenario).configs},
		{"node", (*scenario).node},
		{"reassign", (*scenario).reassign},
		{"transactions", (*scenario).transactions},
		{"end", (*scenario).end},
	})
	node.Stop(t)
	return s.transcript.String()
}

// step is a named part of a scenario.
type step struct {
	name string
	run  func(*scenario)
}

func (s *scenario) runSteps(steps []step) {
	for _, step := range steps {
		start := time.Now()
		s.part, s.count = step.name, 0
		step.run(s)
		s.Logf("%s: %v", step.name, time.Since(start).Round(time.Millisecond))
	}
}

// difference is a known difference: the lines from printed.Difference, and the reason.
type difference struct{ why, lines string }

// compare compares a transcript with the golden file, command by command. A command with a known difference must differ in exactly the listed lines.
func compare(t *testing.T, golden, transcript string, known map[string]difference) {
	t.Helper()
	text, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	want, got := commands(string(text)), commands(transcript)
	for name, recorded := range want {
		lines := ""
		if got[name] != recorded {
			lines = strings.TrimSpace(printed.Difference(recorded, got[name]))
			_, lines, _ = strings.Cut(lines, "\n") // the first line is the command
		}
		if allowed := strings.TrimSpace(known[name].lines); lines != allowed {
			t.Errorf("%s: %s\noutput differs from Apache Kafka's (- missing, + extra):\n%s\nknown difference:\n%s", name, firstLine(recorded), lines, allowed)
		}
		delete(got, name)
	}
	for name := range got {
		t.Errorf("%s is missing from the recording", name)
	}
	for name := range known {
		if want[name] == "" {
			t.Errorf("the known differences list %s, which is not a command in the scenario", name)
		}
	}
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// commands splits a transcript into the command line and output of each command, keyed by name.
func commands(text string) map[string]string {
	out := map[string]string{}
	for _, part := range strings.Split(text, "=== ")[1:] {
		name, rest, _ := strings.Cut(part, "\n")
		out[name] = rest
	}
	return out
}

// scenario is one run of the test: a node and the transcript of the tools' output.
type scenario struct {
	*testing.T
	ctx        context.Context
	kit        *peer.Kit
	driver     *peer.Driver
	bootstrap  string
	config     string // client properties file for authentication; empty if none is needed
	hmac       string // delegation token HMAC that replaces HMAC in arguments
	part       string // name of the current step
	count      int    // number of commands run in the current step
	transcript strings.Builder
}

func (s *scenario) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// command is one invocation of a tool.
type command struct {
	tool    peer.Tool
	args    string              // separated by spaces
	file    string              // content of the file that replaces FILE in args
	stdin   string              // the tool's standard input
	arrange func(string) string // normalizes the output, in addition to normalize
	sorted  bool                // whether the lines can be in any order
	brief   bool                // keep only the first line of stderr; the rest is usage text in varying order
	until   string              // retry until the output contains this text, because the node applies a change after the response
}

// run runs a command and adds its output to the transcript.
func (s *scenario) run(c command) {
	s.Helper()
	start := time.Now()
	out := s.attempt(c)
	for deadline := time.Now().Add(timeout); c.until != "" && !strings.Contains(out.Stdout, c.until) && time.Now().Before(deadline); {
		time.Sleep(20 * time.Millisecond) // poll interval
		out = s.attempt(c)
	}
	if c.until != "" && !strings.Contains(out.Stdout, c.until) {
		s.Errorf("%s %s did not print %q within %v:\n%v", c.tool, c.args, c.until, timeout, out)
	}
	if took := time.Since(start); took > 3*time.Second {
		s.Logf("%s %s took %v", c.tool, c.args, took.Round(time.Millisecond))
	}
	s.count++
	fmt.Fprintf(&s.transcript, "=== %s %d\n$ %s %s\n", s.part, s.count, c.tool, c.args)
	stdout := out.Stdout
	if c.arrange != nil {
		stdout = c.arrange(stdout)
	}
	stdout = strings.TrimSpace(s.normalize(stdout))
	if c.sorted {
		stdout = strings.TrimSpace(printed.Sorted(stdout))
	}
	fmt.Fprintln(&s.transcript, stdout)
	stderr := strings.TrimSpace(out.Stderr)
	if c.brief {
		stderr = firstLine(stderr)
	}
	if stderr != "" || out.Exit != 0 {
		fmt.Fprintf(&s.transcript, "exit %d, stderr: %s\n", out.Exit, s.normalize(stderr))
	}
}

// attempt runs a command once. It inserts --bootstrap-server where the tool expects it.
func (s *scenario) attempt(c command) peer.Output {
	s.Helper()
	args := strings.Fields(strings.ReplaceAll(c.args, "HMAC", s.hmac))
	for i, a := range args {
		if a == "FILE" {
			args[i] = s.TempDir() + "/file.json"
			s.must(os.WriteFile(args[i], []byte(c.file), 0o644))
		}
	}
	at := []string{"--bootstrap-server", s.bootstrap}
	if s.config != "" {
		at = append(at, "--command-config", s.config)
	}
	switch c.tool {
	case peer.Cluster: // after the subcommand
		args = append(args[:1:1], append(at, args[1:]...)...)
	default:
		args = append(at, args...)
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	var out peer.Output
	var err error
	if c.tool == peer.VerifiableProducer { // it prints its results only when its JVM exits
		out, err = s.kit.Run(ctx, c.tool, args...)
	} else {
		out, err = s.driver.ToolWithInput(ctx, c.stdin, c.tool, args...)
	}
	if err != nil {
		s.Fatalf("%s %s: %v", c.tool, c.args, err)
	}
	return out
}
