//go:build processes

package zookeeper

import (
	"context"
	"encoding/binary"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	transactionsTopic = "transactions"
	// perTransaction is the number of records in each transaction, across all partitions.
	perTransaction = 5
	// abortEvery means that every fourth transaction is aborted.
	abortEvery = 4
)

// transactions is a transactional producer that writes numbered records in consecutive transactions. It is never restarted.
type transactions struct {
	client *kgo.Client
	stop   context.CancelFunc
	done   chan struct{}

	commits, aborts atomic.Int64 // numbers of completed transactions

	// The fields below may be read only after done is closed.
	next      uint64
	committed map[uint64]bool
	aborted   map[uint64]bool
	errs      []error
}

// startTransactions creates the topic and starts the producer.
func startTransactions(ctx context.Context, t *testing.T, c *Cluster, adm *kadm.Client) *transactions {
	t.Helper()
	if _, err := adm.CreateTopic(ctx, 3, 3, nil, transactionsTopic); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(ctx)
	x := &transactions{stop: cancel, done: make(chan struct{}), committed: map[uint64]bool{}, aborted: map[uint64]bool{},
		client: c.Client(t, kgo.DefaultProduceTopic(transactionsTopic), kgo.TransactionalID("mover"), kgo.TransactionTimeout(10*time.Minute),
			kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
			// A coordinator may be unavailable for as long as a broker takes to restart.
			kgo.RetryTimeout(timeout), kgo.RequestRetries(1000))}
	go func() {
		defer close(x.done)
		for n := 1; ctx.Err() == nil; n++ {
			if err := x.one(context.WithoutCancel(ctx), n%abortEvery == 0); err != nil {
				x.errs = append(x.errs, err)
			}
			time.Sleep(20 * time.Millisecond) // rate limit
		}
	}()
	t.Cleanup(func() { cancel(); x.client.Close(); <-x.done }) // if the test failed, the brokers may be gone
	return x
}

// one runs a single transaction, and commits or aborts it.
func (x *transactions) one(ctx context.Context, abort bool) error {
	if err := x.client.BeginTransaction(); err != nil {
		return err
	}
	var records []*kgo.Record
	for range perTransaction {
		records = append(records, &kgo.Record{Value: binary.BigEndian.AppendUint64(nil, x.next)})
		x.next++
	}
	if err := x.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return errors.Join(err, x.client.EndTransaction(ctx, kgo.TryAbort))
	}
	how, into, ended := kgo.TryCommit, x.committed, &x.commits
	if abort {
		how, into, ended = kgo.TryAbort, x.aborted, &x.aborts
	}
	if err := x.client.EndTransaction(ctx, how); err != nil {
		return err
	}
	for n := x.next - perTransaction; n < x.next; n++ {
		into[n] = true
	}
	ended.Add(1)
	return nil
}

// awaitProgress waits for two more commits and two more aborts. The second of each must have begun after the call.
func (x *transactions) awaitProgress(t *testing.T) {
	t.Helper()
	commits, aborts := x.commits.Load()+2, x.aborts.Load()+2
	waitUntil(t, "more commits and aborts", func() bool { return x.commits.Load() >= commits && x.aborts.Load() >= aborts })
}

// finish stops the producer after a few more transactions.
func (x *transactions) finish(t *testing.T) {
	t.Helper()
	x.awaitProgress(t)
	x.stop()
	<-x.done
	x.client.Close()
	for _, err := range x.errs {
		t.Errorf("transaction failed: %v", err)
	}
	t.Logf("%d transactions committed, %d aborted", len(x.committed)/perTransaction, len(x.aborted)/perTransaction)
}

// check consumes the topic. A read_committed consumer must get exactly the committed records, once each. A read_uncommitted consumer must also get
// the aborted records.
func (x *transactions) check(ctx context.Context, t *testing.T, c *Cluster) {
	t.Helper()
	committed := readBack(ctx, t, c, transactionsTopic, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	all := readBack(ctx, t, c, transactionsTopic)
	for n := range x.next {
		once := 0
		if x.committed[n] {
			once = 1
		}
		if committed[n] != once || all[n] != 1 {
			t.Fatalf("record %d (committed: %t) occurs %d times with read_committed and %d times with read_uncommitted", n, x.committed[n],
				committed[n], all[n])
		}
	}
	if len(committed) != len(x.committed) {
		t.Errorf("consumed %d committed records, want %d", len(committed), len(x.committed))
	}
}
