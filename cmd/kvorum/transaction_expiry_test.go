package main

import (
	"context"
	"fmt"
	"slices"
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
		kvorumtest.Property("transactional.id.expiration.ms", "1"), kvorumtest.Property("transaction.remove.expired.transaction.cleanup.interval.ms", "50"))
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
	id, attempts := "", 0
	until("a transactional ID belongs to broker 2", func() bool {
		id, attempts = fmt.Sprint("id-", attempts), attempts+1
		r, err := (&kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKey: id}).RequestWith(ctx, client)
		return err == nil && r.ErrorCode == 0 && r.NodeID == 2
	})
	coordinator := client.Broker(2)
	initialize := func() bool {
		q := kmsg.NewPtrInitProducerIDRequest()
		q.TransactionalID, q.TransactionTimeoutMillis = &id, 60_000
		r, err := q.RequestWith(ctx, coordinator)
		return err == nil && r.ErrorCode == 0
	}
	expired := func() bool {
		r, err := kmsg.NewPtrListTransactionsRequest().RequestWith(ctx, coordinator)
		return err == nil && r.ErrorCode == 0 &&
			!slices.ContainsFunc(r.TransactionStates, func(s kmsg.ListTransactionsResponseTransactionState) bool { return s.TransactionalID == id })
	}
	until("broker 2 has producer IDs", initialize)
	c.Stop(1)
	until("the transactional ID is initialized without a controller", initialize)
	time.Sleep(500 * time.Millisecond) // Ten expiration checks run in this time.
	if expired() {
		t.Error("the transactional ID expired without a confirmation")
	}
	if err := c.Start(ctx, 1); err != nil {
		t.Fatal(err)
	}
	until("the transactional ID has expired", expired)
}
