//go:build processes

package replication

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// lossRecords is the number of 100 KB records that fill four segments.
const lossRecords = 35

// createFilled creates a topic with the given replicas and fills it.
func createFilled(ctx context.Context, d *cluster.Deployment, topic string, replicas ...int32) {
	client := d.NewClient(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	defer client.Close()
	configs := map[string]*string{"segment.bytes": new("1048576")}
	d.NoError(cluster.TopicSpec{Name: topic, Assignment: [][]int32{replicas}, Configs: configs}.Request(ctx, client))
	for range lossRecords {
		d.NoError(client.ProduceSync(ctx, kgo.SliceRecord(make([]byte, 100_000))).FirstErr())
	}
}

func partitionDir(n *cluster.Node, topic string) string {
	return filepath.Join(n.DataDir(), topic+"-0")
}

func segmentFiles(n *cluster.Node, topic string) []string {
	files, _ := filepath.Glob(filepath.Join(partitionDir(n, topic), "*.log"))
	return files
}

func logBytes(n *cluster.Node, topic string) (sum int64) {
	for _, file := range segmentFiles(n, topic) {
		if info, err := os.Stat(file); err == nil {
			sum += info.Size()
		}
	}
	return sum
}

// awaitComplete waits until all three replicas are in sync and have every record.
func awaitComplete(ctx context.Context, t *testing.T, d *cluster.Deployment, topic string) {
	t.Helper()
	admin := kadm.NewClient(d.NewClient(kgo.MetadataMinAge(50 * time.Millisecond)))
	d.NoError(cluster.Until(ctx, time.Minute, func(ctx context.Context) error {
		topics, err := admin.ListTopics(ctx, topic)
		if isr := topics[topic].Partitions[0].ISR; err != nil || len(isr) != 3 {
			return fmt.Errorf("%s has the ISR %v: %v", topic, isr, err)
		}
		for _, n := range d.Brokers {
			if size := logBytes(n, topic); size < lossRecords*100_000 {
				return fmt.Errorf("%s has %d bytes of %s", n, size, topic)
			}
		}
		return nil
	}))
	if keys := d.Must(ctx, "kvorum topic consume "+topic+` -o :end -f '%o\n' 2>/dev/null`); len(strings.Fields(keys)) != lossRecords {
		t.Errorf("%s has the offsets %s, want %d records", topic, strings.Fields(keys), lossRecords)
	}
}

// logFaults holds functions that damage the replica of a stopped broker. The keys are topic names.
var logFaults = map[string]func(n *cluster.Node, topic string) error{
	"directory": func(n *cluster.Node, topic string) error { return os.RemoveAll(partitionDir(n, topic)) },
	"first":     func(n *cluster.Node, topic string) error { return os.Remove(segmentFiles(n, topic)[0]) },
	"middle":    func(n *cluster.Node, topic string) error { return os.Remove(segmentFiles(n, topic)[1]) },
	"last":      func(n *cluster.Node, topic string) error { return os.Remove(segmentFiles(n, topic)[3]) },
	"truncated": func(n *cluster.Node, topic string) error { return os.Truncate(segmentFiles(n, topic)[3], 150_000) },
}

func TestALostLogIsRestoredFromTheOtherReplicas(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	d := cluster.StartReference(ctx, t)
	victim := d.Brokers[0]
	restart := func(stop func(*cluster.Node), suffix string, replicas ...int32) (topics []string) {
		d.AwaitHealthy(ctx)
		for fault := range logFaults {
			topics = append(topics, fault+suffix)
			createFilled(ctx, d, fault+suffix, replicas...)
		}
		for _, n := range slices.Backward(d.Nodes) {
			stop(n)
		}
		for fault, damage := range logFaults {
			d.NoError(damage(victim, fault+suffix))
		}
		for _, n := range d.Nodes {
			n.Start(t)
		}
		return topics
	}

	// The leader is killed before any checkpoint names the partitions.
	for _, topic := range restart((*cluster.Node).Kill, "-killed", 1, 2, 3) {
		awaitComplete(ctx, t, d, topic)
	}
	if strays, _ := filepath.Glob(filepath.Join(victim.DataDir(), "middle-killed-0.*-stray", "*.log")); len(strays) > 0 {
		t.Errorf("a missing segment has caused a copy of the whole log: %v", strays)
	}

	// The follower stops last, so it is eligible for the next election.
	for _, topic := range restart(func(n *cluster.Node) { n.Stop(t) }, "-stopped", 2, 3, 1) {
		awaitComplete(ctx, t, d, topic)
	}

	// The directories are removed while the leader runs.
	d.AwaitHealthy(ctx)
	createFilled(ctx, d, "running", 1, 2, 3)
	createFilled(ctx, d, "single", 1)
	cluster.RemoveInUse(t, partitionDir(victim, "running"))
	cluster.RemoveInUse(t, partitionDir(victim, "single"))
	awaitComplete(ctx, t, d, "running")
	d.Await(ctx, "kvorum cluster losses list", "unaccepted-tail")
	d.Must(ctx, "kvorum cluster losses accept single --yes")
	d.NoError(d.NewClient(kgo.DefaultProduceTopic("single")).ProduceSync(ctx, kgo.StringRecord("online again")).FirstErr())
	d.Await(ctx, "kvorum cluster health || true", fmt.Sprintf("are lost (single-0, offsets 0 to at least %d)", lossRecords-1))
	d.Must(ctx, "kvorum cluster losses clear single --yes")
	d.AwaitHealthy(ctx)
}
