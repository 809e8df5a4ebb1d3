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
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
)

// lossyCluster is the reference cluster with one single-partition topic per fault.
type lossyCluster struct {
	*cluster.Deployment
	t *testing.T
}

// lossRecords is the number of 100 KB records that fill four segments.
const lossRecords = 35

func (c lossyCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// create creates a topic with the given replicas and fills it.
func (c lossyCluster) create(ctx context.Context, topic string, replicas ...int32) {
	client := c.Client(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	defer client.Close()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "segment.bytes", Value: new("1048576")}},
	}}
	resp, err := req.RequestWith(ctx, client)
	c.must(err)
	c.must(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	for range lossRecords {
		c.must(client.ProduceSync(ctx, kgo.SliceRecord(make([]byte, 100_000))).FirstErr())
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
func (c lossyCluster) awaitComplete(ctx context.Context, topic string) {
	c.t.Helper()
	admin := kadm.NewClient(c.Client(kgo.MetadataMinAge(50 * time.Millisecond)))
	c.must(cluster.Until(ctx, time.Minute, func(ctx context.Context) error {
		topics, err := admin.ListTopics(ctx, topic)
		if isr := topics[topic].Partitions[0].ISR; err != nil || len(isr) != 3 {
			return fmt.Errorf("%s has the ISR %v: %v", topic, isr, err)
		}
		for _, n := range c.Brokers {
			if size := logBytes(n, topic); size < lossRecords*100_000 {
				return fmt.Errorf("%s has %d bytes of %s", n, size, topic)
			}
		}
		return nil
	}))
	if keys := c.Must(ctx, "kvorum topic consume "+topic+` -o :end -f '%o\n'`); len(strings.Fields(keys)) != lossRecords {
		c.t.Errorf("%s has the offsets %s, want %d records", topic, strings.Fields(keys), lossRecords)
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
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	c := lossyCluster{cluster.StartReference(ctx, t), t}
	victim := c.Brokers[0]
	restart := func(stop func(*cluster.Node), suffix string, replicas ...int32) (topics []string) {
		c.AwaitHealthy(ctx)
		for fault := range logFaults {
			topics = append(topics, fault+suffix)
			c.create(ctx, fault+suffix, replicas...)
		}
		for _, n := range slices.Backward(c.Nodes) {
			stop(n)
		}
		for fault, damage := range logFaults {
			c.must(damage(victim, fault+suffix))
		}
		for _, n := range c.Nodes {
			n.Start(t)
		}
		return topics
	}

	// The leader is killed before any checkpoint names the partitions.
	for _, topic := range restart((*cluster.Node).Kill, "-killed", 1, 2, 3) {
		c.awaitComplete(ctx, topic)
	}
	if strays, _ := filepath.Glob(filepath.Join(victim.DataDir(), "middle-killed-0.*-stray", "*.log")); len(strays) != 3 {
		t.Errorf("the incomplete log was not retained: %v", strays)
	}

	// The follower stops last, so it is eligible for the next election.
	for _, topic := range restart(func(n *cluster.Node) { n.Stop(t) }, "-stopped", 2, 3, 1) {
		c.awaitComplete(ctx, topic)
	}

	// The directories are removed while the leader runs.
	c.AwaitHealthy(ctx)
	c.create(ctx, "running", 1, 2, 3)
	c.create(ctx, "single", 1)
	c.must(os.RemoveAll(partitionDir(victim, "running")))
	c.must(os.RemoveAll(partitionDir(victim, "single")))
	c.awaitComplete(ctx, "running")
	c.must(c.Client(kgo.DefaultProduceTopic("single")).ProduceSync(ctx, kgo.StringRecord("online again")).FirstErr())
	c.Await(ctx, "kvorum cluster health", "have lost records (single-0")
	c.AwaitHealthy(ctx)
}
