//go:build processes

package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/broker"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testseeds"
	"kvorum/protocol/batch"
)

// smallWorkload is a workload of small requests. Each pair has its own partition, with a producer that sends one 200 B record per request at a fixed rate and
// a consumer that long-polls for the records. The workload generates 2 * pairs * rate requests per second.
type smallWorkload struct {
	topic string
	pairs int
	rate  int // records per second and pair
}

const smallValue = 200 // bytes

// smallTimeout is the request timeout, and smallWait is the maximum wait of a fetch.
const (
	smallTimeout = 30 * time.Second
	smallWait    = 500 * time.Millisecond // default fetch.max.wait.ms of the Java consumer
)

// cost is the result of one round of small requests.
type cost struct {
	perRequest float64 // CPU seconds of the node per request
	cores      float64 // CPU seconds of the node per second
	rate       float64 // completed requests per second
	took       []time.Duration
}

// run runs the workload on a node. The measurement starts after all consumers are fetching and lasts for the given duration.
func (s smallWorkload) run(t *testing.T, l target, length time.Duration) cost {
	t.Helper()
	createOn(t, l.bootstrap, s.topic, int32(s.pairs), 1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var counted atomic.Bool
	var requests, reading, acknowledged atomic.Int64
	var work sync.WaitGroup
	var mu sync.Mutex
	var took []time.Duration
	note := func(d time.Duration) {
		if !counted.Load() {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		took = append(took, d)
		acknowledged.Store(int64(len(took)))
	}
	for p := range s.pairs {
		work.Go(func() {
			c := smallClient{partition: int32(p), topic: s.topic, completed: &requests}
			if err := c.consume(ctx, l.bootstrap, func() { reading.Add(1) }); err != nil && ctx.Err() == nil {
				t.Errorf("consumer %d: %v", p, err)
				cancel()
			}
		})
		work.Go(func() {
			c := smallClient{partition: int32(p), topic: s.topic, completed: &requests}
			if err := c.produce(ctx, l.bootstrap, time.Second/time.Duration(s.rate), note); err != nil && ctx.Err() == nil {
				t.Errorf("producer %d: %v", p, err)
				cancel()
			}
		})
	}
	for ctx.Err() == nil && reading.Load() < int64(s.pairs) {
		time.Sleep(10 * time.Millisecond)
	}
	sleep(ctx, length/4)
	counted.Store(true)
	n, cpu, started := requests.Load(), l.cpuSeconds(t), time.Now()
	for sleep(ctx, length); ctx.Err() == nil && acknowledged.Load() == 0; {
		time.Sleep(time.Millisecond) // on a busy machine, wait for at least one acknowledgement
	}
	c := cost{cores: l.cpuSeconds(t) - cpu, rate: float64(requests.Load() - n)}
	seconds := time.Since(started).Seconds()
	counted.Store(false)
	cancel()
	work.Wait()
	if t.Failed() {
		t.FailNow()
	}
	c.perRequest = c.cores / c.rate
	c.cores, c.rate, c.took = c.cores/seconds, c.rate/seconds, took
	return c
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// smallClient is a minimal client with one connection. It uses little CPU time, because it shares the cores with the node.
type smallClient struct {
	topic     string
	partition int32
	completed *atomic.Int64
	conn      *broker.Conn
}

// produce sends one record per interval as an idempotent producer until ctx is done, and passes each latency to note.
func (c *smallClient) produce(ctx context.Context, address string, interval time.Duration, note func(time.Duration)) (err error) {
	if c.conn, err = broker.Dial(ctx, address, "bench"); err != nil {
		return err
	}
	defer c.conn.Close()
	id := kmsg.NewPtrInitProducerIDResponse()
	initReq := kmsg.NewPtrInitProducerIDRequest()
	initReq.Version = 4
	for err = kerr.CoordinatorLoadInProgress; kerr.IsRetriable(err); sleep(ctx, time.Millisecond) {
		// an Apache Kafka node that has just started returns retriable errors
		if err = c.conn.Call(initReq, id, smallTimeout); err == nil {
			err = kerr.ErrorForCode(id.ErrorCode)
		}
	}
	if err != nil {
		return err
	}
	req, resp := kmsg.NewPtrProduceRequest(), kmsg.NewPtrProduceResponse()
	req.Version, req.Acks, req.TimeoutMillis = 9, -1, int32(smallTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: c.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: c.partition}}}}
	part := &req.Topics[0].Partitions[0]
	records, value := batch.NewBuilder(batch.Compression{}), randomBytes(smallValue)
	next := time.Now().Add(testseeds.Duration(interval))
	for sequence := int32(0); ; sequence++ {
		if sleep(ctx, time.Until(next)); ctx.Err() != nil {
			return nil
		}
		next = next.Add(interval)
		records.Reset()
		records.SetProducer(kafka.ProducerID(id.ProducerID), id.ProducerEpoch, sequence, false)
		records.Add(time.Now().UnixMilli(), nil, value)
		part.Records = records.AppendTo(part.Records[:0], 0, -1)
		started := time.Now()
		if err := c.conn.Call(req, resp, smallTimeout); err != nil {
			return err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return errors.New("the Produce response does not contain exactly one partition")
		}
		if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); kerr.IsRetriable(err) && sequence == 0 {
			sequence-- // the node does not lead the partition yet
			continue
		} else if err != nil {
			return err
		}
		c.completed.Add(1)
		note(time.Since(started))
	}
}

// consume fetches from the partition with a fetch session, as standard clients do, until ctx is done.
func (c *smallClient) consume(ctx context.Context, address string, reading func()) (err error) {
	if c.conn, err = broker.Dial(ctx, address, "bench"); err != nil {
		return err
	}
	defer c.conn.Close()
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.PartitionMaxBytes = c.partition, 1<<20
	req, resp := kmsg.NewPtrFetchRequest(), kmsg.NewPtrFetchResponse()
	req.Version, req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 12, 0, 1, 50<<20
	req.SessionEpoch = -1 // no session until the partition exists
	req.Topics = []kmsg.FetchRequestTopic{{Topic: c.topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	for {
		last := ctx.Err() != nil
		if last {
			req.SessionEpoch, req.MaxWaitMillis, req.Topics = -1, 0, nil // close the session, because the node caches only 1,000
		}
		if err := errors.Join(c.conn.Call(req, resp, smallTimeout), kerr.ErrorForCode(resp.ErrorCode)); err != nil || last {
			return err
		}
		got := new(kmsg.FetchResponseTopicPartition) // an incremental response omits a partition without changes
		if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
			got = &resp.Topics[0].Partitions[0]
		}
		if err := kerr.ErrorForCode(got.ErrorCode); kerr.IsRetriable(err) && req.MaxWaitMillis == 0 {
			sleep(ctx, time.Millisecond) // the node does not lead the partition yet
			continue
		} else if err != nil {
			return err
		}
		if req.MaxWaitMillis == 0 {
			reading()
			req.MaxWaitMillis = int32(smallWait.Milliseconds())
		}
		if req.SessionID = resp.SessionID; req.SessionID == 0 {
			req.SessionEpoch = 0 // request a new session
		} else {
			req.SessionEpoch++
		}
		if len(got.RecordBatches) == 0 {
			continue
		}
		for rest := got.RecordBatches; len(rest) > 0; {
			v, after, err := batch.Next(rest)
			if err != nil {
				return fmt.Errorf("decode a fetched batch: %w", err)
			}
			req.Topics[0].Partitions[0].FetchOffset, rest = int64(v.EndOffset()), after
		}
		c.completed.Add(1)
	}
}
