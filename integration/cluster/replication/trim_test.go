package replication

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// trimCluster is a three-broker cluster with topics whose records are removed by deletion, retention or compaction. Each record's value starts with
// its offset.
type trimCluster struct {
	*testing.T
	ctx     context.Context
	brokers []*cluster.Node
	admin   *kadm.Client
	client  *kgo.Client
	written map[string]int // records per partition, by topic
}

const (
	trimPartitions = 2
	trimSegment    = 1 << 20 // the minimum segment.bytes
	// padding sizes the records so that 100 fill a segment.
	padding  = 10 << 10
	trimKeys = 10 // number of keys in the compacted topic
)

func startTrimCluster(t *testing.T) *trimCluster {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	t.Cleanup(cancel)
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1})
	w := &trimCluster{T: t, ctx: ctx, written: map[string]int{}}
	w.brokers = q.StartKvorumBrokers(ctx,
		t, 3, map[string]string{"log.initial.task.delay.ms": "100", "log.retention.check.interval.ms": "200", "log.cleaner.backoff.ms": "200"})
	seeds, _ := addresses(w.brokers)
	w.client = newClient(t, kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(10*padding),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	w.admin = kadm.NewClient(w.client)
	return w
}

func (w *trimCluster) create(topic string, configs ...string) {
	w.Helper()
	all := map[string]*string{"segment.bytes": kadm.StringPtr(fmt.Sprint(trimSegment)), "min.insync.replicas": kadm.StringPtr("2")}
	for i := 0; i < len(configs); i += 2 {
		all[configs[i]] = &configs[i+1]
	}
	create(w.ctx, w.T, w.admin, trimPartitions, 3, all, topic)
	awaitISR(w.ctx, w.T, w.admin, topic, 3)
}

// fill writes n more records to each partition.
func (w *trimCluster) fill(topic string, n int) {
	w.Helper()
	var records []*kgo.Record
	for p := range trimPartitions {
		for i := w.written[topic]; i < w.written[topic]+n; i++ {
			r := kgo.KeyStringRecord(fmt.Sprint(i%trimKeys), fmt.Sprintf("%d %s", i, strings.Repeat("x", padding)))
			r.Topic, r.Partition = topic, int32(p)
			records = append(records, r)
		}
	}
	if err := w.client.ProduceSync(w.ctx, records...).FirstErr(); err != nil {
		w.Fatal(err)
	}
	w.written[topic] += n
}

// readBy makes a broker the leader of all partitions, and returns their log start offsets and the offsets of their records. Each record must have the
// value written at its offset, and the last record must be present.
func (w *trimCluster) readBy(b *cluster.Node, topic string) (starts []int64, held [][]int) {
	w.Helper()
	order := []int32{b.ID}
	for _, other := range w.brokers {
		if other.ID != b.ID {
			order = append(order, other.ID)
		}
	}
	lead(w.ctx, w.T, w.admin, topic, trimPartitions, order)
	starts = w.startsBy(b, topic)
	from := map[int32]kgo.Offset{}
	for p, start := range starts {
		from[int32(p)] = kgo.NewOffset().At(start)
	}
	client := newClient(w.T, kgo.SeedBrokers(b.Client), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	defer client.Close()
	ctx, cancel := context.WithTimeout(w.ctx, waitTimeout)
	defer cancel()
	held = make([][]int, trimPartitions)
	last := func(p int) bool { return len(held[p]) > 0 && held[p][len(held[p])-1] == w.written[topic]-1 }
	for !last(0) || !last(1) {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			w.Fatalf("read %s from %s, after %d and %d records: %v", topic, b, len(held[0]), len(held[1]), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			number, _, _ := strings.Cut(string(r.Value), " ")
			if number != fmt.Sprint(r.Offset) {
				w.Fatalf("%s: record %s of %s is at offset %d of partition %d", b, number, topic, r.Offset, r.Partition)
			}
			held[r.Partition] = append(held[r.Partition], int(r.Offset))
		})
	}
	return starts, held
}

