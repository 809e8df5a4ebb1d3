package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
)

// Broker 1 is the only controller, and broker 2 is the transaction coordinator.
func TestCoordinatorExpiresNothingWithoutAController(t *testing.T) {
	t.Parallel()
	c := kvorumtest.StartCluster(t, 2, kvorumtest.Property("transaction.state.log.num.partitions", "2"),
		kvorumtest.Property("transaction.state.log.replication.factor", "1"), kvorumtest.Property("transaction.state.log.min.isr", "1"),
		kvorumtest.Property("transactional.id.expiration.ms", "1"), kvorumtest.Property("transaction.remove.expired.transaction.cleanup.interval.ms", "50"),
		kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 1, Replicas: 2}))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	until := func(what string, done func() bool) {
		t.Helper()
		for ; !done(); time.Sleep(20 * time.Millisecond) {
			if ctx.Err() != nil {
				t.Fatalf("timed out waiting until %s", what)
			}
		}
	}
	var ids []string
	attempts := 0
	until("two transactional IDs belong to broker 2", func() bool {
		id := fmt.Sprint("id-", attempts)
		attempts++
		r, err := (&kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKey: id}).RequestWith(ctx, client)
		if err == nil && r.ErrorCode == 0 && r.NodeID == 2 {
			ids = append(ids, id)
		}
		return len(ids) == 2
	})
	idle, witness, coordinator := ids[0], ids[1], client.Broker(2)
	initialize := func(id string) (r *kmsg.InitProducerIDResponse) {
		t.Helper()
		q := kmsg.NewPtrInitProducerIDRequest()
		q.TransactionalID, q.TransactionTimeoutMillis = &id, 500
		until(id+" is initialized", func() bool {
			r, err = q.RequestWith(ctx, coordinator)
			return err == nil && r.ErrorCode == 0
		})
		return r
	}
	// state returns the state of a transactional ID, or "" if the ID has expired.
	state := func(id string) string {
		t.Helper()
		var r *kmsg.ListTransactionsResponse
		until("the coordinator lists its transactions", func() bool {
			r, err = kmsg.NewPtrListTransactionsRequest().RequestWith(ctx, coordinator)
			return err == nil && r.ErrorCode == 0
		})
		for _, s := range r.TransactionStates {
			if s.TransactionalID == id {
				return s.TransactionState
			}
		}
		return ""
	}
	initialize(idle) // Broker 2 needs the controller for its first block of producer IDs.
	c.Stop(1)
	initialize(idle)

	// The coordinator fires its timers in order. Once a later transaction has timed out, an expiration check has therefore examined the idle ID.
	until("a transaction has started", func() bool {
		producer := initialize(witness)
		r, err := (&kmsg.AddPartitionsToTxnRequest{Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{
			TransactionalID: witness, ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "orders", Partitions: []int32{0}}},
		}}}).RequestWith(ctx, coordinator)
		return err == nil && r.ErrorCode == 0 && r.Transactions[0].Topics[0].Partitions[0].ErrorCode == 0
	})
	until("the transaction has timed out", func() bool { return state(witness) != "Ongoing" })
	if state(idle) == "" {
		t.Error("the transactional ID expired without a confirmation")
	}
	if err := c.Start(ctx, 1); err != nil {
		t.Fatal(err)
	}
	until("the transactional ID has expired", func() bool { return state(idle) == "" })
}
