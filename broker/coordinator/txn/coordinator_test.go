package txn

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/broker/coordinator/txn/core"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testseeds"
	"kvorum/protocol/errcode"
)

// A transaction completes only when every partition has its marker, however long a partition has no leader. Deleted partitions need no marker.
func TestMarkersWaitForLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, map[string]kafka.BrokerID{"a": 1, "b": 2, "deleted": 2, "offline": kafka.NoLeader})
		o := c.coordinator(memlog.New(t))
		p := beginTxn(t, o, "x", "a", "b", "deleted", "offline")
		c.remove("deleted")
		next := o.EndTransaction(t.Context(), core.End{TransactionalID: "x", Producer: p, Commit: true, Version: 2})
		if next.Code != errcode.None || next.Producer != (core.Producer{ID: p.ID, Epoch: p.Epoch + 1}) {
			t.Errorf("commit by %v returned %+v", p, next)
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		if m := o.Metrics(); m.Ending.Load() != 1 || m.Leaderless.Load() != 1 {
			t.Errorf("got %d completing transactions and %d markers waiting for a leader, want 1 and 1", m.Ending.Load(), m.Leaderless.Load())
		}
		if code := add(t.Context(), o, "x", next.Producer, "a"); code != errcode.ConcurrentTransactions {
			t.Errorf("starting the next transaction early: got %v, want CONCURRENT_TRANSACTIONS", code)
		}
		c.lead("offline", 1)
		time.Sleep(200 * time.Millisecond)
		synctest.Wait()
		if d := o.Describe(t.Context(), "x"); d.State != "CompleteCommit" || o.Metrics().Ending.Load() != 0 {
			t.Errorf("transaction did not complete: %+v", d)
		}
		for _, topic := range []string{"a", "b", "offline"} {
			if committed := c.ended[markerKey{topic, next.Producer}]; !committed {
				t.Errorf("%s has no marker", topic)
			}
		}
		o.Close()
	})
}

// Despite failures and coordinator changes, each transaction is either committed on all partitions or aborted on all partitions, matching the
// response to its producer. No transaction is left incomplete.
func TestTransactionsSurviveCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topics := []string{"a", "b", "c"}
		c := newCluster(t, map[string]kafka.BrokerID{"a": 1, "b": 2, "c": 3})
		m := memlog.New(t)
		var mu sync.Mutex
		acked := map[markerKey]bool{}
		for round := range 20 {
			o := c.coordinator(m)
			ctx, cancel := context.WithCancel(t.Context())
			var producers sync.WaitGroup
			for i := range 4 {
				producers.Go(func() {
					for ctx.Err() == nil {
						for e, commit := range produce(ctx, o, fmt.Sprint(i), topics) {
							mu.Lock()
							acked[e] = commit
							mu.Unlock()
						}
						time.Sleep(time.Duration(testseeds.Shared.IntN(50)) * time.Millisecond)
					}
				})
			}
			for range testseeds.Shared.IntN(8) {
				time.Sleep(time.Duration(testseeds.Shared.IntN(1500)) * time.Millisecond)
				c.disturb(testseeds.Shared.IntN(6))
				c.lead(topics[testseeds.Shared.IntN(3)], kafka.BrokerID(testseeds.Shared.IntN(4)+1))
				m.Hold(testseeds.Shared.IntN(2) == 0)
				if m.Fail(nil); testseeds.Shared.IntN(3) == 0 {
					m.Fail(errcode.NotEnoughReplicas.Err())
				}
			}
			m.Lead() // fence the old leader
			cancel()
			o.Close()
			producers.Wait()
			m.Fail(nil)
			m.Lose(testseeds.Shared.IntN(4))
			if round%5 == 4 {
				c.settle(m, acked)
			}
		}
		if len(acked) == 0 {
			t.Error("no transaction ended")
		}
	})
}

// produce runs one transaction. If EndTxn succeeds, it returns the markers that must eventually exist.
func produce(ctx context.Context, o *Coordinator, id string, topics []string) map[markerKey]bool {
	p := o.InitProducerID(ctx, core.Init{TransactionalID: id, TimeoutMs: 2000, Expected: core.NoProducer})
	if p.Code != errcode.None {
		return nil
	}
	some := topics[:1+testseeds.Shared.IntN(len(topics))]
	if add(ctx, o, id, p.Producer, some...) != errcode.None {
		return nil
	}
	commit := testseeds.Shared.IntN(3) > 0
	next := o.EndTransaction(ctx, core.End{TransactionalID: id, Producer: p.Producer, Commit: commit, Version: 2})
	if next.Code != errcode.None {
		return nil
	}
	acked := map[markerKey]bool{}
	for _, topic := range some {
		acked[markerKey{topic, next.Producer}] = commit
	}
	return acked
}