// startsBy returns a broker's log start offsets. It retries until the broker knows that it leads all partitions.
func (w *trimCluster) startsBy(b *cluster.Node, topic string) (starts []int64) {
	w.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	reqTopic := kmsg.NewListOffsetsRequestTopic()
	reqTopic.Topic = topic
	for p := range trimPartitions {
		one := kmsg.NewListOffsetsRequestTopicPartition()
		one.Partition, one.Timestamp = int32(p), -2 // the earliest offset
		reqTopic.Partitions = append(reqTopic.Partitions, one)
	}
	req.Topics = append(req.Topics, reqTopic)
	await(w.ctx, w.T, fmt.Sprintf("%s leads %s", b, topic), func(ctx context.Context) error {
		starts = make([]int64, trimPartitions)
		return peer.Request(ctx, b.Client, func(ctx context.Context, b *kgo.Broker) error {
			resp, err := req.RequestWith(ctx, b)
			if err != nil {
				return err
			}
			for _, p := range resp.Topics[0].Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return fmt.Errorf("partition %d: %w", p.Partition, err)
				}
				starts[p.Partition] = p.Offset
			}
			return nil
		})
	})
	return starts
}

// checkContiguous reads a topic from each broker, and checks that each log starts at or after least and has no gaps.
func (w *trimCluster) checkContiguous(topic string, minimum int64) {
	w.Helper()
	for _, b := range w.brokers {
		starts, held := w.readBy(b, topic)
		for p, offsets := range held {
			if starts[p] < minimum || int64(offsets[0]) != starts[p] || len(offsets) != w.written[topic]-offsets[0] {
				w.Errorf("%s, partition %d of %s: starts at %d, want at least %d; read %d records from offset %d, of %d written", b, p, topic, starts[p], minimum,
					len(offsets), offsets[0], w.written[topic])
			}
		}
	}
}

// checkCompacted reads a topic from each broker, and checks that the log was compacted and that every key has its latest value.
func (w *trimCluster) checkCompacted(topic string) {
	w.Helper()
	for _, b := range w.brokers {
		_, held := w.readBy(b, topic)
		for p, offsets := range held {
			if !slices.IsSorted(offsets) || len(offsets) >= w.written[topic] {
				w.Errorf("%s, partition %d of %s: %d of %d records are left", b, p, topic, len(offsets), w.written[topic])
			}
			for i := w.written[topic] - trimKeys; i < w.written[topic]; i++ {
				if !slices.Contains(offsets, i) {
					w.Errorf("%s, partition %d of %s: the latest value of key %d is lost", b, p, topic, i%trimKeys)
				}
			}
		}
	}
}

// bases returns the base offsets of a partition's segments on a broker.
func (w *trimCluster) bases(b *cluster.Node, topic string, partition int) (all []int) {
	w.Helper()
	names, err := filepath.Glob(filepath.Join(b.DataDir(), fmt.Sprintf("%s-%d", topic, partition), "*.log"))
	if err != nil {
		w.Fatal(err)
	}
	for _, name := range names {
		base, err := strconv.Atoi(strings.TrimSuffix(filepath.Base(name), ".log"))
		if err != nil {
			w.Fatal(err)
		}
		all = append(all, base)
	}
	slices.Sort(all)
	return all
}

// awaitLogStart waits until none of the brokers has a segment of the topic with a base offset below from.
func (w *trimCluster) awaitLogStart(topic string, from int, brokers ...*cluster.Node) {
	w.Helper()
	await(w.ctx, w.T, fmt.Sprintf("no segment of %s below %d", topic, from), func(context.Context) error {
		var all error
		for _, b := range brokers {
			for p := range trimPartitions {
				if bases := w.bases(b, topic, p); len(bases) == 0 || bases[0] < from {
					all = errors.Join(all, fmt.Errorf("%s has segments of partition %d at %v", b, p, bases))
				}
			}
		}
		return all
	})
}

