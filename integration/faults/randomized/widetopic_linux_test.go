//go:build processes

package randomized

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
)

const (
	wideTopicName  = "wide"
	widePartitions = 24
	// bulkPartitions is the number of partitions that also receive large records. Their segments roll by size.
	bulkPartitions = 2
	largestRecord  = 600 << 10
	// mostLargeRecords limits the large records of one producer, so that hundreds of rounds fit in memory.
	mostLargeRecords = 4
	widePause        = 10 * time.Millisecond
)

// wideTopic is a topic with many partitions and small segments, which can be deleted and created again under the same name.
type wideTopic struct {
	*testbed
	admin        *kadm.Client
	history      *history.History // of the current incarnation
	incarnations int
	senders      int
	earlier      int // records acknowledged in earlier incarnations
}

func newWideTopic(s *testbed) *wideTopic {
	w := &wideTopic{testbed: s}
	client := w.client()
	s.t.Cleanup(client.Close)
	w.admin = kadm.NewClient(client)
	w.create()
	return w
}

func (w *wideTopic) create() {
	configs := map[string]*string{"segment.bytes": new("1048576"), "segment.ms": new("3000")}
	cluster.CreateTopic(w.ctx, w.t, w.admin, widePartitions, numBrokers, configs, wideTopicName)
	w.history = history.New()
	w.incarnations++
}

// recreate writes to the topic, deletes it and creates it again. The new partitions must not receive the records of the old ones.
func (w *wideTopic) recreate() {
	for range 2 { // The second record of each partition is in the write-ahead log.
		stop := w.start()
		stop()
	}
	command := "kvorum topic delete " + wideTopicName
	if w.incarnations%4 != 1 { // Brokers retain the logs of a topic that is not purged, which would slow down every later start.
		command += " --purge"
	}
	w.shell.Must(w.ctx, command)
	w.earlier = w.acknowledged()
	w.create()
}

// acknowledged returns the number of acknowledged records in all incarnations.
func (w *wideTopic) acknowledged() int {
	_, _, records := w.history.Counts()
	return w.earlier + records
}

// start runs a producer until stop is called. It returns once every partition has acknowledged a record.
func (w *wideTopic) start() (stop func()) {
	w.t.Helper()
	client := w.client(kgo.DefaultProduceTopic(wideTopicName), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.AllowIdempotentProduceCancellation())
	w.senders++
	p := &wideProducer{client: client, history: w.history, name: fmt.Sprint("wide", w.senders), random: rand.New(rand.NewPCG(w.random.Uint64(), 8))}
	return w.background("every partition of "+wideTopicName, func(ctx context.Context, served func()) {
		for partition := range widePartitions {
			p.send(ctx, partition, 1)
		}
		p.pending.Wait()
		served()
		p.run(ctx)
		client.Close()
		p.pending.Wait()
	})
}

// check reads the topic and stops the test if it differs from the history. No producer may be running.
func (w *wideTopic) check() {
	w.t.Helper()
	var ends kadm.ListedOffsets
	err := cluster.Until(w.ctx, recoveryTimeout, func(ctx context.Context) (err error) {
		if ends, err = w.admin.ListEndOffsets(ctx, wideTopicName); err == nil && len(ends[wideTopicName]) != widePartitions {
			return fmt.Errorf("%d of %d partitions are listed", len(ends[wideTopicName]), widePartitions)
		}
		return errors.Join(err, ends.Error())
	})
	if err != nil {
		w.t.Fatalf("list the end offsets of %s: %v\n%s", wideTopicName, err, w.report())
	}
	client := w.client(kgo.ConsumeTopics(wideTopicName), kgo.FetchMaxWait(100*time.Millisecond))
	defer client.Close()
	ctx, cancel := context.WithTimeout(w.ctx, recoveryTimeout)
	defer cancel()
	records, err := cluster.ReadRecords(ctx, client, ends[wideTopicName])
	if err != nil {
		w.t.Fatalf("%v\n%s", err, w.report())
	}
	if violations := w.history.CheckRecords(records); len(violations) > 0 {
		w.t.Fatalf("%d violations in %s, starting with:\n%s\n%s", len(violations), wideTopicName, strings.Join(violations[:min(len(violations), 20)], "\n"),
			w.report())
	}
}

// wideProducer sends numbered records to a wideTopic without waiting for their acknowledgements.
type wideProducer struct {
	client  *kgo.Client
	history *history.History
	name    string
	random  *rand.Rand
	sent    int
	pending sync.WaitGroup // records without an outcome
}

// run sends small records to random partitions, and a few large records.
func (p *wideProducer) run(ctx context.Context) {
	for large := 0; ctx.Err() == nil; time.Sleep(widePause) {
		for range 8 {
			p.send(ctx, p.random.IntN(widePartitions), p.random.IntN(1000))
		}
		if large < mostLargeRecords && p.random.IntN(4) == 0 {
			large++
			p.send(ctx, p.random.IntN(bulkPartitions), p.random.IntN(largestRecord))
		}
	}
}

// send sends a record whose key has the given size. The key has no zero bytes, so that a lost sector changes it.
func (p *wideProducer) send(ctx context.Context, partition, size int) {
	value := fmt.Sprintf("%s-%d", p.name, p.sent)
	p.sent++
	p.history.Sent(value)
	p.pending.Add(1)
	r := &kgo.Record{Partition: int32(partition), Key: []byte(strings.Repeat("k", size)), Value: []byte(value)}
	p.client.Produce(ctx, r, func(r *kgo.Record, err error) {
		defer p.pending.Done()
		if err == nil {
			p.history.Acked(value, history.Position{Partition: r.Partition, Offset: r.Offset})
		}
	})
}
