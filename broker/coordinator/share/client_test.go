package share

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/batcher"
	"kvorum/broker/coordinator/share/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// wire delivers requests to a coordinator, encoding and decoding both the request and the response.
type wire struct {
	to       *Coordinator
	requests *atomic.Int32
}

func (w wire) Close() {}

func (w wire) Do(ctx context.Context, q kmsg.Request) (kmsg.Response, error) {
	w.requests.Add(1)
	// The fake clock advances only when all callers are blocked, so concurrent calls queue behind this request however they are scheduled.
	time.Sleep(time.Millisecond)
	q.SetVersion(q.MaxVersion())
	read := kmsg.RequestForKey(q.Key())
	read.SetVersion(q.GetVersion())
	if err := read.ReadFrom(q.AppendTo(nil)); err != nil {
		return nil, err
	}
	a := w.to.Handle(ctx, read)
	a.SetVersion(q.GetVersion())
	resp := q.ResponseKind()
	return resp, resp.ReadFrom(a.AppendTo(nil))
}

// The client finds the coordinator of each share-partition, waits for a coordinator that is not elected yet, and returns results in the order of the
// operations. Concurrent calls are batched.
func TestClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		im, c := clusterWith(t, 40), &pruneRecorder{before: map[kafka.PartitionID]kafka.Offset{}}
		brokers := map[kafka.BrokerID]*Coordinator{}
		for id := range kafka.BrokerID(2) {
			brokers[id] = New(Config{World: core.World{Image: im, Updates: 3, ColdMs: 1e6, PruneMs: 1e6}, Prune: c.prune})
			brokers[id].SetPartitions(2)
		}
		elect := func(id kafka.BrokerID) {
			led := memlog.New(t).Lead()
			brokers[id].Elect(kafka.PartitionID(id), led.Epoch, led)
		}
		elect(0)
		go func() {
			time.Sleep(3 * time.Second)
			elect(1)
		}()
		var requests atomic.Int32
		client := NewClient(func(_ context.Context, to kafka.BrokerID) (batcher.Link, error) {
			return wire{brokers[to], &requests}, nil
		}, func(_ context.Context, id string) (kafka.BrokerID, bool) {
			p, err := brokers[0].PartitionOf(id)
			return kafka.BrokerID(p), err == nil
		})
		ops := func(verb core.OpType) (all []core.Op) {
			for p := range int32(40) {
				all = append(all, core.Op{Type: verb, Part: core.Part{Group: "g", Topic: orders, Partition: p}, LeaderEpoch: 1,
					Start: kafka.Offset(p), Batches: []core.Batch{{First: 50, Last: 50 + kafka.Offset(p), State: 2, Deliveries: 1}}})
			}
			return all
		}
		for _, a := range client.Ask(t.Context(), ops(core.Initialize)) {
			if a.Err != nil {
				t.Fatal(a.Err)
			}
		}
		requests.Store(0)
		var writes sync.WaitGroup
		for _, q := range ops(core.Write) {
			writes.Go(func() {
				if a := client.Ask(t.Context(), []core.Op{q})[0]; a.Err != nil {
					t.Errorf("partition %d: %v", q.Partition, a.Err)
				}
			})
		}
		writes.Wait()
		if n := requests.Load(); n > 20 {
			t.Errorf("40 concurrent writes took %d requests, want at most 20", n)
		}
		for p, a := range client.Ask(t.Context(), ops(core.Read)) {
			want := []core.Batch{{First: 50, Last: 50 + kafka.Offset(p), State: 2, Deliveries: 1}}
			if a.Err != nil || a.Start != kafka.Offset(p) || !slices.Equal(a.Batches, want) {
				t.Errorf("partition %d: read returned %+v", p, a)
			}
		}
		late := ops(core.Write)[:1]
		late[0].LeaderEpoch = 0
		if a := client.Ask(t.Context(), late)[0]; errcode.CodeOf(a.Err) != errcode.FencedLeaderEpoch {
			t.Errorf("write with a stale leader epoch: got %v, want FENCED_LEADER_EPOCH", a.Err)
		}
		if a := client.Ask(t.Context(), ops(core.Summarize))[7]; a.Err != nil || a.Start != 7 || a.LeaderEpoch != 1 {
			t.Errorf("got summary %+v, want start offset 7 and leader epoch 1", a)
		}
		client.Ask(t.Context(), ops(core.Delete))
		if a := client.Ask(t.Context(), ops(core.Summarize))[7]; a.Err != nil || a.Start != -1 {
			t.Errorf("summary after deletion: got %+v, want start offset -1", a)
		}
		brokers[1].Resign(1, 99)
		begun, failed := time.Now(), 0
		for _, a := range client.Ask(t.Context(), ops(core.Summarize)) {
			if errcode.CodeOf(a.Err) == errcode.NotCoordinator {
				failed++
			}
		}
		if waited := time.Since(begun); failed == 0 || failed == 40 || waited != retryTimeout {
			t.Errorf("after one coordinator resigned, %d partitions failed with NOT_COORDINATOR after %v", failed, waited)
		}
		client.Close()
		for _, o := range brokers {
			o.Close()
		}
	})
}
