//go:build linux

package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/internal/clock"
)

const (
	sendInterval = 300 * time.Millisecond
	pollInterval = time.Second
	// DeliveryTimeout ends a producer that retries for too long. It must be shorter than the scaled producer.id.expiration.ms, after which a retry
	// can be a duplicate.
	DeliveryTimeout = age.Day / 2
)

// Sessions returns a task that runs one client after another, each for a random time. The cluster must expire what they leave behind.
func Sessions(r *rand.Rand, session func(context.Context, *rand.Rand)) func(context.Context) {
	return func(ctx context.Context) {
		for clock.Sleep(ctx, sendInterval) {
			limited, cancel := context.WithTimeout(ctx, plan.Pick(r, age.Day/3, age.Day, 2*age.Week))
			session(limited, r)
			cancel()
		}
	}
}

// producerOptions keep the client from hiding a sequence error by starting a new epoch, which could duplicate records.
func producerOptions(r *rand.Rand) []kgo.Opt {
	return []kgo.Opt{
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.StopProducerOnDataLossDetected(),
		kgo.ProducerBatchCompression(plan.Pick(r, kgo.NoCompression(), kgo.NoCompression(), kgo.SnappyCompression(), kgo.Lz4Compression())),
	}
}

// produce does not wait for acknowledgments, so that several requests are in flight when a leader fails.
func (t *Topic) produce(ctx context.Context, r *rand.Rand) {
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	s := sender{client: t.Cluster.NewClient(producerOptions(r)...), producer: &history.Producer{Name: "an idempotent producer"}, rand: r}
	defer s.client.Close()
	for clock.Sleep(ctx, sendInterval) {
		p := plan.Pick(r, t.Model.Partitions()...)
		for range 1 + r.IntN(4) {
			overdue := time.AfterFunc(DeliveryTimeout, giveUp)
			s.send(ctx, t, p, func(err error) {
				if overdue.Stop(); err != nil && ctx.Err() == nil {
					t.Cluster.Site.Timeline.Note("producer", "%v: %v", p, err)
					giveUp()
				}
			})
		}
	}
}

type sender struct {
	client      *kgo.Client
	producer    *history.Producer
	transaction *history.Transaction
	rand        *rand.Rand
}

func (s sender) send(ctx context.Context, t *Topic, p *history.Partition, done func(error)) {
	record := history.Record{Timestamp: time.Now().Truncate(time.Millisecond)}
	record.Key, record.Value = t.nextRecord(s.rand, p.Index, s.transaction == nil)
	id := p.Sending(record, s.producer, s.transaction)
	s.client.Produce(ctx, &kgo.Record{
		Topic: t.Name, Partition: p.Index, Key: []byte(record.Key), Value: record.Value, Timestamp: record.Timestamp,
		Headers: []kgo.RecordHeader{{Key: "id", Value: fmt.Append(nil, id)}},
	}, func(sent *kgo.Record, err error) {
		if err == nil {
			p.Acknowledged(id, history.Offset(sent.Offset))
		}
		done(err)
	})
}

// nextRecord returns a nil value for a tombstone.
func (t *Topic) nextRecord(r *rand.Rand, partition int32, mayMove bool) (key string, value []byte) {
	if t.bulk() {
		return t.nextBulkRecord(r)
	}
	key, tombstone := t.keys.next(r, partition, mayMove)
	if tombstone {
		return key, nil
	}
	return key, newValue(r, !t.Compacted)
}

func newValue(r *rand.Rand, mayBeLarge bool) []byte {
	size := 1 + r.IntN(400)
	if mayBeLarge && r.IntN(200) == 0 {
		size *= 400
	}
	value := make([]byte, size)
	for i := range value {
		value[i] = 'a' + byte(r.IntN(4))
	}
	return value
}

// RecordOf converts a record that was read from a Topic. If it has no valid ID, the model reports it.
func RecordOf(r *kgo.Record) history.Record {
	record := history.Record{Offset: history.Offset(r.Offset), Key: string(r.Key), Value: r.Value, Timestamp: r.Timestamp}
	if len(r.Headers) == 1 {
		if id, err := strconv.ParseInt(string(r.Headers[0].Value), 10, 64); err == nil {
			record.ID = history.ID(id)
		}
	}
	return record
}

// keyWindow selects keys from a range that moves. A key that has left the range is never written again, so that no later record hides the loss
// of its last value or its tombstone.
type keyWindow struct {
	mu    sync.Mutex
	first map[int32]int // by partition
}

const (
	windowKeys = 12
	// One in survivorRate keys leaves the range without a tombstone.
	survivorRate = 20
)

func (k *keyWindow) next(r *rand.Rand, partition int32, mayMove bool) (key string, tombstone bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.first == nil {
		k.first = map[int32]int{}
	}
	first := k.first[partition]
	if mayMove && r.IntN(8) == 0 {
		k.first[partition]++
		return fmt.Sprint("k", first), first%survivorRate != 0
	}
	return fmt.Sprint("k", first+r.IntN(windowKeys)), r.IntN(20) == 0
}

// consume reads the topic from its start or its end, and checks what the leaders serve during faults.
func (t *Topic) consume(ctx context.Context, random *rand.Rand) {
	reader, level, check := "a read_committed consumer", kgo.ReadCommitted(), (*history.Partition).Consumed
	if random.IntN(4) == 0 {
		reader, level, check = "a read_uncommitted consumer", kgo.ReadUncommitted(), (*history.Partition).Stored
	}
	start, fromStart := kgo.NewOffset().AtEnd(), random.IntN(4) == 0
	if fromStart {
		start = start.AtStart()
	}
	client := t.Cluster.NewClient(kgo.ConsumeTopics(t.Name), kgo.FetchIsolationLevel(level),
		kgo.ConsumeStartOffset(start), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	next := map[int32]history.Offset{}
	for fetches := range Polls(ctx, client) {
		if t.Disposable && slices.ContainsFunc(fetches, t.isFromNamesake) { // A mirrored topic has another ID in each cluster.
			t.Cluster.Site.Timeline.Note("consumer", "%s: a broker with outdated metadata has served another topic with that name", t.Name)
			return
		}
		partitions := t.Model.Partitions()
		for _, r := range fetches.Records() {
			p, record := partitions[r.Partition], RecordOf(r)
			check(p, reader, record)
			if from, started := next[r.Partition]; started || fromStart {
				CheckSkipped(t.Cluster, p, reader, from, record.Offset)
			}
			next[r.Partition] = record.Offset + 1
		}
	}
}

// isFromNamesake reports whether a fetch has read another topic ID. A broker that has not replayed a deletion still maps the name to the deleted topic.
func (t *Topic) isFromNamesake(f kgo.Fetch) bool {
	return slices.ContainsFunc(f.Topics, func(read kgo.FetchTopic) bool { return read.TopicID != [16]byte{} && read.TopicID != t.ID })
}

// CheckSkipped checks that a consumer was right to receive nothing from one offset up to another, which is exclusive.
func CheckSkipped(c *site.Cluster, p *history.Partition, reader string, from, to history.Offset) {
	if from < to && !c.MayHaveGaps(p.String()) {
		p.Skipped(reader, from, to, time.Now())
	}
}
