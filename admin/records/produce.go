package records

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawoffsets"
)

// Produce holds the options for Write.
//
// Producing uses franz-go because it is idempotent. A retry by kafka-go's Writer can write a batch twice.
type Produce struct {
	// Topic is the topic for records that do not specify one.
	Topic string
	// Partition is the partition for all records. -1 partitions by key, as the Java client does (murmur2).
	Partition int32
	// Placed uses the partition that is set in each record.
	Placed bool
	// Acks is none, leader or all. With all, the producer is idempotent: a retry after a lost response neither duplicates nor reorders records.
	Acks string
	// Compression is none, gzip, snappy, lz4 or zstd.
	Compression string
	// MaxBytes limits the size of one record. The broker also enforces message.max.bytes.
	MaxBytes int64
	// CreateTopics allows the broker to create missing topics, if its configuration permits.
	CreateTopics bool
}

// readAhead is the number of records that are read ahead of the client.
const readAhead = 1000

// produceMemory limits the bytes of unacknowledged records. The limit is raised if one record needs more.
const produceMemory = 64 << 20

// usualBatchBytes limits a batch until a record needs more. The client fills batches up to its limit, so the limit must be below the default of
// max.message.bytes.
const usualBatchBytes = 1_000_000

var acks = map[string]kgo.Acks{"none": kgo.NoAck(), "leader": kgo.LeaderAck(), "all": kgo.AllISRAcks()}

var compressions = map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}

