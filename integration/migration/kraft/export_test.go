//go:build processes

package kraft

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
)

// timeout limits the wait for a broker to reconnect to the new controllers.
const timeout = 3 * time.Minute

// snapshots makes both kvorum's and Apache Kafka's controllers take snapshots often.
var snapshots = map[string]string{"metadata.log.max.record.bytes.between.snapshots": "4000"}

// TestExport checks that Apache Kafka's tools can read metadata exported from kvorum's controllers. It also checks that an Apache Kafka controller
// starts from the export and leads the cluster while the broker keeps running.
func TestExport(t *testing.T) {
	for _, run := range []struct {
		release string
		readers []peer.Version
	}{
		{"3.9-IV0", peer.Versions},
		{"4.3-IV0", []peer.Version{peer.V43}}, // the 3.9 tools cannot decode 4.3 records
	} {
		t.Run(run.release, func(t *testing.T) {
			ctx := t.Context()
			kit := peer.Require(t, peer.V43)
			d := kit.StartDriver(t)
			q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, ReleaseVersion: run.release, Properties: snapshots})
			broker := q.Brokers(ctx, t, d, nil, kit)[0]
			createTopics(ctx, t, broker.Listener, "before", 20)
			old := q.Controllers[0].(*cluster.Node)
			awaitCheckpoint(t, old)
			old.Stop(t)

			apache := &peer.Node{Kit: kit, ID: 1, ClusterID: q.ClusterID, Dir: filepath.Join(t.TempDir(), "apache-1"), Controller: q.Addresses[0],
				Bootstrap: q.Addresses}
			apache.Format(ctx, t, d) // writes the properties file; the formatted directory is replaced below
			if err := os.RemoveAll(apache.DataDir()); err != nil {
				t.Fatal(err)
			}
			kvorum(t, old.Binary, "metadata", "export", old.DataDir(), "--to", apache.DataDir(), "--node-id", "1")
			for _, v := range run.readers {
				readByTools(ctx, t, peer.Require(t, v), filepath.Join(apache.DataDir(), "__cluster_metadata-0"))
			}
			cluster.StartReady(ctx, t, apache)
			awaitServing(ctx, t, broker, apache.Controller)
		})
	}
}

// awaitCheckpoint waits for a snapshot other than the bootstrap snapshot. A controller writes snapshots in the background.
func awaitCheckpoint(t *testing.T, n *cluster.Node) {
	t.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(50 * time.Millisecond) {
		found, _ := filepath.Glob(filepath.Join(n.DataDir(), "__cluster_metadata-0", "0*.checkpoint"))
		if slices.ContainsFunc(found, func(path string) bool { return !strings.HasPrefix(filepath.Base(path), "00000000000000000000-") }) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%v has no snapshot past offset 0, only %q", n, found)
		}
	}
}

// readByTools reads every file of an exported log with the tools of one Apache Kafka release.
func readByTools(ctx context.Context, t *testing.T, kit *peer.Kit, dir string) {
	t.Helper()
	errorPattern := regexp.MustCompile(`(?i)exception|error|isvalid: false|corrupt|mismatch|non-consecutive|could not`)
	logs, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	checkpoints, _ := filepath.Glob(filepath.Join(dir, "*.checkpoint"))
	if len(logs) == 0 || len(checkpoints) == 0 {
		t.Fatalf("%s has %d logs and %d checkpoints", dir, len(logs), len(checkpoints))
	}
	files := append(logs, checkpoints[len(checkpoints)-1])
	out, err := kit.Run(ctx, peer.DumpLog, "--cluster-metadata-decoder", "--files", strings.Join(files, ","))
	if err != nil || out.Exit != 0 || errorPattern.MatchString(out.Stdout+out.Stderr) || !strings.Contains(out.Stdout, `"name":"before-19"`) {
		t.Errorf("dump-log of %s: %v\n%v", kit.Version, err, out)
	}
	index, _ := filepath.Glob(filepath.Join(dir, "*.*index"))
	out, err = kit.Run(ctx, peer.DumpLog, "--index-sanity-check", "--files", strings.Join(index, ","))
	if err != nil || out.Exit != 0 || errorPattern.MatchString(out.Stdout+out.Stderr) {
		t.Errorf("dump-log of %s on the indexes: %v\n%v", kit.Version, err, out)
	}
	for _, file := range files {
		out, err := shell(ctx, kit, file)
		if err != nil || out.Exit != 0 || errorPattern.MatchString(benignErrors.ReplaceAllString(out.Stderr, "")) ||
			!strings.Contains(out.Stdout, "before-0") {
			t.Errorf("metadata-shell of %s on %s: %v\n%v", kit.Version, filepath.Base(file), err, out)
		}
	}
}

