//go:build processes

package zookeeper

import (
	"context"
	"encoding/binary"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// load is an idempotent producer that sends one numbered record per millisecond with acks=all, without waiting for acknowledgements.
type load struct {
	client *kgo.Client
	stop   context.CancelFunc
	done   sync.WaitGroup

	mu      sync.Mutex
	acked   map[uint64]bool
	errs    []error
	last    time.Time     // time of the last acknowledgement
	longest time.Duration // longest interval between acknowledgements since the last call to gap
	maxGap  time.Duration // longest interval between acknowledgements overall
}

func startLoad(t *testing.T, c *Cluster, topic string) *load {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	l := &load{client: c.Client(t, kgo.DefaultProduceTopic(topic), kgo.RecordDeliveryTimeout(2*time.Minute)), stop: cancel,
		acked: map[uint64]bool{}, last: time.Now()}
	l.done.Go(func() {
		ticks := time.NewTicker(time.Millisecond)
		defer ticks.Stop()
		for n := uint64(0); ctx.Err() == nil; n++ {
			l.client.Produce(context.WithoutCancel(ctx), &kgo.Record{Value: binary.BigEndian.AppendUint64(nil, n)},
				func(_ *kgo.Record, err error) { l.note(n, err) })
			<-ticks.C
		}
		_ = l.client.Flush(context.WithoutCancel(ctx)) // errors are reported per record
	})
	t.Cleanup(func() { cancel(); l.client.Close(); l.done.Wait() }) // if the test failed, the brokers may be gone
	return l
}

func (l *load) note(n uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.errs = append(l.errs, err)
		return
	}
	l.acked[n] = true
	now := time.Now()
	l.longest, l.last = max(l.longest, now.Sub(l.last)), now
	l.maxGap = max(l.maxGap, l.longest)
}

// gap returns the longest time without an acknowledgement since the last call.
func (l *load) gap() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	longest := max(l.longest, time.Since(l.last))
	l.longest, l.maxGap = 0, max(l.maxGap, longest)
	return longest
}

// state returns the numbers of acknowledged and failed records, and the longest gap since the last call to gap.
func (l *load) state() (acked, failed int, gap time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked), len(l.errs), max(l.longest, time.Since(l.last))
}

// loadResult summarizes what happened to the records of a load.
type loadResult struct {
	acked, lost, duplicated int
	errs                    []error
	longest                 time.Duration // longest time without an acknowledgement
}

// end stops the load and reads all records back.
func (l *load) end(ctx context.Context, t *testing.T, c *Cluster, topic string) loadResult {
	t.Helper()
	l.gap()
	l.stop()
	l.done.Wait()
	seen := readBack(ctx, t, c, topic)
	v := loadResult{acked: len(l.acked), errs: l.errs, longest: l.maxGap}
	for n := range l.acked {
		if seen[n] == 0 {
			v.lost++
		}
	}
	for _, times := range seen {
		if times > 1 {
			v.duplicated++
		}
	}
	return v
}

// readBack consumes a topic to its end and counts how often each record number occurs.
func readBack(ctx context.Context, t *testing.T, c *Cluster, topic string, opts ...kgo.Opt) map[uint64]int {
	t.Helper()
	reader := c.Client(t, append(opts, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.KeepControlRecords())...)
	ends, err := kadm.NewClient(reader).ListEndOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	left := map[int32]int64{} // end offsets of the partitions that are not fully consumed yet
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[o.Partition] = o.Offset
		}
	})
	seen := map[uint64]int{}
	ctx, cancel := context.WithTimeout(ctx, 2*timeout)
	defer cancel()
	for len(left) > 0 {
		fetches := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("timed out consuming %s up to offsets %v", topic, left)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() { // control records are transaction markers
				seen[binary.BigEndian.Uint64(r.Value)]++
			}
			if end, ok := left[r.Partition]; ok && r.Offset+1 >= end {
				delete(left, r.Partition)
			}
		})
	}
	return seen
}
