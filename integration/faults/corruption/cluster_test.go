//go:build processes

package corruption

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testparallel"
)

func TestMain(m *testing.M) {
	testparallel.Raise()
	m.Run()
}

// healTimeout limits each wait for a repair.
const healTimeout = 2 * time.Minute

// fixture is a cluster and the test that currently uses it.
type fixture struct {
	*cluster.Deployment
	t        *testing.T
	ctx      context.Context
	client   *kgo.Client
	versions history
}

// economical holds the configs that differ from the README. They shorten the waits for compaction and the restarts.
var economical = map[string]string{
	"log.cleaner.backoff.ms": "300", "offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
}

// start starts the reference cluster with additional properties.
func start(t *testing.T, properties map[string]string) *fixture {
	t.Helper()
	f := format(t, properties)
	f.Start(f.ctx)
	return f
}

func format(t *testing.T, properties map[string]string) *fixture {
	t.Helper()
	d := cluster.FormatReference(t.Context(), t, cluster.Binary(t), nil)
	for _, n := range d.Nodes {
		n.AddProperties(t, economical)
		n.AddProperties(t, properties)
	}
	return newFixture(t, d)
}

func newFixture(t *testing.T, d *cluster.Deployment) *fixture {
	d.Timeout, d.Options = healTimeout, []kgo.Opt{
		kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(50 * time.Millisecond), kgo.UnknownTopicRetries(-1), kgo.RequestRetries(1000),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
	}
	f := &fixture{Deployment: d, t: t, ctx: d.Context(t.Context()), client: d.NewClient(), versions: history{}}
	t.Cleanup(func() {
		for _, n := range d.Nodes {
			if trace := stackTrace.FindString(logOf(n)); trace != "" {
				t.Errorf("%s has panicked:\n%s", n, trace)
			}
		}
	})
	return f
}

var stackTrace = regexp.MustCompile(`(?s)(\npanic: |\nfatal error: |goroutine \d+ \[running).{0,1000}`)

// logOf returns the output of all processes of a node.
func logOf(n *cluster.Node) string {
	if n.Process() == nil {
		return ""
	}
	text, err := os.ReadFile(n.Process().Log())
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// linesAbout returns the last lines of a text that mention a partition.
func linesAbout(text string, p *partition) string {
	var lines []string
	name := regexp.MustCompile(`\b` + p.String() + `\b`)
	for line := range strings.Lines(text) {
		if strings.Contains(line, p.String()) && name.MatchString(line) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines[max(len(lines)-6, 0):], "")
}

// until polls a check until it succeeds, and returns its last error after healTimeout.
func (f *fixture) until(check func(context.Context) error) error {
	return cluster.Until(f.ctx, healTimeout, func(ctx context.Context) error {
		err := check(ctx)
		if err != nil {
			time.Sleep(200 * time.Millisecond) // The checks are expensive.
		}
		return err
	})
}

// succeeds repeats a command until it exits with status 0.
func (f *fixture) succeeds(line string) error {
	return f.until(func(ctx context.Context) error {
		_, err := f.Run(ctx, line)
		return err
	})
}

// elect makes one attempt to elect the preferred leaders, and fails unless they lead with a full ISR.
func (f *fixture) elect(ctx context.Context, topics ...*topic) (err error) {
	wanted := kadm.TopicsSet{}
	for _, p := range partitionsOf(topics...) {
		wanted.Add(p.topic.name, p.index)
	}
	if _, err := f.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, wanted); err != nil && !errors.Is(err, kerr.ElectionNotNeeded) {
		return err
	}
	for _, to := range topics {
		err = errors.Join(err, cluster.CheckPartitions(ctx, f.Admin(), to.name, func(p kadm.PartitionDetail) bool {
			return p.Leader == p.Replicas[0] && len(p.ISR) == len(p.Replicas)
		}))
	}
	return err
}

func (f *fixture) awaitLeaders(topics ...*topic) error {
	return f.until(func(ctx context.Context) error { return f.elect(ctx, topics...) })
}

// restart restarts a node, which flushes its files and starts new leader epochs, and records the versions of its files.
func (f *fixture) restart(n *cluster.Node, topics ...*topic) {
	f.t.Helper()
	n.Stop(f.t)
	f.recordFiles(n)
	cluster.StartReady(f.ctx, f.t, n)
	f.NoError(f.awaitLeaders(topics...))
}

const group = "readers"

// commit commits an offset of the README's topic for group.
func (f *fixture) commit(partition int32, offset int64) {
	f.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(cluster.Topic, partition, offset, -1)
	f.Eventually("an offset commit", func(ctx context.Context) error { return f.Admin().CommitAllOffsets(ctx, group, offsets) })
}

// checkCommitted compares the first offset that the coordinator returns.
func (f *fixture) checkCommitted(partition int32, want int64) error {
	var offsets kadm.OffsetResponses
	err := f.until(func(ctx context.Context) (err error) {
		offsets, err = f.Admin().FetchOffsets(ctx, group)
		return errors.Join(err, offsets.Error())
	})
	if got, _ := offsets.Lookup(cluster.Topic, partition); err == nil && got.At != want {
		return fmt.Errorf("%w: the committed offset of partition %d is %d, want %d", errWrong, partition, got.At, want)
	}
	return err
}
