//go:build processes

package corruption

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
)

// The names of the topics specify what happens to them. All have idempotent, committed and aborted records.
const (
	trimmed   = "trimmed"   // DeleteRecords removes a part of the first segment.
	flushed   = "flushed"   // It has flush.messages=1, so it uses the write-ahead log.
	compacted = "compacted" // Compaction removes records and their tombstones.
	retained  = "retained"  // It is deleted before the damage, and restored afterwards.
	tiered    = "tiered"    // It is trimmed, and its first segment is only in the bucket.
	stray     = "stray"     // Its replicas on one node become stray logs.
)

// segmentAge is segment.ms. The workload rolls a segment by advancing its timestamps. They are in the future, so that transaction markers affect neither the
// rolls nor the searches by timestamp.
const segmentAge = time.Hour

// topic is a topic, its producers and its acknowledged records.
type topic struct {
	f          *fixture
	name       string
	id         [16]byte
	partitions []*partition
	compacts   bool

	plain, committer, aborter *kgo.Client
	clock                     time.Time
	serial                    int
}

type partition struct {
	topic      *topic
	index      int32
	replicas   []int32
	start      int64
	localStart int64    // Earlier records are only in the bucket.
	records    []record // from start on
}

type record struct {
	*kgo.Record
	aborted bool // It is also set while the transaction is open.
}

func (p *partition) String() string { return fmt.Sprintf("%s-%d", p.topic.name, p.index) }

func (p *partition) dir(n *cluster.Node) string { return filepath.Join(n.DataDir(), p.String()) }

func partitionsOf(topics ...*topic) (all []*partition) {
	for _, to := range topics {
		all = append(all, to.partitions...)
	}
	return all
}

// createTopic creates a topic with the given replicas for each partition.
func (f *fixture) createTopic(name string, assignment ...[]int32) *topic {
	f.t.Helper()
	configs := map[string]*string{
		"segment.ms": new(fmt.Sprint(segmentAge.Milliseconds())), "message.timestamp.after.max.ms": new(fmt.Sprint(1000 * segmentAge.Milliseconds())),
	}
	maps.Copy(configs, map[string]map[string]*string{
		flushed:   {"flush.messages": new("1")},
		compacted: {"delete.retention.ms": new("1"), "min.cleanable.dirty.ratio": new("0")},
	}[name])
	cluster.TopicSpec{Name: name, Assignment: assignment, Configs: configs}.CreateAt(f.ctx, f.t, f.Brokers[0].Client)
	to := &topic{f: f, name: name, clock: time.Now().Add(segmentAge).Truncate(time.Millisecond)}
	for i, replicas := range assignment {
		to.partitions = append(to.partitions, &partition{topic: to, index: int32(i), replicas: replicas})
	}
	f.Eventually("the ID of "+name, func(ctx context.Context) error {
		topics, err := f.Admin().ListTopics(ctx, name)
		to.id = topics[name].ID
		return errors.Join(err, topics.Error())
	})
	producer := func(options ...kgo.Opt) *kgo.Client {
		return f.NewClient(append(options, kgo.DefaultProduceTopic(name), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing(),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.StopProducerOnDataLossDetected(), kgo.TransactionTimeout(15*time.Minute))...)
	}
	to.plain, to.committer, to.aborter = producer(), producer(kgo.TransactionalID(name+"-committer")), producer(kgo.TransactionalID(name+"-aborter"))
	return to
}

// send writes one record per key to every partition.
func (to *topic) send(producer *kgo.Client, tombstones bool, keys ...string) {
	to.f.t.Helper()
	ctx, cancel := context.WithTimeout(to.f.ctx, healTimeout)
	defer cancel()
	results := kgo.AbortingFirstErrPromise(producer)
	for _, key := range keys {
		to.clock, to.serial = to.clock.Add(time.Second), to.serial+1
		for _, p := range to.partitions {
			r := &kgo.Record{Partition: p.index, Key: []byte(key), Timestamp: to.clock}
			if !tombstones {
				r.Value = bytes.Repeat(fmt.Appendf(nil, "%5d/%5d;", p.index, to.serial), 125)
			}
			p.records = append(p.records, record{r, producer == to.aborter})
			producer.Produce(ctx, r, results.Promise())
		}
	}
	to.f.NoError(producer.Flush(ctx))
	to.f.NoError(results.Err())
}

// write writes a record that compaction retains, and one that the next call supersedes. Two calls fill one interval of the indexes.
func (to *topic) write(producer *kgo.Client) {
	to.f.t.Helper()
	to.send(producer, false, fmt.Sprint("unique-", to.serial), "latest")
}

