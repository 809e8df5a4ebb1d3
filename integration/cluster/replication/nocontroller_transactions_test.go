//go:build processes

package replication

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// transactors are the transactional producers that run during the controller outage: one long-lived producer that always has an open transaction, and
// new producers.
type transactors struct {
	seeds          []string
	topic          string
	known          *kgo.Client
	written, begun int
}

func startTransactors(ctx context.Context, t *testing.T, seeds []string, topic string) *transactors {
	x := &transactors{seeds: seeds, topic: topic}
	x.known = x.producer(t, "known", seeds...)
	x.write(ctx, t, x.known)
	return x
}

func (x *transactors) producer(t *testing.T, id string, seeds ...string) *kgo.Client {
	return newClient(t, kgo.SeedBrokers(seeds...), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute), kgo.DefaultProduceTopic(x.topic))
}

// write begins a transaction and produces three records in it.
func (x *transactors) write(ctx context.Context, t *testing.T, c *kgo.Client) {
	t.Helper()
	err := c.BeginTransaction()
	for i := 0; i < 3 && err == nil; i++ {
		err = c.ProduceSync(ctx, &kgo.Record{Value: fmt.Append(nil, i)}).FirstErr()
		x.written++
	}
	if err != nil {
		t.Fatalf("produce in a transaction: %v", err)
	}
}

func (x *transactors) commit(ctx context.Context, t *testing.T, c *kgo.Client) {
	t.Helper()
	if err := c.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatalf("commit: %v", err)
	}
}

// more commits the open transaction and begins another. It then runs one transaction with a new producer bootstrapped from each broker.
func (x *transactors) more(ctx context.Context, t *testing.T) {
	t.Helper()
	x.commit(ctx, t, x.known)
	x.write(ctx, t, x.known)
	for _, seed := range x.seeds {
		x.begun++
		fresh := x.producer(t, fmt.Sprint("new-", x.begun), seed)
		x.write(ctx, t, fresh)
		x.commit(ctx, t, fresh)
	}
}

// finish commits the last transaction and checks the number of committed records.
func (x *transactors) finish(ctx context.Context, t *testing.T) {
	t.Helper()
	x.commit(ctx, t, x.known)
	reader := newClient(t, kgo.SeedBrokers(x.seeds...), kgo.ConsumeTopics(x.topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	n := 0
	for n < x.written {
		n += len(reader.PollFetches(ctx).Records())
		if ctx.Err() != nil {
			t.Fatalf("produced %d records in transactions, but read only %d as committed", x.written, n)
		}
	}
	if n > x.written {
		t.Errorf("produced %d records in transactions, but read %d", x.written, n)
	}
	t.Logf("without controllers: %d new transactional IDs, %d records in transactions", x.begun, x.written)
}
