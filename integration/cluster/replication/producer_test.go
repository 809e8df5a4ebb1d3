//go:build processes

package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// producer is an idempotent acks=all producer that writes numbers to all partitions of a topic until it is stopped. It has one record in flight per
// partition.
type producer struct {
	t      *testing.T
	client *kgo.Client
	topic  string
	stop   context.CancelFunc
	done   sync.WaitGroup

	mu   sync.Mutex
	sent [][]attempt // by partition, in send order
	n    int         // number of acknowledged records
	gap  time.Duration
}

// attempt is a record that was sent. An unacknowledged record may or may not be in the log.
type attempt struct {
	value string
	acked bool
}

// startProducer starts producing.
func startProducer(t *testing.T, seeds []string, topic string, partitions int) *producer {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	p := &producer{t: t, topic: topic, stop: cancel, sent: make([][]attempt, partitions)}
	p.client = newClient(t, kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RequiredAcks(kgo.AllISRAcks()))
	for n := range partitions {
		p.done.Go(func() { p.produce(ctx, n) })
	}
	return p
}

func (p *producer) produce(ctx context.Context, partition int) {
	for n := 0; ctx.Err() == nil; n++ {
		value := strconv.Itoa(n)
		r := &kgo.Record{Topic: p.topic, Partition: int32(partition), Value: []byte(value)}
		start := time.Now()
		// Retry until the record is written, so that the order is known.
		err := p.client.ProduceSync(context.WithoutCancel(ctx), r).FirstErr()
		if gaveUp := new(kgo.ErrFirstReadEOF); err != nil && !errors.As(err, &gaveUp) {
			p.t.Errorf("record %d of partition %d: %v", n, partition, err)
			return
		}
		// If a killed broker closes a connection before the first response, the client assumes a protocol mismatch and gives up on the record.
		p.mu.Lock()
		p.sent[partition] = append(p.sent[partition], attempt{value, err == nil})
		if err == nil {
			p.n++
			p.gap = max(p.gap, time.Since(start))
		}
		p.mu.Unlock()
	}
}

// written returns the number of acknowledged records.
func (p *producer) written() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.n
}

// more waits until n more records are acknowledged.
func (p *producer) more(ctx context.Context, n int) {
	p.t.Helper()
	from := p.written()
	cluster.Eventually(ctx, p.t, "more records", func(context.Context) error {
		if now := p.written(); now < from+n && !p.t.Failed() {
			return fmt.Errorf("%d of %d more records are acknowledged", now-from, n)
		}
		return nil
	})
}

// finish stops the producer and reads all records back. Each partition must hold the acknowledged numbers once and in order. The only other records
// allowed are the ones that the client gave up on.
func (p *producer) finish(ctx context.Context, seeds []string) {
	p.t.Helper()
	p.stop()
	p.done.Wait()
	p.t.Logf("%d records acknowledged, maximum latency %v", p.written(), p.gap.Round(time.Millisecond))
	c := newClient(p.t, kgo.SeedBrokers(seeds...), kgo.ConsumeTopics(p.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	got := make([][]string, len(p.sent))
	ctx, cancel := context.WithTimeout(ctx, cluster.WaitTimeout)
	defer cancel()
	for !p.readAll(got) {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			p.t.Fatalf("read back %d records: %v", p.written(), err)
		}
		fetches.EachRecord(func(r *kgo.Record) { got[r.Partition] = append(got[r.Partition], string(r.Value)) })
	}
	for n := range got {
		i := 0
		for _, a := range p.sent[n] {
			switch {
			case i < len(got[n]) && got[n][i] == a.value:
				i++
			case a.acked:
				p.t.Fatalf("partition %d: acknowledged record %s is not at position %d; nearby records: %v", n, a.value,
					i, got[n][max(0, i-3):min(i+3, len(got[n]))])
			}
		}
		if i < len(got[n]) {
			p.t.Errorf("partition %d has unexpected records %v", n, got[n][i:min(i+5, len(got[n]))])
		}
	}
}

// readAll reports whether got includes the last acknowledged record of every partition.
func (p *producer) readAll(got [][]string) bool {
	for n, sent := range p.sent {
		last := len(sent) - 1
		for last >= 0 && !sent[last].acked {
			last--
		}
		if last >= 0 && !slices.Contains(got[n], sent[last].value) {
			return false
		}
	}
	return true
}
