//go:build processes

package clients

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

// count is the number of records that each client produces with each codec.
const count = 100

// timeout limits one client's run, including its installation.
const timeout = 10 * time.Minute

// allCodecs lists Kafka's compression codecs by their compression.type names.
var allCodecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// result is a client's report: the values that it consumed in its group, and the sum of the group's committed offsets afterward.
type result struct {
	Values    []string `json:"values"`
	Committed int      `json:"committed"`
}

// job describes the work for one client.
type job struct {
	bootstrap, topic, group string
	codecs                  []string
}

// want returns the sorted values that the job produces.
func (j job) want() []string {
	var out []string
	for _, codec := range j.codecs {
		for i := range count {
			out = append(out, fmt.Sprintf("value-%s-%d", codec, i))
		}
	}
	slices.Sort(out)
	return out
}

// clients lists the clients under test, in the order in which they run.
var clients = []struct {
	name   string
	codecs []string
	run    func(context.Context, *testing.T, job) (result, error)
}{
	{"franz-go", allCodecs, franz},
	{"kafka-go", allCodecs, segment},
	{"sarama", allCodecs, shopify},
	{"librdkafka", allCodecs, librdkafka},
	{"kcat", allCodecs[:4], kcat}, // Debian's build has no zstd
	{"kafkajs", allCodecs[:2], kafkajs},
	{"java", allCodecs, java},
}

// TestClients has each client produce to and consume from its own topic. franz-go and the Java client also consume every topic.
//
//kvorum:gate
func TestClients(t *testing.T) {
	testtier.Peers(t)
	ctx := context.Background()
	node := single(ctx, t)
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			j := job{node.Bootstrap, c.name, "group-" + c.name, c.codecs}
			got, err := c.run(ctx, t, j)
			if err != nil {
				t.Fatal(err)
			}
			j.check(t, c.name, got.Values)
			if got.Committed != len(j.want()) {
				t.Errorf("%s committed %d of %d records", c.name, got.Committed, len(j.want()))
			}
			if os.Getenv("KVORUM_BROKER") != "apache" { // Apache Kafka's controllers do not record authors
				checkAuthor(ctx, t, node, c.name)
			}
			for reader, read := range map[string]func(context.Context, *testing.T, job) ([]string, error){"franz-go": franzRead, "java": javaRead} {
				j.group = "reader-" + reader + "-" + c.name
				values, err := read(ctx, t, j)
				if err != nil {
					t.Fatalf("%s: %v", reader, err)
				}
				j.check(t, reader, values)
			}
		})
	}
}

// check verifies that the consumer received each produced record exactly once.
func (j job) check(t *testing.T, reader string, values []string) {
	t.Helper()
	got := slices.Sorted(slices.Values(values))
	if want := j.want(); !slices.Equal(got, want) {
		t.Errorf("%s consumed %d records from %s, want %d; %d are distinct", reader, len(got), j.topic, len(want),
			len(slices.Compact(got)))
	}
}

// single starts a node of the implementation that KVORUM_BROKER selects: kvorum by default, or Apache Kafka.
func single(ctx context.Context, t *testing.T) *cluster.Single {
	t.Helper()
	s := formatted(ctx, t)
	s.StartReady(ctx, t)
	return s
}

// formatted is like single, but does not start the node.
func formatted(ctx context.Context, t *testing.T) *cluster.Single {
	t.Helper()
	if os.Getenv("KVORUM_BROKER") == "apache" {
		kit := peer.Require(t, peer.V43)
		return cluster.FormatSingleApache(ctx, t, kit, kit.StartDriver(t), nil)
	}
	return cluster.FormatSingleKvorum(ctx, t, nil)
}

// external runs a program that prints its result as one line of JSON.
func external(ctx context.Context, env []string, name string, args ...string) (got result, err error) {
	out, err := output(ctx, env, name, args...)
	if err != nil {
		return got, err
	}
	return got, json.Unmarshal(out, &got)
}

// output runs a program and returns its standard output. If the program fails, the error includes its standard error.
func output(ctx context.Context, env []string, name string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.Output()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		err = fmt.Errorf("%w: %s", err, exit.Stderr)
	}
	return out, err
}

// arguments returns the command line that all client programs accept.
func (j job) arguments(program string) []string {
	return append([]string{program, j.bootstrap, j.topic, j.group, fmt.Sprint(count)}, j.codecs...)
}

func librdkafka(ctx context.Context, t *testing.T, j job) (result, error) {
	return external(ctx, nil, peer.Python(t), j.arguments(program(t, "client.py"))...)
}

func kafkajs(ctx context.Context, t *testing.T, j job) (result, error) {
	return external(ctx, []string{"NODE_PATH=" + nodeModules(t)}, "node", j.arguments(program(t, "client.js"))...)
}

// kcat produces in kcat's producer mode and consumes in its consumer group mode.
func kcat(ctx context.Context, t *testing.T, j job) (got result, err error) {
	if _, err := exec.LookPath("kcat"); err != nil {
		testtier.Needs(t, "kcat", err)
	}
	if err := create(ctx, j); err != nil {
		return got, err
	}
	for _, codec := range j.codecs {
		cmd := exec.CommandContext(ctx, "kcat", "-P", "-b", j.bootstrap, "-t", j.topic, "-z", codec, "-K", ":", "-H", "codec="+codec, "-X",
			"enable.idempotence=true")
		var lines strings.Builder
		for i := range count {
			fmt.Fprintf(&lines, "%s-%d:value-%s-%d\n", codec, i, codec, i)
		}
		cmd.Stdin = strings.NewReader(lines.String())
		if out, err := cmd.CombinedOutput(); err != nil {
			return got, fmt.Errorf("produce with %s: %w: %s", codec, err, out)
		}
	}
	cmd := exec.CommandContext(ctx, "kcat", "-b", j.bootstrap, "-X", "auto.offset.reset=earliest", "-c", fmt.Sprint(count*len(j.codecs)),
		"-f", "%s\n", "-q", "-G", j.group, j.topic)
	out, err := cmd.Output()
	if err != nil {
		return got, fmt.Errorf("consume: %w", err)
	}
	got.Values = strings.Fields(string(out))
	got.Committed, err = committed(ctx, j)
	return got, err
}