// shell lists the topics in a file with metadata-shell. On a busy machine, metadata-shell may run the command before it has loaded the file, and then
// prints nothing or hangs. This also happens with files from Apache Kafka's controllers, so shell retries such a run.
func shell(ctx context.Context, kit *peer.Kit, file string) (out peer.Output, err error) {
	for range 8 {
		limited, cancel := context.WithTimeout(ctx, 30*time.Second)
		out, err = kit.Run(limited, peer.MetadataShell, "--snapshot", file, "ls", "/image/topics/byName")
		waited := limited.Err() != nil
		cancel()
		if !waited && (err != nil || out.Exit != 0 || out.Stdout != "") {
			break
		}
	}
	return out, err
}

// benignErrors matches the errors that metadata-shell also logs for every file written by Apache Kafka's controllers.
var benignErrors = regexp.MustCompile(`(?m)^.*ERROR Ignoring control record with type (KRAFT_VERSION|KRAFT_VOTERS|SNAPSHOT_HEADER|SNAPSHOT_FOOTER)` +
	` at offset \d+ \(org.apache.kafka.metadata.util.SnapshotFileReader\)$`)

// TestImport stops an Apache Kafka controller and starts a kvorum controller with the imported metadata at the same endpoint. The 3.9 broker must
// follow the new controller without a restart. TestFromApacheKRaft in integration/migration/zookeeper does the same with three 4.3 controllers.
func TestImport(t *testing.T) {
	ctx := t.Context()
	kit := peer.Require(t, peer.V43)
	d := kit.StartDriver(t)
	q := cluster.StartApache(ctx, t, kit, d, cluster.Options{Size: 1, ReleaseVersion: "3.9-IV0", Properties: snapshots})
	broker := q.Brokers(ctx, t, d, nil, peer.Require(t, peer.V39))[0]
	createTopics(ctx, t, broker.Listener, "before", 20)
	before := topicIDs(ctx, t, broker.Listener)
	old, n := q.Controllers[0].(*peer.Node), plan(t, q)[0]
	format := []string{"storage", "format", "-t", q.ClusterID, "-c", n.PropertiesFile(), "--import", old.DataDir()}
	if out, err := n.run(format...); err == nil || !strings.Contains(out, "stop every controller") {
		t.Errorf("import from a running controller: %v\n%s", err, out)
	}
	old.Stop(t)
	if out, err := n.run(format...); err != nil {
		t.Fatalf("import: %v\n%s", err, out)
	}
	cluster.StartReady(ctx, t, n)
	awaitServing(ctx, t, broker, q.Addresses...)
	after := topicIDs(ctx, t, broker.Listener)
	if !maps.Equal(before, after) {
		t.Errorf("topics changed from %v to %v", before, after)
	}
}

