//go:build processes

package bench

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// The producers run without a copy for baselinePeriod, which also creates the records to copy. The copy is measured for at most copyPeriod.
	baselinePeriod, copyPeriod = 5 * time.Second, 8 * time.Second
	saturatedPartitions        = 6
)

// saturatedCopies lists the ways in which the third broker comes to copy the topic that the producers write.
var saturatedCopies = []struct {
	test, row string
	// replicas is the replication factor before the copy.
	replicas int
	start    func(c *backgroundCluster, t *testing.T, topic string)
}{
	{"saturated-reassignment", "a reassignment", 2, (*backgroundCluster).addThirdReplicas},
	{"saturated-rebuild", "the rebuild of a broker", 3, (*backgroundCluster).restartThirdBroker},
}

// saturatedRound holds rates in bytes per second.
type saturatedRound struct{ producedBefore, produced, copied float64 }

// measureSaturatedCopies reports how a copy and producers at saturation share the cluster.
func measureSaturatedCopies(t *testing.T, rounds int) {
	for _, kind := range saturatedCopies {
		t.Run(kind.test, func(t *testing.T) {
			c := startBackgroundCluster(t)
			var results []saturatedRound
			for range rounds {
				results = append(results, c.saturatedRound(t, kind.replicas, func(topic string) { kind.start(c, t, topic) }))
			}
			noteRate(t, kvorum, "Saturated producers before "+kind.row, dataRecordSize, column(results, func(r saturatedRound) float64 { return r.producedBefore }))
			notePercent(t, kvorum, "Saturated producers during "+kind.row, " of that",
				column(results, func(r saturatedRound) float64 { return r.produced / r.producedBefore }))
			notePercent(t, kvorum, "Throughput of "+kind.row+" with saturated producers", " of the write rate",
				column(results, func(r saturatedRound) float64 { return r.copied / r.produced }))
		})
	}
}

func (c *backgroundCluster) saturatedRound(t *testing.T, replicas int, startCopy func(topic string)) (r saturatedRound) {
	topic := c.createSaturatedTopic(t, replicas)
	defer c.deleteTopic(t, topic)
	syncDisks()
	touchFreeMemory(t, 8*c.bytes)
	produced, stop := c.saturate(t, topic)
	defer stop()
	awaitProgress(t, produced.Load)
	from, first := time.Now(), produced.Load()
	time.Sleep(baselinePeriod)
	r.producedBefore = float64(produced.Load()-first) / time.Since(from).Seconds()

	startCopy(topic)
	size := func(node int) int64 { return sizeOfFiles(filepath.Join(c.Nodes[node].DataDir(), topic+"-*", "*.log")) }
	stale := size(2)
	awaitProgress(t, func() int64 { return size(2) - stale })
	// The measurement ends before the first partition rejoins the ISR, because the copy then slows down to the write rate.
	from, first, stale = time.Now(), produced.Load(), size(2)
	for lag := size(0) - stale; time.Since(from) < copyPeriod && size(0)-size(2) > lag/4; {
		time.Sleep(progressInterval)
	}
	seconds := time.Since(from).Seconds()
	r.produced, r.copied = float64(produced.Load()-first)/seconds, float64(size(2)-stale)/seconds
	return r
}

// createSaturatedTopic creates a topic whose partitions the first two brokers lead, so that the third one can stop without a change of leader.
func (c *backgroundCluster) createSaturatedTopic(t *testing.T, replicas int) string {
	t.Helper()
	request := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name(), NumPartitions: -1, ReplicationFactor: -1}
	for partition := range int32(saturatedPartitions) {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: partition, Replicas: c.saturatedReplicas(partition)[:replicas]})
	}
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(t.Context(), c.NewClient())
	if err != nil || response.Topics[0].ErrorCode != 0 {
		t.Fatalf("create %s: %+v, %v", topic.Topic, response, err)
	}
	return topic.Topic
}

func (c *backgroundCluster) saturatedReplicas(partition int32) []int32 {
	ids := c.ids()
	return []int32{ids[partition%2], ids[1-partition%2], ids[2]}
}

func (c *backgroundCluster) addThirdReplicas(t *testing.T, topic string) {
	var request kadm.AlterPartitionAssignmentsReq
	for partition := range int32(saturatedPartitions) {
		request.Assign(topic, partition, c.saturatedReplicas(partition))
	}
	responses, err := c.Admin().AlterPartitionAssignments(t.Context(), request)
	if err = errors.Join(err, responses.Error()); err != nil {
		t.Fatal(err)
	}
}

// restartThirdBroker lets a broker fall behind on every partition. It copies the missing records in the same way as a broker with a new disk.
func (c *backgroundCluster) restartThirdBroker(t *testing.T, _ string) {
	c.Nodes[2].Stop(t)
	time.Sleep(baselinePeriod)
	c.Nodes[2].Start(t)
}

// saturate produces as fast as possible until stop is called, and counts the acknowledged bytes.
func (c *backgroundCluster) saturate(t *testing.T, topic string) (produced *atomic.Int64, stop func()) {
	t.Helper()
	client, err := kgo.NewClient(dataTopic{security: c.Security}.options(kgo.SeedBrokers(c.Bootstrap()[0]), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(1_000_000), kgo.MaxBufferedRecords(50_000))...)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var producing sync.WaitGroup
	produced, value := new(atomic.Int64), randomBytes(dataRecordSize)
	count := func(_ *kgo.Record, err error) {
		if err == nil {
			produced.Add(dataRecordSize)
		} else if ctx.Err() == nil {
			t.Errorf("produce: %v", err)
		}
	}
	producing.Go(func() {
		defer client.Close()
		for ctx.Err() == nil {
			client.Produce(ctx, &kgo.Record{Value: value}, count)
		}
	})
	return produced, func() { cancel(); producing.Wait() }
}