func (to *topic) begin(producer *kgo.Client) {
	to.f.t.Helper()
	to.f.NoError(producer.BeginTransaction())
	to.write(producer)
}

func (to *topic) end(producer *kgo.Client) {
	to.f.t.Helper()
	to.f.NoError(producer.EndTransaction(to.f.ctx, producer == to.committer))
}

// writeMixed interleaves an aborted and a committed transaction with other records. If roll is true, the aborted transaction spans two segments.
func (to *topic) writeMixed(roll bool) {
	to.f.t.Helper()
	to.begin(to.aborter)
	if roll {
		to.roll()
	} else {
		to.write(to.plain)
	}
	to.begin(to.committer)
	to.end(to.aborter)
	to.write(to.plain)
	to.end(to.committer)
	to.write(to.plain)
}

// roll writes into a new segment, at the same offset on every replica. A busy broker postpones a roll by age, so this one is also due by size.
func (to *topic) roll() {
	to.f.t.Helper()
	to.clock = to.clock.Add(2 * segmentAge)
	to.setSegmentBytes("4000") // This is enough for one write, but not for two.
	to.write(to.plain)
	to.setSegmentBytes("1073741824")
}

// setSegmentBytes returns once every broker with a replica has the new segment size.
func (to *topic) setSegmentBytes(value string) {
	to.f.t.Helper()
	const name = "internal.segment.bytes"
	to.f.setConfig(to.name, name, value)
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: to.name, ConfigNames: []string{name}}}
	var brokers []int32
	for _, p := range to.partitions {
		brokers = append(brokers, p.replicas...)
	}
	slices.Sort(brokers)
	for _, id := range slices.Compact(brokers) {
		to.f.Eventually(fmt.Sprintf("%s on broker %d", name, id), func(ctx context.Context) error {
			response, err := request.RequestWith(ctx, to.f.client.Broker(int(id)))
			if err != nil {
				return err
			}
			if got := response.Resources[0].Configs; len(got) != 1 || got[0].Value == nil || *got[0].Value != value {
				return fmt.Errorf("got %+v", got)
			}
			return nil
		})
	}
}

// fill writes four segments to each topic. It calls midway in the middle of the second and the last one.
func (f *fixture) fill(midway func(), topics ...*topic) {
	f.t.Helper()
	for _, to := range topics {
		if to.name == tiered {
			to.tier()
		}
	}
	for segment := range 4 {
		for _, to := range topics {
			if to.writeMixed(segment > 0); segment < 2 {
				to.send(to.plain, segment == 1, "deleted")
			} else if to.name == compacted {
				to.compact(segment == 3)
			}
		}
		if segment%2 == 0 {
			continue
		}
		midway()
		for _, to := range topics {
			if to.writeMixed(false); to.name == trimmed || to.name == tiered {
				to.trim()
			}
		}
	}
	f.NoError(f.verifyEverywhere(topics...))
}

// trim deletes the first two records of each partition.
func (to *topic) trim() {
	to.f.t.Helper()
	var offsets kadm.Offsets
	for _, p := range to.partitions {
		p.start, p.records = p.records[2].Offset, p.records[2:]
		offsets.AddOffset(to.name, p.index, p.start, -1)
	}
	to.f.Eventually("DeleteRecords", func(ctx context.Context) error {
		results, err := to.f.Admin().DeleteRecords(ctx, offsets)
		return errors.Join(err, results.Error())
	})
}

// compact enables compaction, and waits until every replica has removed the value of the deleted key. Only a later round purges the tombstone.
func (to *topic) compact(purge bool) {
	to.f.t.Helper()
	to.compacts = true
	to.f.setConfig(to.name, "cleanup.policy", "compact")
	for _, p := range to.partitions {
		for _, id := range p.replicas {
			to.f.Eventually("the compaction of "+p.String(), func(ctx context.Context) error {
				got, err := p.on(id).readAll(ctx, readUncommitted)
				if slices.ContainsFunc(got, func(r *kgo.Record) bool { return string(r.Key) == "deleted" && (purge || r.Value != nil) }) {
					return fmt.Errorf("broker %d still has the deleted key", id)
				}
				return err
			})
		}
	}
}

func (f *fixture) setConfig(topic, name, value string) {
	f.t.Helper()
	f.Eventually("a change of "+name, func(ctx context.Context) error {
		results, err := f.Admin().AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
		if err != nil {
			return err
		}
		return results[0].Err
	})
}
