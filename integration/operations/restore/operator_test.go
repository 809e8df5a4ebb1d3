//go:build processes

package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/remote/restore/plan"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/manual"
	"kvorum/internal/testkit/testtier"
)

const (
	page = "docs/operate/cluster-restore.md"
	// manualBucket is the bucket in the manual's commands.
	manualBucket = "s3://kafka-bucket/"
	timeout      = 2 * time.Minute
)

// operator has what survives the loss of a cluster: the bucket and the key pair.
type operator struct {
	*cluster.Shell
	t      *testing.T
	page   manual.Page
	bucket string
}

func newOperator(t *testing.T) *operator {
	t.Helper()
	_, err := exec.LookPath("openssl")
	testtier.Needs(t, "openssl", err)
	o := &operator{Shell: cluster.NewShell(t, cluster.Binary(t), nil, 0), t: t, page: manual.Read(t, page), bucket: t.TempDir()}
	for _, line := range o.commands("Encryption key", 0) {
		o.Must(t.Context(), line)
	}
	return o
}

// commands returns the commands of one block of the manual, for the test's bucket.
func (o *operator) commands(heading string, block int) (lines []string) {
	o.t.Helper()
	for _, c := range o.page.Section(o.t, heading)[block].Commands {
		lines = append(lines, strings.ReplaceAll(c.Line, manualBucket, o.url("")))
	}
	return lines
}

func (o *operator) url(prefix string) string { return "file://" + o.bucket + "?prefix=" + prefix }

func (o *operator) properties(prefix string) map[string]string {
	return map[string]string{
		"kvorum.remote.storage.url":            o.url(prefix),
		"kvorum.remote.backup.public.key.file": filepath.Join(o.Dir, "backup-public.pem"),
		"kvorum.remote.backup.interval.ms":     "1000",
		"remote.log.manager.task.interval.ms":  "1000",
	}
}

// logDirs are the log directories of each node of the README's cluster, relative to the node's directory. The README formats the first.
var logDirs = []string{"data", "data-2", "data-3"}

// format formats the README's cluster with tiered storage and several log directories per node.
func (o *operator) format(prefix string) *cluster.Deployment {
	o.t.Helper()
	d := cluster.FormatReference(o.t.Context(), o.t, cluster.Binary(o.t), nil)
	id := d.Properties("node-1/data/meta.properties")["cluster.id"]
	for _, n := range d.Nodes {
		n.AddProperties(o.t, o.properties(prefix))
		n.AddProperties(o.t, map[string]string{"log.dirs": strings.Join(logDirs, ",")})
		d.On(n).Must(o.t.Context(), "kvorum storage format -c server.properties --ignore-formatted --no-initial-controllers -t "+id)
		o.Must(o.t.Context(), "cp backup-private.pem "+n.Dir)
	}
	return d
}

// summary runs a restore command and returns the plan that it prints.
func summary(ctx context.Context, sh *cluster.Shell, line string) (s plan.Summary, err error) {
	out, err := sh.Run(ctx, line+" -o json")
	if err == nil {
		err = json.Unmarshal([]byte(out[max(0, strings.Index(out, "{")):]), &s) // Progress lines can precede the plan.
	}
	return s, err
}

// awaitPlan waits until the plan of a restore command meets a condition.
func (o *operator) awaitPlan(line string, met func(plan.Summary) bool) {
	o.t.Helper()
	await(o.t, func(ctx context.Context) error {
		s, err := summary(ctx, o.Shell, line)
		if err == nil && !met(s) {
			err = fmt.Errorf("the plan is still %+v", s)
		}
		return err
	})
}

// topic returns a topic of a plan. It has one empty partition if the plan lacks the topic.
func topic(s plan.Summary, name string) plan.TopicSummary {
	if i := slices.IndexFunc(s.Topics, func(t plan.TopicSummary) bool { return t.Name == name }); i >= 0 {
		return s.Topics[i]
	}
	return plan.TopicSummary{Partitions: make([]plan.RecoveryPoint, 1)}
}