// options returns the options of the producer client, which records retriable errors in rejections.
func (p *Produce) options(access conn.Access, rejections *produceErrors) ([]kgo.Opt, error) {
	required, ok := acks[p.Acks]
	if !ok {
		return nil, fmt.Errorf("invalid acks %q: use none, leader or all", p.Acks)
	}
	codec, ok := compressions[p.Compression]
	if !ok {
		return nil, fmt.Errorf("invalid compression %q: use none, gzip, snappy, lz4 or zstd", p.Compression)
	}
	if p.MaxBytes < 1 || p.MaxBytes > 1<<30 {
		return nil, fmt.Errorf("invalid maximum record size %d: it must be between 1 and 2^30 bytes", p.MaxBytes)
	}
	options := access.Options(
		kgo.RequiredAcks(required), kgo.ProducerBatchCompression(codec),
		kgo.ProducerBatchMaxBytes(int32(min(p.MaxBytes+BatchOverhead, usualBatchBytes))), kgo.BrokerMaxWriteBytes(int32(max(100<<20, p.MaxBytes+2*BatchOverhead))),
		kgo.MaxBufferedBytes(max(produceMemory, 2*int(p.MaxBytes))),
		// The client's delivery timeout is not used, because it counts from the record's timestamp, which can be arbitrary. See producer.watch.
		kgo.ProducerLinger(0),
		// Nothing is produced after a failed record, so failing it cannot cause duplicates.
		kgo.AllowIdempotentProduceCancellation(),
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)), kgo.Dialer(rejections.dialer(p.Acks, access.Dial)),
	)
	if p.Acks != "all" {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	if p.CreateTopics {
		options = append(options, kgo.AllowAutoTopicCreation())
	}
	if p.Partition >= 0 || p.Placed {
		options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	return options, nil
}

// BatchOverhead is an upper bound on the size of a one-record batch without its key and value. It is also franz-go's minimum batch size.
//
// Unstable: BatchOverhead is exported only for kvorum's own packages.
const BatchOverhead = 512

// Write writes the records that next returns, until next returns io.EOF or ctx ends. It calls written for each acknowledged record, with its
// partition, offset and timestamp set, in order within a partition. Write stops at the first error. Records that were not passed to written may or
// may not be in the log.
func Write(ctx context.Context, cl connection.Cluster, p *Produce, next func() (*kgo.Record, error), written func(*kgo.Record) error) error {
	c := conn.Of(cl)
	var rejections produceErrors
	options, err := p.options(c.Access, &rejections)
	if err != nil {
		return err
	}
	if err := producible(ctx, c, p); err != nil {
		return err
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	producing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	w := &producer{Produce: p, client: client, written: written, rejections: &rejections, failed: make(chan struct{}), cancel: cancel}
	defer func() { w.client.Close() }() // abandons failed records
	if p.MaxBytes+BatchOverhead > usualBatchBytes {
		w.largeOptions = append(options, kgo.ProducerBatchMaxBytes(int32(p.MaxBytes)+BatchOverhead))
	}
	var watch sync.WaitGroup
	watch.Go(func() { w.watch(producing, c.Access.Timeout) })
	defer watch.Wait()
	defer cancel()
	reading, stop := context.WithCancel(ctx)
	defer stop()
	queue := make(chan *kgo.Record, readAhead)
	ended := make(chan error, 1)
	go func() { ended <- read(reading, next, queue) }()
	if err := w.all(ctx, producing, queue); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return nil // the reader may be blocked indefinitely; it ends with the process
	}
	return <-ended
}

// producible checks that the requested partition exists, before any input is read. It leaves a missing topic to the client, which retries in case the
// topic was just created.
func producible(ctx context.Context, c *conn.Cluster, p *Produce) error {
	if p.Topic == "" || p.Partition < 0 {
		return nil
	}
	within, cancel := c.Within(ctx)
	defer cancel()
	found, err := c.Admin.ListTopicsWithInternal(within, p.Topic)
	if err != nil {
		return fmt.Errorf("look up topic %s: %w", p.Topic, err)
	}
	if n := len(found[p.Topic].Partitions); n > 0 && int(p.Partition) >= n {
		return rawoffsets.NoPartition(p.Topic, p.Partition, n)
	}
	return nil
}

// producer holds the state of a Write call.
type producer struct {
	*Produce
	client  *kgo.Client
	written func(*kgo.Record) error
	// largeOptions are the options of a client for records that exceed usualBatchBytes. They are nil if client is such a client or none is allowed.
	largeOptions []kgo.Opt
	// rejections holds the last error that caused a retry.
	rejections *produceErrors
	once       sync.Once
	failed     chan struct{} // closed after err is set
	err        error
	cancel     context.CancelFunc // cancels calls that are blocked in the client

	mu      sync.Mutex // also guards changes of client
	topic   string     // topic of the last record
	waiting int        // unacknowledged records
	since   time.Time  // time of the last response, or when the first unacknowledged record was sent
}

func (w *producer) fail(err error) {
	w.once.Do(func() {
		w.err = err
		close(w.failed)
		w.cancel()
	})
}

// watch fails the call if records are pending and none has been acknowledged for timeout.
func (w *producer) watch(ctx context.Context, timeout time.Duration) {
	ticker := time.NewTicker(max(timeout/10, 10*time.Millisecond))
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		w.mu.Lock()
		waiting, late, client, topic := w.waiting, w.waiting > 0 && time.Since(w.since) > timeout, w.client, w.topic
		w.mu.Unlock()
		if !late {
			continue
		}
		if err := deniedProducerID(ctx, client); err != nil {
			w.fail(w.explain(&kgo.Record{Topic: topic}, err))
		} else {
			w.fail(w.late(waiting, timeout))
		}
	}
}

// deniedProducerID returns the error if a broker has denied the client a producer ID. franz-go fails the buffered records then, but misses those of a topic
// whose first metadata it is still applying.
func deniedProducerID(ctx context.Context, client *kgo.Client) error {
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond) // The client has stored a denial, and needs no request.
	defer cancel()
	if _, _, err := client.ProducerID(ctx); errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return err
	}
	return nil
}

// late returns the error for records that timed out.
func (w *producer) late(waiting int, timeout time.Duration) error {
	records := "1 record was"
	if waiting != 1 {
		records = fmt.Sprintf("%d records were", waiting)
	}
	if why := w.rejections.why(); why != nil {
		return advice.Errorf(advice.WaitLonger, "%s not acknowledged within %v: %w", records, timeout, why)
	}
	return advice.Errorf(advice.WaitLonger, "%s not acknowledged: no response within %v: check that the partition leaders are available", records, timeout)
}

// sent counts a record as unacknowledged.
func (w *producer) sent(topic string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiting, w.topic = w.waiting+1, topic; w.waiting == 1 {
		w.since = time.Now()
	}
}

// responded counts the response for a record.
func (w *producer) responded() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting, w.since = w.waiting-1, time.Now()
}