// settle removes all faults and compares the leaders' markers with the responses that producers received.
func (c *cluster) settle(m *memlog.Log, acked map[markerKey]bool) {
	c.t.Helper()
	c.disturb(0)
	o := c.coordinator(m)
	defer o.Close()
	time.Sleep(10 * time.Second) // let open transactions time out
	synctest.Wait()
	all, code := o.List(c.t.Context(), core.Filter{LongerThanMs: -1})
	if code != errcode.None {
		c.t.Error(code)
	}
	for _, x := range all {
		if x.TransactionState != "CompleteCommit" && x.TransactionState != "CompleteAbort" && x.TransactionState != "Empty" {
			c.t.Errorf("%s remains in state %s", x.TransactionalID, x.TransactionState)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for e, commit := range acked {
		if got, ended := c.ended[e]; !ended || got != commit {
			c.t.Errorf("marker %+v: got commit=%t, exists=%t, want commit=%t", e, got, ended, commit)
		}
	}
}

// Errors from the runtime and from producer ID allocation reach the caller.
func TestCoordinatorErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, map[string]kafka.BrokerID{"a": 1})
		o := c.coordinator(memlog.New(t))
		o.cfg.NewID = func(context.Context) (kafka.ProducerID, error) { return -1, errcode.CoordinatorLoadInProgress.Err() }
		q := core.Init{TransactionalID: "x", TimeoutMs: 1, Expected: core.NoProducer}
		if a := o.InitProducerID(t.Context(), q); a.Code != errcode.CoordinatorLoadInProgress || a.Producer != core.NoProducer {
			t.Errorf("without producer IDs: got %+v, want COORDINATOR_LOAD_IN_PROGRESS", a)
		}
		o.Resign(0, 1)
		some := core.Add{TransactionalID: "x", Partitions: make([]kafka.TopicPartition, 2)}
		if codes := o.VerifyPartitions(t.Context(), some); len(codes) != 2 || codes[1] != errcode.NotCoordinator {
			t.Errorf("after resigning: got %v, want NOT_COORDINATOR", codes)
		}
		o.SetPartitions(0)
		if a := o.InitProducerID(t.Context(), q); a.Code != errcode.CoordinatorNotAvailable {
			t.Errorf("without the state topic: got %+v, want COORDINATOR_NOT_AVAILABLE", a)
		}
		o.Close()
	})
}

// A marker follows its partition to a new leader, even while another marker of the transaction still waits for a vanished broker.
func TestMarkersAreRedirectedIndependently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, map[string]kafka.BrokerID{"a": kafka.NoLeader, "b": vanished, "c": vanished})
		o := c.coordinator(memlog.New(t))
		defer o.Close()
		next := o.EndTransaction(t.Context(), core.End{TransactionalID: "x", Producer: beginTxn(t, o, "x", "a", "b", "c"), Commit: true, Version: 2})
		synctest.Wait()
		for _, topic := range []string{"a", "b", "c"} {
			c.lead(topic, 2)
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
			if !c.ended[markerKey{topic, next.Producer}] {
				t.Errorf("%s has no marker", topic)
			}
		}
		if d := o.Describe(t.Context(), "x"); d.State != "CompleteCommit" {
			t.Errorf("transaction did not complete: %+v", d)
		}
	})
}

// Before transaction version 2, a leader cannot reject a duplicate marker, so a request stays in flight while its destination leads any of its partitions.
func TestOldMarkersAreNotResentToTheSameLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, map[string]kafka.BrokerID{"a": vanished, "b": vanished})
		o := c.coordinator(memlog.New(t))
		defer o.Close()
		p := beginTxn(t, o, "x", "a", "b")
		o.EndTransaction(t.Context(), core.End{TransactionalID: "x", Producer: p, Commit: true})
		synctest.Wait()
		for _, topic := range []string{"a", "b"} {
			c.lead(topic, 2)
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
			if resent := c.ended[markerKey{"a", p}]; resent != (topic == "b") {
				t.Errorf("after %s has moved, the markers were resent: %t", topic, resent)
			}
		}
	})
}
