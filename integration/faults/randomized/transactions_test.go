package randomized

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
	"kvorum/internal/testtier"
)

const (
	ordersTopic  = "incoming"
	copiesTopic  = "copies"
	copiersGroup = "copiers"
	copierCount  = 2
	// copiesOfEach is the number of copies of each order. Each copy goes to a different partition.
	copiesOfEach = 2
	// copierTimeout is the copiers' transaction.timeout.ms. They occasionally abandon an open transaction.
	copierTimeout = 10 * time.Second
	ordersPause   = 20 * time.Millisecond
)

// copiers is a consume-transform-produce workload. Each copier consumes orders and copies them in transactions that also commit its offsets.
// Consumers read the copies at both isolation levels.
type copiers struct {
	*testbed
	history *history.Transactions
	admin   *kadm.Client
	// stopProducing stops the producer of orders, and stopConsuming stops the other clients.
	stopProducing, stopConsuming context.CancelFunc
	ordering                     sync.WaitGroup
	running                      sync.WaitGroup
	abandoned                    atomic.Int64
}

// TestTransactionsUnderFaults injects the faults of TestRandomFaults under a transactional workload. It checks that every transaction is atomic, that
// offsets and copies are committed together, that read_committed consumers get exactly the committed records, and that no transaction hangs. It takes
// 20 s for KVORUM_ROUNDS=1.
func TestTransactionsUnderFaults(t *testing.T) {
	testtier.Soak(t, "KVORUM_ROUNDS") // TestReferenceFaults runs for every change.
	c := startCopiers(startDefaultTestbed(t))
	c.play(number(t, "KVORUM_ROUNDS", 1))
	c.finish()
	c.check()
}

func startCopiers(s *testbed) *copiers {
	s.t.Helper()
	c := &copiers{testbed: s, history: history.NewTransactions()}
	client := c.client()
	c.admin = kadm.NewClient(client)
	for _, topic := range []string{ordersTopic, copiesTopic} {
		cluster.CreateTopic(s.ctx, s.t, c.admin, partitions, numBrokers, nil, topic)
	}
	ordering, stopProducing := context.WithCancel(s.ctx)
	working, stopConsuming := context.WithCancel(s.ctx)
	c.stopProducing, c.stopConsuming = stopProducing, stopConsuming
	s.t.Cleanup(func() {
		c.stopProducing()
		c.stopConsuming()
		c.ordering.Wait()
		c.running.Wait()
		client.Close()
	})
	c.ordering.Go(func() { c.order(ordering) })
	for i := range copierCount {
		c.running.Go(func() { c.copy(working, i) })
	}
	c.running.Go(func() { c.follow(working, "committed", true) })
	c.running.Go(func() { c.follow(working, "all", false) })
	return c
}

// order produces orders. A record whose request failed may still be in the log, and is then copied too.
func (c *copiers) order(ctx context.Context) {
	client := c.client(kgo.DefaultProduceTopic(ordersTopic), kgo.AllowIdempotentProduceCancellation())
	defer client.Close()
	for ctx.Err() == nil {
		records := make([]*kgo.Record, 10)
		for i := range records {
			records[i] = kgo.StringRecord("order")
		}
		client.ProduceSync(ctx, records...)
		time.Sleep(ordersPause)
	}
}

// copy runs one copier, and restarts it repeatedly with the same transactional ID.
func (c *copiers) copy(ctx context.Context, copier int) {
	random := rand.New(rand.NewPCG(uint64(copier), 5))
	for life := 0; ctx.Err() == nil; life++ {
		if err := c.runSession(ctx, copier, life, random); err != nil {
			c.t.Logf("copier %d restarts after: %v", copier, err) // The copier was fenced, or a broker failed.
		}
	}
}