// all produces the queued records and waits for their acknowledgments. If ctx ends, the records that were already passed to the client are still
// flushed.
func (w *producer) all(ctx, producing context.Context, queue <-chan *kgo.Record) error {
	for more := true; more; {
		select {
		case r, ok := <-queue:
			if more = ok; ok {
				w.write(producing, r)
			}
		case <-ctx.Done():
			more = false
		case <-w.failed:
			return w.err
		}
	}
	err := w.client.Flush(producing) // a failure cancels the flush
	select {
	case <-w.failed:
		return w.err
	default:
		return err
	}
}

// write passes a record to the client. It blocks while the client's buffer is full.
func (w *producer) write(ctx context.Context, r *kgo.Record) {
	if !w.Placed {
		r.Partition = max(w.Partition, 0)
	}
	if r.Topic == "" {
		r.Topic = w.Topic
	}
	if int64(len(r.Key)+len(r.Value)) > w.MaxBytes {
		w.fail(w.explain(r, kerr.MessageTooLarge))
		return
	}
	if err := w.makeRoomFor(ctx, r); err != nil {
		w.fail(err)
		return
	}
	w.sent(r.Topic)
	w.client.Produce(ctx, r, func(r *kgo.Record, err error) { // callbacks run serially
		w.responded()
		select {
		case <-w.failed:
			return
		default:
		}
		if err == nil {
			err = w.written(r)
		} else {
			err = w.explain(r, err)
		}
		if err != nil {
			w.fail(err)
		}
	})
}

// makeRoomFor replaces the client if a record may not fit in its batches. The earlier records are acknowledged first, which preserves their order.
func (w *producer) makeRoomFor(ctx context.Context, r *kgo.Record) error {
	size := BatchOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value) + 2*binary.MaxVarintLen32
	}
	if w.largeOptions == nil || size <= usualBatchBytes {
		return nil
	}
	if err := cmp.Or(w.client.Flush(ctx), ctx.Err()); err != nil { // A failed record cancels ctx.
		return err
	}
	large, err := kgo.NewClient(w.largeOptions...)
	if err == nil {
		w.client.Close()
		w.mu.Lock()
		defer w.mu.Unlock()
		w.client, w.largeOptions = large, nil
	}
	return err
}

// explain returns an actionable error for a record that was not acknowledged.
func (w *producer) explain(r *kgo.Record, err error) error {
	denied := "authorization failed: producing requires the WRITE permission on topic " + r.Topic
	switch {
	case errors.Is(err, kerr.MessageTooLarge) && errors.Is(w.rejections.why(), kerr.MessageTooLarge): // The broker's limit, not MaxBytes.
		return brokererror.FromBroker(kerr.MessageTooLarge,
			fmt.Sprintf("the batch with a record of %d bytes exceeds the max.message.bytes of topic %s", len(r.Key)+len(r.Value), r.Topic), err)
	case errors.Is(err, kerr.MessageTooLarge):
		return advice.Errorf(advice.SendLarger, "a record of %d bytes for topic %s exceeds the limit of %d bytes or the topic's max.message.bytes",
			len(r.Key)+len(r.Value), r.Topic, w.MaxBytes)
	case errors.Is(err, kerr.InvalidTopicException):
		return fmt.Errorf("invalid topic name %q", r.Topic)
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return advice.Errorf(advice.CreateTopic, "topic %s does not exist", r.Topic)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return brokererror.FromBroker(kerr.TopicAuthorizationFailed, denied, err)
	case errors.Is(err, kerr.ClusterAuthorizationFailed): // InitProducerId fails with this code if the principal may write to no topic.
		return brokererror.FromBroker(kerr.ClusterAuthorizationFailed, denied, err)
	case w.Partition >= 0:
		return fmt.Errorf("a record for %s-%d was not acknowledged: %w", r.Topic, w.Partition, w.rejections.withMessage(err))
	}
	return fmt.Errorf("a record for topic %s was not acknowledged: %w", r.Topic, w.rejections.withMessage(err))
}

// read sends the records from next to the queue and then closes the queue.
func read(ctx context.Context, next func() (*kgo.Record, error), queue chan<- *kgo.Record) error {
	defer close(queue)
	for {
		r, err := next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read records: %w", err)
		}
		select {
		case queue <- r:
		case <-ctx.Done():
			return nil
		}
	}
}
