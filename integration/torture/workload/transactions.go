//go:build linux

package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
	"kvorum/internal/clock"
)

// Stalled is the check that a workload makes progress on a healthy cluster.
const Stalled timeline.Check = "no-progress"

const (
	transactionTimeout = 8 * time.Second
	// ProgressTimeout allows for the backoffs and session timeouts that a round can leave behind.
	ProgressTimeout = 2 * time.Minute
)

// Transactions commits, aborts and abandons transactions across the topics. The audit of the topics checks that each one is atomic and ends.
type Transactions struct {
	Topics *Topics
	// Prefix separates the transactional IDs of several workloads in one cluster.
	Prefix string

	lastID, commits atomic.Int64
}

// Run implements Workload.
func (w *Transactions) Run(ctx context.Context) {
	defer site.Background(ctx, w.producers(), w.producers())()
	<-ctx.Done()
}

// producers either fence their predecessor, or take a new transactional ID and leave its transaction to the timeout.
func (w *Transactions) producers() func(context.Context) {
	id := ""
	return Sessions(w.Topics.NewRand(), func(ctx context.Context, r *rand.Rand) {
		if id == "" || r.IntN(3) == 0 {
			id = fmt.Sprint(w.Prefix, "writer-", w.lastID.Add(1))
		}
		client := w.Topics.Cluster.NewClient(append(producerOptions(r), kgo.TransactionalID(id), kgo.TransactionTimeout(transactionTimeout))...)
		defer client.Close()
		s := sender{client: client, producer: &history.Producer{Name: id}, rand: r}
		for clock.Sleep(ctx, sendInterval) {
			if err := w.transact(ctx, s); err != nil {
				return
			}
		}
	})
}

func (w *Transactions) transact(ctx context.Context, s sender) error {
	ctx, cancel := context.WithTimeout(ctx, DeliveryTimeout)
	defer cancel()
	topics := w.Topics.Where(func(t *Topic) bool { return !t.Disposable && !t.bulk() })
	if len(topics) == 0 {
		return nil
	}
	if err := s.client.BeginTransaction(); err != nil {
		return err
	}
	s.transaction = w.Topics.Model.Begin()
	results := make(chan error, 2+s.rand.IntN(6))
	for range cap(results) {
		t := plan.Pick(s.rand, topics...)
		s.send(ctx, t, plan.Pick(s.rand, t.Model.Partitions()...), func(err error) { results <- err })
	}
	for range cap(results) {
		select {
		case err := <-results:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	// The transaction stays open for a while, so that faults and segment rolls separate its records from its markers.
	if !clock.Sleep(ctx, plan.Pick(s.rand, 0, time.Second/2, 2*time.Second)) {
		return ctx.Err()
	}
	if s.rand.IntN(3) == 0 {
		return s.client.EndTransaction(ctx, kgo.TryAbort)
	}
	s.transaction.Committing()
	if err := s.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	s.transaction.Committed()
	w.commits.Add(1)
	return nil
}

// Audit implements Workload.
func (w *Transactions) Audit(ctx context.Context) {
	AwaitProgress(ctx, w.Topics.Cluster, "committed transactions", w.commits.Load)
}

// AwaitProgress reports a violation unless a count increases.
func AwaitProgress(ctx context.Context, c *site.Cluster, what string, count func() int64) {
	before := count()
	err := site.RetryFor(ctx, ProgressTimeout, func(context.Context) error {
		if count() == before {
			return errors.New("no progress")
		}
		return nil
	})
	if err != nil {
		c.Site.Timeline.Fail(Stalled, "%s is healthy, but the number of %s stays at %d", c.Name, what, before)
		return
	}
	c.Site.Timeline.Note("audit", "%d %s", count(), what)
}