// runSession copies records until an error occurs or a random time has passed. It may leave a transaction open, which the next session aborts.
func (c *copiers) runSession(ctx context.Context, copier, life int, random *rand.Rand) error {
	s, err := kgo.NewGroupTransactSession(c.load.options(
		kgo.TransactionalID(fmt.Sprint("copier", copier)), kgo.TransactionTimeout(copierTimeout), kgo.ConsumerGroup(copiersGroup),
		kgo.ConsumeTopics(ordersTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DefaultProduceTopic(copiesTopic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.SessionTimeout(6*time.Second), kgo.RebalanceTimeout(6*time.Second), kgo.HeartbeatInterval(200*time.Millisecond),
	)...)
	if err != nil {
		return err
	}
	defer s.Close()
	// The session's time starts with its first records. On a busy machine, joining the group would otherwise use up each session, and the rebalance for the
	// next session would abort the other copier's only transaction.
	length := time.Duration(4000+random.IntN(8000)) * time.Millisecond
	var began time.Time
	for n := 0; (began.IsZero() || time.Since(began) < length) && ctx.Err() == nil; n++ {
		orders := s.PollRecords(ctx, 100).Records()
		if len(orders) == 0 {
			continue
		}
		if began.IsZero() {
			began = time.Now()
		}
		name := fmt.Sprintf("copier%d-%d-%d", copier, life, n)
		if err := s.Begin(); err != nil {
			return fmt.Errorf("begin %s: %w", name, err)
		}
		// Finish a started transaction even after cancellation, so that its outcome is known.
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), recoveryTimeout)
		err := c.copyAll(ending, s, name, orders, random.IntN(20))
		cancel()
		if err != nil {
			return fmt.Errorf("end %s: %w", name, err)
		}
	}
	return nil
}

var errAbandoned = errors.New("transaction abandoned")

// copyAll copies orders in the open transaction and commits it. One in twenty transactions is aborted instead, and one in twenty is left open.
func (c *copiers) copyAll(ctx context.Context, s *kgo.GroupTransactSession, name string, orders []*kgo.Record, chance int) error {
	produced := kgo.AbortingFirstErrPromise(s.Client())
	for _, r := range orders {
		for part := range copiesOfEach {
			is := history.Copy{Transaction: name, Of: history.Position{Partition: r.Partition, Offset: r.Offset}, Part: part}
			c.history.Writes(is)
			s.Produce(ctx, &kgo.Record{Partition: (r.Partition + int32(part)) % partitions, Value: []byte(is.String())}, produced.Promise())
		}
	}
	if chance == 0 {
		c.abandoned.Add(1)
		return errAbandoned
	}
	try := kgo.TransactionEndTry(produced.Err() == nil && chance > 1)
	if try == kgo.TryCommit {
		c.history.Committed(name, history.Maybe)
	}
	switch committed, err := s.End(ctx, try); {
	case err != nil:
		return err
	case committed:
		c.history.Committed(name, history.Acknowledged)
	default:
		c.history.Committed(name, history.NotRequested)
	}
	return nil
}

// follow consumes the copies from the beginning and records them in the history.
func (c *copiers) follow(ctx context.Context, name string, committed bool) {
	client := c.client(kgo.ConsumeTopics(copiesTopic), kgo.FetchIsolationLevel(isolation(committed)), kgo.FetchMaxWait(100*time.Millisecond))
	defer client.Close()
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			is, err := history.ParseCopy(string(r.Value))
			if err != nil {
				c.t.Error(err)
			}
			c.history.Read(name, committed, history.Position{Partition: r.Partition, Offset: r.Offset}, is)
		})
	}
}

func isolation(committed bool) kgo.IsolationLevel {
	if committed {
		return kgo.ReadCommitted()
	}
	return kgo.ReadUncommitted()
}

// finish stops producing orders, waits until all orders are copied, stops the copiers, and waits until no transaction is open.
func (c *copiers) finish() {
	c.t.Helper()
	c.stopProducing()
	c.ordering.Wait()
	c.await("the copiers have read all orders", func(ctx context.Context) error {
		ends, offsets, err := c.progress(ctx)
		for p, end := range ends {
			if offsets[p] < end {
				err = errors.Join(err, fmt.Errorf("committed offset %d, end offset %d in partition %d", offsets[p], end, p))
			}
		}
		return err
	})
	c.stopConsuming()
	c.running.Wait()
	c.awaitNoOpenTransaction()
}