// destroy kills the nodes and deletes their disks.
func destroy(t *testing.T, nodes ...*cluster.Node) {
	t.Helper()
	cluster.Kill(nodes...)
	for _, n := range nodes {
		for _, dir := range logDirs {
			check(t, os.RemoveAll(filepath.Join(n.Dir, dir)))
		}
	}
}

// placement returns the log directory of each replica of a node. It verifies that every directory has a replica, and that no replica has two directories.
func placement(t *testing.T, n *cluster.Node) map[string]string {
	t.Helper()
	dirs := map[string]string{}
	for _, dir := range logDirs {
		files, err := filepath.Glob(filepath.Join(n.Dir, dir, "*", "partition.metadata"))
		if check(t, err); len(files) == 0 {
			t.Errorf("%s has no replica in %s", n, dir)
		}
		for _, file := range files {
			replica := filepath.Base(filepath.Dir(file))
			if other, ok := dirs[replica]; ok {
				t.Errorf("%s has %s in both %s and %s", n, replica, other, dir)
			}
			dirs[replica] = dir
		}
	}
	return dirs
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t *testing.T, f func(context.Context) error) {
	t.Helper()
	check(t, cluster.Until(t.Context(), timeout, f))
}

// rejects runs a command that must fail with a message.
func rejects(t *testing.T, sh *cluster.Shell, line, message string) {
	t.Helper()
	if out, err := sh.Run(t.Context(), line); err == nil || !strings.Contains(out, message) {
		t.Errorf("%s: got %v and the output below, want a failure with %q\n%s", line, err, message, out)
	}
}

// plaintext returns a function that opens clients of an unsecured cluster.
func plaintext(t *testing.T, address string) func(...kgo.Opt) *kgo.Client {
	return cluster.Connect(t, []string{address}).NewClient
}

// entry is the part of a record that a restore must preserve.
type entry struct {
	offset     int64
	key, value string
}

// produce writes n records to partition 0. Their values are large enough for a few of them to fill a segment.
func produce(t *testing.T, client *kgo.Client, topic, label string, n int) (written []entry) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	for i := range n {
		r := &kgo.Record{Topic: topic, Key: fmt.Appendf(nil, "%s-%d", label, i), Value: fmt.Appendf(nil, "%01000d", i)}
		check(t, client.ProduceSync(ctx, r).FirstErr())
		written = append(written, entry{r.Offset, string(r.Key), string(r.Value)})
	}
	return written
}

// uncompressed makes the size of a record predictable.
var uncompressed = kgo.ProducerBatchCompression(kgo.NoCompression())

// expect verifies that a consumer receives exactly the given records first.
func expect(t *testing.T, consumer *kgo.Client, want []entry) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	for i := 0; i < len(want); {
		fetches := consumer.PollRecords(ctx, len(want)-i)
		if err := fetches.Err(); err != nil {
			t.Fatalf("waiting for offset %d: %v", want[i].offset, err)
		}
		for r := range fetches.RecordsAll() {
			if got := (entry{r.Offset, string(r.Key), string(r.Value)}); got != want[i] {
				t.Fatalf("%s: got key %s at offset %d, want key %s at offset %d", r.Topic, got.key, got.offset, want[i].key, want[i].offset)
			}
			i++
		}
	}
	consumer.Close()
}

// between returns the records from start up to end.
func between(all []entry, start, end int64) []entry {
	return slices.DeleteFunc(slices.Clone(all), func(e entry) bool { return e.offset < start || e.offset >= end })
}

func commit(t *testing.T, client *kgo.Client, group, topic string, offset int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	await(t, func(ctx context.Context) error { return kadm.NewClient(client).CommitAllOffsets(ctx, group, offsets) })
}

// segments counts the remote segments under a prefix.
func (o *operator) segments(prefix string) int {
	o.t.Helper()
	manifests, err := filepath.Glob(filepath.Join(o.bucket, prefix, "*", "*", "*.rsm-manifest"))
	check(o.t, err)
	return len(manifests)
}