// TestImportStatic is like TestImport for a static quorum (kraft.version 0). The log has an old metadata.version, and the broker finds the controller
// through its own controller.quorum.voters.
func TestImportStatic(t *testing.T) {
	ctx := t.Context()
	kit := peer.Require(t, peer.V39)
	d := kit.StartDriver(t)
	q := &cluster.Quorum{ClusterID: "c3RhdGljLXF1b3J1bS0wMQ", Addresses: loopback.Addresses(t, 1)}
	static := map[string]string{"controller.quorum.voters": "1@" + q.Addresses[0], "offsets.topic.replication.factor": "1"}
	maps.Copy(static, snapshots)
	dir := t.TempDir()
	old := &peer.Node{Kit: kit, ID: 1, ClusterID: q.ClusterID, Dir: filepath.Join(dir, "controller"), Controller: q.Addresses[0],
		ReleaseVersion: "3.7-IV4", Properties: static}
	broker := &peer.Node{Kit: kit, ID: 11, ClusterID: q.ClusterID, Dir: filepath.Join(dir, "broker"), Listener: loopback.Address(t),
		ReleaseVersion: "3.7-IV4", Properties: static}
	for _, n := range []*peer.Node{old, broker} {
		n.Format(ctx, t, d)
		n.Start(t)
	}
	broker.WaitReady(ctx, t)
	createTopics(ctx, t, broker.Listener, "before", 20)
	before := topicIDs(ctx, t, broker.Listener)
	old.Stop(t)
	n := plan(t, q)[0]
	if out, err := n.run("storage", "format", "-c", n.PropertiesFile(), "--import", old.DataDir()); err == nil ||
		!strings.Contains(out, "controller.quorum.voters") {
		t.Errorf("import without controller.quorum.voters: %v\n%s", err, out)
	}
	properties, err := os.ReadFile(n.PropertiesFile())
	if err != nil {
		t.Fatal(err)
	}
	properties = fmt.Appendf(properties, "controller.quorum.voters=%s\n", static["controller.quorum.voters"])
	if err := os.WriteFile(n.PropertiesFile(), properties, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := n.run("storage", "format", "-c", n.PropertiesFile(), "--import", old.DataDir()); err != nil ||
		!strings.Contains(out, "kraft.version 0") {
		t.Fatalf("import: %v\n%s", err, out)
	}
	cluster.StartReady(ctx, t, n)
	awaitServing(ctx, t, broker, q.Addresses...)
	// After a restart, the broker must be able to load the records that the import wrote.
	broker.Stop(t)
	cluster.StartReady(ctx, t, broker)
	after := topicIDs(ctx, t, broker.Listener)
	if !maps.Equal(before, after) {
		t.Errorf("topics changed from %v to %v", before, after)
	}
}

// node is a kvorum controller whose directory is created by an import.
type node struct{ *cluster.Node }

func (n node) run(args ...string) (string, error) {
	out, err := exec.Command(n.Binary, args...).CombinedOutput()
	return string(out), err
}

// plan returns the kvorum controllers that replace the controllers of q.
func plan(t *testing.T, q *cluster.Quorum) (nodes []node) {
	for _, n := range q.Successors(t) {
		nodes = append(nodes, node{n})
	}
	return nodes
}

// awaitServing waits until a topic can be created through a broker that was not restarted, and all partitions have a leader. This shows that the
// broker follows the new controllers and is not fenced.
func awaitServing(ctx context.Context, t *testing.T, broker *peer.Node, controllers ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	start := time.Now()
	for n := 0; ; n++ {
		err := createTopic(ctx, broker.Listener, fmt.Sprint("after-", n))
		if err == nil {
			break
		}
		if ctx.Err() != nil || !broker.Running() {
			t.Fatalf("cannot create a topic with controllers %v after %v: %v\n%s", controllers, timeout, err, broker.Process().Tail())
		}
		time.Sleep(100 * time.Millisecond) // poll interval
	}
	t.Logf("the broker is serving again after %v", time.Since(start).Round(time.Millisecond))
	if !broker.Running() {
		t.Fatalf("the broker exited:\n%s", broker.Process().Tail())
	}
	client := cluster.Connect(t, []string{broker.Listener}).Admin()
	for ctx.Err() == nil {
		topics, err := client.ListTopics(ctx)
		if err == nil && allLed(topics) {
			produce(ctx, t, broker.Listener, "before-3")
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
	t.Errorf("a partition has no leader after %v", timeout)
}

func allLed(topics kadm.TopicDetails) bool {
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			if p.Leader < 0 || p.Err != nil {
				return false
			}
		}
	}
	return len(topics) > 20
}

func createTopic(ctx context.Context, address, name string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.RequestRetries(0))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err = kadm.NewClient(client).CreateTopic(ctx, 2, 1, nil, name)
	return err
}

func createTopics(ctx context.Context, t *testing.T, address, prefix string, count int) {
	t.Helper()
	deadline := time.Now().Add(timeout)
	for n := range count {
		for {
			err := createTopic(ctx, address, fmt.Sprintf("%s-%d", prefix, n))
			if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
				break
			}
			if time.Now().After(deadline) {
				t.Fatal(err)
			}
			time.Sleep(50 * time.Millisecond) // poll interval
		}
	}
}

func produce(ctx context.Context, t *testing.T, address, topic string) {
	t.Helper()
	client := cluster.NewClient(t, kgo.SeedBrokers(address), kgo.DefaultProduceTopic(topic))
	defer client.Close()
	if err := client.ProduceSync(ctx, kgo.StringRecord("still here")).FirstErr(); err != nil {
		t.Error(err)
	}
}

// topicIDs returns the IDs of topics before-0 to before-19. It waits for them, because a broker learns of a topic after the controller has responded.
func topicIDs(ctx context.Context, t *testing.T, address string) map[string]string {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	client := cluster.Connect(t, []string{address}).Admin()
	for {
		topics, err := client.ListTopics(ctx)
		if ctx.Err() != nil {
			t.Fatalf("timed out waiting for 20 topics, got %v: %v", topics.Names(), err)
		}
		ids := map[string]string{}
		for name, topic := range topics {
			if strings.HasPrefix(name, "before-") {
				ids[name] = topic.ID.String()
			}
		}
		if len(ids) == 20 {
			return ids
		}
		time.Sleep(50 * time.Millisecond) // poll interval
	}
}

func kvorum(t *testing.T, binary string, args ...string) {
	t.Helper()
	if out, err := exec.Command(binary, args...).CombinedOutput(); err != nil {
		t.Fatalf("kvorum %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}