func (c *copiers) awaitNoOpenTransaction() {
	c.t.Helper()
	c.await("every last stable offset has reached the end offset", func(ctx context.Context) error {
		topics := []string{copiesTopic, ordersTopic, "__consumer_offsets"}
		ends, err := c.admin.ListEndOffsets(ctx, topics...)
		if err = errors.Join(err, ends.Error()); err != nil {
			return err
		}
		stable, err := c.admin.ListCommittedOffsets(ctx, topics...)
		err = errors.Join(err, stable.Error())
		stable.Each(func(o kadm.ListedOffset) {
			if end, _ := ends.Lookup(o.Topic, o.Partition); o.Offset != end.Offset {
				err = fmt.Errorf("%s-%d has last stable offset %d and end offset %d", o.Topic, o.Partition, o.Offset, end.Offset)
			}
		})
		return err
	})
}

// await waits until the condition returns no error.
func (c *copiers) await(what string, is func(context.Context) error) {
	c.t.Helper()
	if err := cluster.Until(c.ctx, recoveryTimeout, is); err != nil {
		c.t.Fatalf("timed out after %v waiting until %s: %v\n%s", recoveryTimeout, what, err, c.report())
	}
}

// progress returns the end offsets of the orders topic and the copiers' committed offsets.
func (c *copiers) progress(ctx context.Context) (ends, offsets map[int32]int64, err error) {
	ends, offsets = map[int32]int64{}, map[int32]int64{}
	listed, err := c.admin.ListEndOffsets(ctx, ordersTopic)
	if err = errors.Join(err, listed.Error()); err != nil {
		return nil, nil, err
	}
	fetched, err := c.admin.FetchOffsets(ctx, copiersGroup)
	err = errors.Join(err, fetched.Error())
	listed.Each(func(o kadm.ListedOffset) { ends[o.Partition] = o.Offset })
	fetched.Each(func(o kadm.OffsetResponse) { offsets[o.Partition] = o.At })
	return ends, offsets, err
}

// check reads all committed copies and compares them with the history.
func (c *copiers) check() {
	c.t.Helper()
	ends, offsets, err := c.progress(c.ctx)
	if err != nil {
		c.t.Fatal(err)
	}
	c.checkUpTo(ends, offsets)
}

// checkUpTo is like check for the given end offsets of the orders and committed offsets of the copiers.
func (c *copiers) checkUpTo(ends, offsets map[int32]int64) {
	c.t.Helper()
	o := history.Copied{Committed: c.committed(), Offsets: offsets}
	for p, end := range ends {
		for at := range end {
			o.Read = append(o.Read, history.Position{Partition: p, Offset: at})
		}
	}
	violations := c.history.Check(o)
	for _, v := range violations[:min(len(violations), 20)] {
		c.t.Error(v)
	}
	transactions, copies := c.history.Counts()
	c.t.Logf("%d records acknowledged as copies of %d orders in %d transactions; %d transactions abandoned, %d copies in total; %d violations",
		len(o.Committed), len(o.Read), transactions, c.abandoned.Load(), copies, len(violations))
}

// committed returns the copies that a read_committed consumer gets.
func (c *copiers) committed() map[history.Position]history.Copy {
	c.t.Helper()
	all := map[history.Position]history.Copy{}
	ctx, cancel := context.WithTimeout(c.ctx, recoveryTimeout)
	defer cancel()
	ends, err := c.admin.ListCommittedOffsets(ctx, copiesTopic)
	if err = errors.Join(err, ends.Error()); err != nil {
		c.t.Fatal(err)
	}
	client := c.client(kgo.ConsumeTopics(copiesTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer client.Close()
	left := map[int32]bool{}
	ends.Each(func(o kadm.ListedOffset) { left[o.Partition] = o.Offset > 0 })
	for left[0] || left[1] || left[2] {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			c.t.Fatalf("read the copies, after %d records: %v", len(all), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				is, _ := history.ParseCopy(string(r.Value)) // The history reports an unparsable record as never sent.
				all[history.Position{Partition: r.Partition, Offset: r.Offset}] = is
			}
			end, _ := ends.Lookup(r.Topic, r.Partition)
			left[r.Partition] = r.Offset+1 < end.Offset
		})
	}
	return all
}