// awaitSizes waits until the segment sizes of every partition on the brokers satisfy rule.
func (w *trimCluster) awaitSizes(what, topic string, brokers []*cluster.Node, rule func(sizes []int64) bool) {
	w.Helper()
	await(w.ctx, w.T, topic+" is "+what, func(context.Context) error {
		var all error
		for _, b := range brokers {
			for p := range trimPartitions {
				if sizes := w.sizes(b, topic, p); len(sizes) == 0 || !rule(sizes) {
					all = errors.Join(all, fmt.Errorf("%s has segments of %v bytes of partition %d", b, sizes, p))
				}
			}
		}
		return all
	})
}

// sizes returns the sizes of a partition's segments, skipping any segment that is deleted concurrently.
func (w *trimCluster) sizes(b *cluster.Node, topic string, partition int) (all []int64) {
	for _, base := range w.bases(b, topic, partition) {
		if info, err := os.Stat(filepath.Join(b.DataDir(), fmt.Sprintf("%s-%d", topic, partition), fmt.Sprintf("%020d.log", base))); err == nil {
			all = append(all, info.Size())
		}
	}
	return all
}

func sum(sizes []int64) (total int64) {
	for _, s := range sizes {
		total += s
	}
	return total
}

// awaitCompacted waits until all segments except the active one are nearly empty.
func (w *trimCluster) awaitCompacted(topic string, brokers []*cluster.Node) {
	w.Helper()
	w.awaitSizes("compacted", topic, brokers, func(sizes []int64) bool { return sum(sizes[:len(sizes)-1]) < trimSegment/2 })
}

// awaitRetained waits until size-based retention of one segment has nothing more to delete, so that the log start offsets are stable.
func (w *trimCluster) awaitRetained(topic string, brokers []*cluster.Node) {
	w.Helper()
	w.awaitSizes("within its retention size", topic, brokers, func(sizes []int64) bool { return sum(sizes[1:]) < trimSegment })
}

// without calls do while a broker is down and out of every ISR.
func (w *trimCluster) without(b *cluster.Node, topic string, do func()) {
	w.Helper()
	b.Kill()
	awaitISR(w.ctx, w.T, w.admin, topic, 2)
	do()
	b.Start(w.T)
	awaitISR(w.ctx, w.T, w.admin, topic, 3)
}

// TestTrimmedReplicas checks that every replica that later becomes the leader lacks exactly the records that DeleteRecords, retention and compaction
// removed. This includes a replica that was down at the time, and one whose log ends before the leader's log start offset and must restart there
// (OFFSET_OUT_OF_RANGE). The test takes 6 s.
func TestTrimmedReplicas(t *testing.T) {
	w := startTrimCluster(t)
	late := w.brokers[2]
	w.create("deleted")
	w.fill("deleted", 300)
	w.without(late, "deleted", func() {
		w.fill("deleted", 100)
		to := kadm.Offsets{}
		for p := range trimPartitions {
			to.Add(kadm.Offset{Topic: "deleted", Partition: int32(p), At: 350})
		}
		deleteRecords(w.ctx, t, w.admin, to)
	})
	w.awaitLogStart("deleted", 301, late) // The log starts with the batch that contains offset 350.
	w.fill("deleted", 50)
	w.checkContiguous("deleted", 350)

	// Test size-based retention on logs whose segments start at different offsets on each broker.
	if _, err := w.admin.AlterTopicConfigs(w.ctx,
		[]kadm.AlterConfig{{Name: "retention.bytes", Value: kadm.StringPtr(fmt.Sprint(trimSegment))}}, "deleted"); err != nil {
		t.Fatal(err)
	}
	w.fill("deleted", 300)
	w.awaitRetained("deleted", w.brokers)
	w.checkContiguous("deleted", 450)

	w.create("compacted", "cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0.01")
	w.without(late, "compacted", func() {
		w.fill("compacted", 400)
		w.awaitCompacted("compacted", w.brokers[:2])
	})
	w.checkCompacted("compacted")
	w.fill("compacted", 200)
	w.awaitCompacted("compacted", w.brokers)
	w.checkCompacted("compacted")
}
