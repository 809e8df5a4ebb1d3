package txn

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/broker/coordinator/txn/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// A leader can verify or add partitions through a local or a remote coordinator.
func TestJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, map[string]kafka.BrokerID{"a": 1, "b": 1, "c": 1, "d": 1, Topic: 1})
		o, other := c.coordinator(memlog.New(t)), c.broker(2)
		c.txnCoordinator = o
		p := beginTxn(t, o, "x", "a")
		join := func(by *Coordinator, p core.Producer, version int16, topics ...string) []errcode.Code {
			q := core.Add{TransactionalID: "x", Producer: p, Version: version}
			for _, topic := range topics {
				q.Partitions = append(q.Partitions, kafka.TopicPartition{Topic: topic})
			}
			return by.Join(t.Context(), q)
		}
		added := map[*Coordinator]string{o: "b", other: "c"}
		for _, by := range []*Coordinator{o, other} {
			if got := join(by, p, 0, "a", "d"); !slices.Equal(got, []errcode.Code{errcode.None, errcode.TransactionAbortable}) {
				t.Errorf("broker %d: verify returned %v", by.cfg.Self, got)
			}
			if got := join(by, p, 2, "a", added[by]); !slices.Equal(got, []errcode.Code{errcode.None, errcode.None}) {
				t.Errorf("broker %d: add returned %v", by.cfg.Self, got)
			}
			if got := join(by, p, 0, added[by]); got[0] != errcode.None {
				t.Errorf("broker %d: verifying the added partition returned %v", by.cfg.Self, got)
			}
			if got := join(by, core.Producer{ID: p.ID, Epoch: p.Epoch + 1}, 2, "a"); got[0] != errcode.ProducerFenced {
				t.Errorf("broker %d: add with the wrong epoch returned %v, want PRODUCER_FENCED", by.cfg.Self, got)
			}
		}
		// The next transaction can start only after this one completes, which takes a moment.
		c.lead("a", kafka.NoLeader)
		next := o.EndTransaction(t.Context(), core.End{TransactionalID: "x", Producer: p, Commit: true, Version: 2}).Producer
		if got := join(other, next, 2, "d"); got[0] != errcode.ConcurrentTransactions {
			t.Errorf("while completion is blocked: got %v, want CONCURRENT_TRANSACTIONS", got)
		}
		time.AfterFunc(20*time.Millisecond, func() { c.lead("a", 1) })
		time.Sleep(maxBackoff)
		if got := join(other, next, 2, "d"); got[0] != errcode.None {
			t.Errorf("failed to start the next transaction: %v", got)
		}
		c.lead(Topic, kafka.NoLeader)
		if got := join(other, next, 2, "d"); got[0] != errcode.CoordinatorNotAvailable {
			t.Errorf("without a coordinator: got %v, want COORDINATOR_NOT_AVAILABLE", got)
		}
		c.lead(Topic, 1)
		c.txnCoordinator = nil
		if got := join(other, next, 2, "d"); got[0] != errcode.NetworkException {
			t.Errorf("with an unreachable coordinator: got %v, want NETWORK_EXCEPTION", got)
		}
		other.Close()
		o.Close()
	})
}

// startTwoBrokers starts broker 1 as the transaction coordinator, and broker 2 without a partition of Topic. Both are closed when the test ends.
func startTwoBrokers(t *testing.T, leaders map[string]kafka.BrokerID) (c *cluster, o, other *Coordinator) {
	c = newCluster(t, leaders)
	o, other = c.coordinator(memlog.New(t)), c.broker(2)
	t.Cleanup(o.Close)
	t.Cleanup(other.Close)
	c.txnCoordinator = o
	return c, o, other
}

func TestJoinIsRedirectedToNewCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, o, other := startTwoBrokers(t, map[string]kafka.BrokerID{"a": 2, Topic: vanished})
		q := core.Add{TransactionalID: "x", Producer: beginTxn(t, o, "x", "a"), Partitions: []kafka.TopicPartition{{Topic: "a"}}}
		start := time.Now()
		time.AfterFunc(310*time.Millisecond, func() { c.lead(Topic, 1) })
		if got := other.Join(t.Context(), q); got[0] != errcode.None || time.Since(start) > 400*time.Millisecond {
			t.Errorf("got %v after %v", got, time.Since(start))
		}
	})
}

// In a controlled shutdown, the old coordinator can resign before the leader of the partition has learned of the new one.
func TestJoinWaitsForACoordinatorHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, o, resigned := startTwoBrokers(t, map[string]kafka.BrokerID{"a": 2, Topic: 2})
		q := core.Add{TransactionalID: "x", Producer: beginTxn(t, o, "x", "a"), Partitions: []kafka.TopicPartition{{Topic: "a"}}}
		time.AfterFunc(100*time.Millisecond, func() { c.lead(Topic, 1) })
		if got := resigned.Join(t.Context(), q); got[0] != errcode.None {
			t.Errorf("got %v, want no error", got)
		}
	})
}

// The fake brokers ignore tagged fields, as Apache Kafka and release 0.10.0 do. Their silence must not count as a missing decision.
func TestInquiryThatTheCoordinatorIgnores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, o, other := startTwoBrokers(t, map[string]kafka.BrokerID{"a": 1, Topic: 1})
		q := core.Inquiry{TransactionalID: "x", Producer: beginTxn(t, o, "x", "a"), Reports: []core.Report{{TopicPartition: kafka.TopicPartition{Topic: "a"}}}}
		q.Reports[0].Epoch = q.Producer.Epoch - 1
		for by, want := range map[*Coordinator]core.InquiryResult{o: {}, other: {Unknown: true}} {
			if got := by.Inquire(t.Context(), q)[0]; got != want {
				t.Errorf("broker %d: got %+v, want %+v", by.cfg.Self, got, want)
			}
		}
	})
}
