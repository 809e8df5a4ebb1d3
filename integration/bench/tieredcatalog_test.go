package bench

import (
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/remote/catalog"
	remote "kvorum/broker/remote/core"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
)

// catalogPartitions is the number of tiered partitions over which the segments of a large catalog are spread.
const catalogPartitions = 100

// TestTieredCatalog measures what a large catalog adds to the restart of a broker. Each segment describes one record of a real partition. The segments
// have no objects, because a restart reads none.
func TestTieredCatalog(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	perPartition := 10
	if full {
		perPartition = 10_000
	}
	c := startTiered(t, kvorum, tiering.NewDirectory(t), map[string]string{"remote.log.manager.task.interval.ms": "30000"}) // the default
	producer := c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var partitions []tiering.Partition
	for range catalogPartitions {
		p := c.Create(name(), map[string]string{"remote.storage.enable": "true"}, c.ids[0])
		records := make([]*kgo.Record, perPartition)
		for i := range records {
			records[i] = &kgo.Record{Topic: p.Topic}
		}
		if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		partitions = append(partitions, p)
	}
	c.measureRestarts(t, "an empty catalog", partitions, -1)
	for _, p := range partitions {
		c.addSegments(t, producer, p, perPartition)
	}
	c.measureRestarts(t, fmt.Sprintf("%d remote segments", catalogPartitions*perPartition), partitions, int64(perPartition-1))
}

// addSegments records a finished remote segment for each of the first records of a partition, which were written in leader epoch 0.
func (c *tieredCluster) addSegments(t *testing.T, producer *kgo.Client, p tiering.Partition, count int) {
	t.Helper()
	_, id, err := p.Describe(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	topics, err := c.Admin().ListTopics(t.Context(), catalog.Topic)
	if err != nil {
		t.Fatal(err)
	}
	of := remote.Partition{TopicPartition: kafka.TopicPartition{Topic: p.Topic}, TopicID: id}
	target, nowMs := int32(of.MetadataPartition(int32(len(topics[catalog.Topic].Partitions)))), time.Now().UnixMilli()
	var records []*kgo.Record
	for offset := range kafka.Offset(count) {
		s := remote.Segment{ID: id, Start: offset, Last: offset, MaxTimestampMs: nowMs, EventMs: nowMs, Size: 1 << 30, Epochs: []kafka.EpochStart{{Start: offset}}}
		binary.BigEndian.PutUint64(s.ID[8:], uint64(offset))
		added := remote.Record{Type: remote.SegmentAdded, Partition: of, Segment: s}
		s.State = remote.CopyFinished
		for _, r := range []remote.Record{added, {Type: remote.SegmentUpdated, Partition: of, Segment: s}} {
			records = append(records, &kgo.Record{Topic: catalog.Topic, Partition: target, Value: r.Append(nil)})
		}
	}
	if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// measureRestarts measures the time from the leader's process start until it reports the given last remote offset for every partition.
func (c *tieredCluster) measureRestarts(t *testing.T, with string, partitions []tiering.Partition, lastTiered int64) {
	t.Helper()
	awaitCatalog := func() {
		for _, p := range partitions {
			p.AwaitOffset(tiering.LatestTiered, "match the catalog", func(last int64) bool { return last == lastTiered })
		}
	}
	awaitCatalog()
	leader := c.brokers[0]
	var took []time.Duration
	for range sizes.measuredRounds {
		leader.Stop(t)
		awaitIdleMachine(t)
		started := time.Now()
		leader.Start(t)
		awaitCatalog()
		took = append(took, time.Since(started))
	}
	noteSpread(t, kvorum, "Restart with "+with, took)
	noteIdle(t, kvorum, "the leader with "+with, idleCores(t, leader)...)
	noteRSS(t, kvorum, "RSS of the leader with "+with, leader)
}
