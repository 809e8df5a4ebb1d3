//go:build processes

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

// trimming is a three-broker cluster with topics whose records are removed by deletion, retention or compaction. Each record's value starts with
// its offset.
type trimming struct {
	*cluster.Deployment
	t       *testing.T
	ctx     context.Context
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

func startTrimming(t *testing.T) *trimming {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	t.Cleanup(cancel)
	d := startCluster(ctx, t, 1, nil,
		3, map[string]string{"log.initial.task.delay.ms": "100", "log.retention.check.interval.ms": "200", "log.cleaner.backoff.ms": "200"})
	client := d.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(10*padding),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	return &trimming{Deployment: d, t: t, ctx: ctx, client: client, written: map[string]int{}}
}

func (w *trimming) create(topic string, configs ...string) {
	w.t.Helper()
	all := map[string]*string{"segment.bytes": kadm.StringPtr(fmt.Sprint(trimSegment)), "min.insync.replicas": kadm.StringPtr("2")}
	for i := 0; i < len(configs); i += 2 {
		all[configs[i]] = &configs[i+1]
	}
	cluster.CreateTopic(w.ctx, w.t, w.Admin(), trimPartitions, 3, all, topic)
	cluster.AwaitISR(w.ctx, w.t, w.Admin(), topic, 3)
}

// fill writes n more records to each partition.
func (w *trimming) fill(topic string, n int) {
	w.t.Helper()
	var records []*kgo.Record
	for p := range trimPartitions {
		for i := w.written[topic]; i < w.written[topic]+n; i++ {
			r := kgo.KeyStringRecord(fmt.Sprint(i%trimKeys), fmt.Sprintf("%d %s", i, strings.Repeat("x", padding)))
			r.Topic, r.Partition = topic, int32(p)
			records = append(records, r)
		}
	}
	cluster.Produce(w.ctx, w.t, w.client, records...)
	w.written[topic] += n
}

// readBy makes a broker the leader of all partitions, and returns their log start offsets and the offsets of their records. Each record must have the
// value written at its offset, and the last record must be present.
func (w *trimming) readBy(b *cluster.Node, topic string) (starts []int64, held [][]int) {
	w.t.Helper()
	order := []int32{b.ID}
	for _, other := range w.Brokers {
		if other.ID != b.ID {
			order = append(order, other.ID)
		}
	}
	lead(w.ctx, w.t, w.Admin(), topic, trimPartitions, order)
	starts = w.startsBy(b, topic)
	from := map[int32]kgo.Offset{}
	for p, start := range starts {
		from[int32(p)] = kgo.NewOffset().At(start)
	}
	client := newClient(w.t, kgo.SeedBrokers(b.Client), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	defer client.Close()
	ctx, cancel := context.WithTimeout(w.ctx, cluster.WaitTimeout)
	defer cancel()
	held = make([][]int, trimPartitions)
	last := func(p int) bool { return len(held[p]) > 0 && held[p][len(held[p])-1] == w.written[topic]-1 }
	for !last(0) || !last(1) {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			w.t.Fatalf("read %s from %s, after %d and %d records: %v", topic, b, len(held[0]), len(held[1]), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			number, _, _ := strings.Cut(string(r.Value), " ")
			if number != fmt.Sprint(r.Offset) {
				w.t.Fatalf("%s: record %s of %s is at offset %d of partition %d", b, number, topic, r.Offset, r.Partition)
			}
			held[r.Partition] = append(held[r.Partition], int(r.Offset))
		})
	}
	return starts, held
}

// startsBy returns a broker's log start offsets. It retries until the broker knows that it leads all partitions.
func (w *trimming) startsBy(b *cluster.Node, topic string) (starts []int64) {
	w.t.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	reqTopic := kmsg.NewListOffsetsRequestTopic()
	reqTopic.Topic = topic
	for p := range trimPartitions {
		one := kmsg.NewListOffsetsRequestTopicPartition()
		one.Partition, one.Timestamp = int32(p), -2 // the earliest offset
		reqTopic.Partitions = append(reqTopic.Partitions, one)
	}
	req.Topics = append(req.Topics, reqTopic)
	w.Eventually(fmt.Sprintf("%s leads %s", b, topic), func(ctx context.Context) error {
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
func (w *trimming) checkContiguous(topic string, minimum int64) {
	w.t.Helper()
	for _, b := range w.Brokers {
		starts, held := w.readBy(b, topic)
		for p, offsets := range held {
			if starts[p] < minimum || int64(offsets[0]) != starts[p] || len(offsets) != w.written[topic]-offsets[0] {
				w.t.Errorf("%s, partition %d of %s: starts at %d, want at least %d; read %d records from offset %d, of %d written", b, p, topic, starts[p], minimum,
					len(offsets), offsets[0], w.written[topic])
			}
		}
	}
}

// checkCompacted reads a topic from each broker, and checks that the log was compacted and that every key has its latest value.
func (w *trimming) checkCompacted(topic string) {
	w.t.Helper()
	for _, b := range w.Brokers {
		_, held := w.readBy(b, topic)
		for p, offsets := range held {
			if !slices.IsSorted(offsets) || len(offsets) >= w.written[topic] {
				w.t.Errorf("%s, partition %d of %s: %d of %d records are left", b, p, topic, len(offsets), w.written[topic])
			}
			for i := w.written[topic] - trimKeys; i < w.written[topic]; i++ {
				if !slices.Contains(offsets, i) {
					w.t.Errorf("%s, partition %d of %s: the latest value of key %d is lost", b, p, topic, i%trimKeys)
				}
			}
		}
	}
}

// bases returns the base offsets of a partition's segments on a broker.
func (w *trimming) bases(b *cluster.Node, topic string, partition int) (all []int) {
	w.t.Helper()
	names, err := filepath.Glob(filepath.Join(b.DataDir(), fmt.Sprintf("%s-%d", topic, partition), "*.log"))
	if err != nil {
		w.t.Fatal(err)
	}
	for _, name := range names {
		base, err := strconv.Atoi(strings.TrimSuffix(filepath.Base(name), ".log"))
		if err != nil {
			w.t.Fatal(err)
		}
		all = append(all, base)
	}
	slices.Sort(all)
	return all
}

// awaitLogStart waits until none of the brokers has a segment of the topic with a base offset below from.
func (w *trimming) awaitLogStart(topic string, from int, brokers ...*cluster.Node) {
	w.t.Helper()
	w.Eventually(fmt.Sprintf("no segment of %s below %d", topic, from), func(context.Context) error {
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
func (w *trimming) awaitSizes(what, topic string, brokers []*cluster.Node, rule func(sizes []int64) bool) {
	w.t.Helper()
	w.Eventually(topic+" is "+what, func(context.Context) error {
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
func (w *trimming) sizes(b *cluster.Node, topic string, partition int) (all []int64) {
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
func (w *trimming) awaitCompacted(topic string, brokers []*cluster.Node) {
	w.t.Helper()
	w.awaitSizes("compacted", topic, brokers, func(sizes []int64) bool { return sum(sizes[:len(sizes)-1]) < trimSegment/2 })
}

// awaitRetained waits until size-based retention of one segment has nothing more to delete, so that the log start offsets are stable.
func (w *trimming) awaitRetained(topic string, brokers []*cluster.Node) {
	w.t.Helper()
	w.awaitSizes("within its retention size", topic, brokers, func(sizes []int64) bool { return sum(sizes[1:]) < trimSegment })
}

// without calls do while a broker is down and out of every ISR.
func (w *trimming) without(b *cluster.Node, topic string, do func()) {
	w.t.Helper()
	b.Kill()
	cluster.AwaitISR(w.ctx, w.t, w.Admin(), topic, 2)
	do()
	b.Start(w.t)
	cluster.AwaitISR(w.ctx, w.t, w.Admin(), topic, 3)
}

// TestTrimmedReplicas checks that every replica that later becomes the leader lacks exactly the records that DeleteRecords, retention and compaction
// removed. This includes a replica that was down at the time, and one whose log ends before the leader's log start offset and must restart there
// (OFFSET_OUT_OF_RANGE). The test takes 6 s.
func TestTrimmedReplicas(t *testing.T) {
	t.Parallel()
	w := startTrimming(t)
	late := w.Brokers[2]
	w.create("deleted")
	w.fill("deleted", 300)
	w.without(late, "deleted", func() {
		w.fill("deleted", 100)
		to := kadm.Offsets{}
		for p := range trimPartitions {
			to.Add(kadm.Offset{Topic: "deleted", Partition: int32(p), At: 350})
		}
		deleteRecords(w.ctx, t, w.Admin(), to)
	})
	w.awaitLogStart("deleted", 301, late) // The log starts with the batch that contains offset 350.
	w.fill("deleted", 50)
	w.checkContiguous("deleted", 350)

	// Test size-based retention on logs whose segments start at different offsets on each broker.
	if _, err := w.Admin().AlterTopicConfigs(w.ctx,
		[]kadm.AlterConfig{{Name: "retention.bytes", Value: kadm.StringPtr(fmt.Sprint(trimSegment))}}, "deleted"); err != nil {
		t.Fatal(err)
	}
	w.fill("deleted", 300)
	w.awaitRetained("deleted", w.Brokers)
	w.checkContiguous("deleted", 450)

	w.create("compacted", "cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0.01")
	w.without(late, "compacted", func() {
		w.fill("compacted", 400)
		w.awaitCompacted("compacted", w.Brokers[:2])
	})
	w.checkCompacted("compacted")
	w.fill("compacted", 200)
	w.awaitCompacted("compacted", w.Brokers)
	w.checkCompacted("compacted")
}
