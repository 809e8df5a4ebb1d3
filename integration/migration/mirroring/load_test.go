//go:build processes

package mirroring

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// loadedPartitions is the number of partitions of a topic that receive records. Any further partitions stay empty.
	loadedPartitions = 3
	// loadKeys is the number of distinct keys that a load writes.
	loadKeys = 20
	// loadPause is the pause between two writes of a producer.
	loadPause = 50 * time.Millisecond
)

var codecs = []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}

// serials makes every record value and transactional ID unique.
var serials atomic.Int64

// newRecords returns n records for each loaded partition.
func newRecords(topic string, n int) (records []*kgo.Record) {
	for i := range n * loadedPartitions {
		serial := serials.Add(1)
		records = append(records, &kgo.Record{
			Topic: topic, Partition: int32(i % loadedPartitions), Key: fmt.Append(nil, serial%loadKeys), Value: bytes.Repeat(fmt.Append(nil, serial, " "), 30),
			Headers: []kgo.RecordHeader{{Key: "serial", Value: fmt.Append(nil, serial)}},
		})
	}
	return records
}

// produce writes records with a client, and waits for their acknowledgment.
func (s *site) produce(client *kgo.Client, records ...*kgo.Record) {
	s.t.Helper()
	if err := client.ProduceSync(s.context(), records...).FirstErr(); err != nil {
		s.t.Fatalf("%s: produce to %s: %v", s.name, records[0].Topic, err)
	}
}

// write writes n records to each loaded partition, with a new producer.
func (s *site) write(topic string, n int, options ...kgo.Opt) {
	s.t.Helper()
	producer := s.NewClient(options...)
	defer producer.Close()
	s.produce(producer, newRecords(topic, n)...)
}

func transactional() []kgo.Opt {
	return []kgo.Opt{kgo.TransactionalID(fmt.Sprint("producer-", serials.Add(1))), kgo.TransactionTimeout(10 * time.Minute)}
}

// begin writes a record to each loaded partition in a transaction, and returns the producer with that transaction open.
func (s *site) begin(topic string) *kgo.Client {
	s.t.Helper()
	return s.beginWith(s.NewClient(transactional()...), topic)
}

// beginWith is like begin for an existing producer.
func (s *site) beginWith(producer *kgo.Client, topic string) *kgo.Client {
	s.t.Helper()
	s.Eventually("a transaction to begin", func(context.Context) error { return producer.BeginTransaction() })
	s.produce(producer, newRecords(topic, 1)...)
	return producer
}

// end commits or aborts a producer's transaction. The markers may not have been written yet when it returns.
func (s *site) end(producer *kgo.Client, how kgo.TransactionEndTry) {
	s.t.Helper()
	if err := producer.EndTransaction(s.context(), how); err != nil {
		s.t.Fatalf("%s: end a transaction: %v", s.name, err)
	}
}

// settledLogs is like logs, but waits until no transaction is open.
func (s *site) settledLogs(topic string) (logs []partitionLog) {
	s.t.Helper()
	s.Eventually("the transactions in "+topic+" to end", func(ctx context.Context) (err error) {
		logs, err = s.tryLogs(ctx, topic)
		for p, log := range logs {
			if open := log.openTransactions(); len(open) > 0 {
				err = fmt.Errorf("the producers %v have open transactions in partition %d", open, p)
			}
		}
		return err
	})
	return logs
}

// load is a set of producers that write through any fault of their cluster.
type load struct {
	site    *site
	stopped atomic.Bool
	running sync.WaitGroup
}

func (s *site) newLoad() *load {
	l := &load{site: s}
	s.t.Cleanup(l.stop)
	return l
}

// idempotent adds an idempotent producer.
func (l *load) idempotent(topic string) *load {
	return l.run(nil, func(ctx context.Context, producer *kgo.Client, _ int) error {
		return producer.ProduceSync(ctx, newRecords(topic, 3)...).FirstErr()
	})
}

// transactional adds a producer that aborts every third transaction.
func (l *load) transactional(topic string) *load {
	return l.run(transactional(), func(ctx context.Context, producer *kgo.Client, i int) error {
		if err := producer.BeginTransaction(); err != nil {
			return err
		}
		if err := producer.ProduceSync(ctx, newRecords(topic, 2)...).FirstErr(); err != nil {
			return err
		}
		return producer.EndTransaction(ctx, i%3 != 1)
	})
}

// run repeats a write until the load is stopped and the latest write has succeeded. After an error it continues with a new client, which also aborts the
// transaction that the error left open.
func (l *load) run(options []kgo.Opt, write func(ctx context.Context, producer *kgo.Client, i int) error) *load {
	t := l.site.t
	options = l.site.options(append(options, kgo.ProducerBatchCompression(codecs[serials.Add(1)%int64(len(codecs))]))...)
	l.running.Go(func() {
		for finished := false; !finished && t.Context().Err() == nil; {
			producer, err := kgo.NewClient(options...)
			if err != nil {
				t.Error(err)
				return
			}
			release := context.AfterFunc(t.Context(), producer.Close) // An idempotent write in flight ignores its context.
			for i := 0; err == nil && !finished; i++ {
				err = write(t.Context(), producer, i)
				finished = err == nil && l.stopped.Load()
				time.Sleep(loadPause)
			}
			if release() {
				producer.Close()
			}
		}
	})
	return l
}

// stop waits until the producers have finished their current writes, which requires an available cluster.
func (l *load) stop() {
	l.stopped.Store(true)
	l.running.Wait()
}

// ends returns the high watermark of each partition.
func (s *site) ends(topic string) (ends map[int32]kadm.ListedOffset) {
	s.t.Helper()
	s.Eventually("the end offsets of "+topic, func(ctx context.Context) error {
		listed, err := s.Admin().ListEndOffsets(ctx, topic)
		if ends = listed[topic]; len(ends) == 0 {
			return errors.Join(errors.New("the topic does not exist"), err)
		}
		return errors.Join(err, listed.Error())
	})
	return ends
}

// awaitBeyond waits until each loaded partition has a record at or after the given offset.
func (s *site) awaitBeyond(topic string, offsets map[int32]kadm.ListedOffset) {
	s.t.Helper()
	s.Eventually("new records in "+topic, func(context.Context) error {
		ends := s.ends(topic)
		for p := range int32(loadedPartitions) {
			if ends[p].Offset <= offsets[p].Offset {
				return fmt.Errorf("partition %d ends at offset %d, want more than %d", p, ends[p].Offset, offsets[p].Offset)
			}
		}
		return nil
	})
}

// awaitProgress waits until the destination has records that a running load writes to the source after this call.
func awaitProgress(source, destination *site, topic string) {
	source.t.Helper()
	destination.awaitBeyond(topic, source.ends(topic))
}
