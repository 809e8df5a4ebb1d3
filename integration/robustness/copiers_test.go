package robustness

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
)

const (
	ordersTopic  = "incoming"
	copiesTopic  = "copies"
	copiersGroup = "copiers"
	copierCount  = 2
	// copiesOfEach are written to as many partitions.
	copiesOfEach = 2
	// copierTimeout is the transaction.timeout.ms of copiers, which leave transactions open
	// now and then.
	copierTimeout = 10 * time.Second
	ordersPause   = 20 * time.Millisecond
)

// copiers read orders and copy them by transactions, in which they commit how far they have
// read. Readers follow the copies.
type copiers struct {
	*testbed
	history *history.Transactions
	admin   *kadm.Client
	// full ends the orders, and done the rest.
	full, done context.CancelFunc
	ordering   sync.WaitGroup
	running    sync.WaitGroup
	abandoned  atomic.Int64
}

// TestCopiers lets the faults of TestSix happen under copiers, and checks that every
// transaction is there as a whole or not at all, that offsets and copies are committed
// together, that readers of committed records get those and nothing else, and that no
// transaction hangs. 20 s for KVORUM_ROUNDS=1.
func TestCopiers(t *testing.T) {
	c := startCopiers(startSix(t))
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
		create(s.ctx, s.t, c.admin, partitions, sixBrokers, nil, topic)
	}
	ordering, full := context.WithCancel(s.ctx)
	working, done := context.WithCancel(s.ctx)
	c.full, c.done = full, done
	s.t.Cleanup(func() {
		c.full()
		c.done()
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

// client is one that the caller closes.
func (c *copiers) client(options ...kgo.Opt) *kgo.Client {
	client, err := c.load.client(options...)
	if err != nil {
		panic(err) // the options are wrong
	}
	return client
}

// order writes records. One that fails may be there, and is copied then.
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

// copy is one copier, which comes and goes: its transactional id stays.
func (c *copiers) copy(ctx context.Context, copier int) {
	random := rand.New(rand.NewPCG(uint64(copier), 5))
	for life := 0; ctx.Err() == nil; life++ {
		if err := c.live(ctx, copier, life, random); err != nil {
			c.t.Logf("copier %d begins anew after %v", copier, err) // it was fenced, or a broker has gone
		}
	}
}

// live copies until something fails, or for a while. It may leave with a transaction open,
// which its next life ends.
func (c *copiers) live(ctx context.Context, copier, life int, random *rand.Rand) error {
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
	for until, n := time.Now().Add(time.Duration(4000+random.IntN(8000))*time.Millisecond), 0; time.Now().Before(until) && ctx.Err() == nil; n++ {
		orders := s.PollRecords(ctx, 100).Records()
		if len(orders) == 0 {
			continue
		}
		name := fmt.Sprintf("copier%d-%d-%d", copier, life, n)
		if err := s.Begin(); err != nil {
			return fmt.Errorf("begin %s: %w", name, err)
		}
		// What has begun is ended, so that its outcome is known.
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), recovery)
		err := c.copyAll(ending, s, name, orders, random.IntN(20))
		cancel()
		if err != nil {
			return fmt.Errorf("end %s: %w", name, err)
		}
	}
	return nil
}

var errAbandoned = errors.New("it has left its transaction open")

// copyAll copies orders in a transaction that has begun, and ends it: one of twenty is
// aborted, one is left as it is.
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
		c.history.Committed(name, history.Unasked)
	}
	return nil
}

// follow reads the copies from their beginning on.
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

// finish ends the orders, waits until all are copied and no transaction is open, and ends the
// copiers.
func (c *copiers) finish() {
	c.t.Helper()
	c.full()
	c.ordering.Wait()
	c.await("the copiers have read all orders", func(ctx context.Context) error {
		ends, offsets, err := c.progress(ctx)
		for p, end := range ends {
			if offsets[p] < end {
				err = fmt.Errorf("they are at %d of %d in partition %d", offsets[p], end, p)
			}
		}
		return err
	})
	c.done()
	c.running.Wait()
	c.await("every last stable offset is at the end", func(ctx context.Context) error {
		topics := []string{copiesTopic, ordersTopic, "__consumer_offsets"}
		ends, err := c.admin.ListEndOffsets(ctx, topics...)
		if err = errors.Join(err, ends.Error()); err != nil {
			return err
		}
		stable, err := c.admin.ListCommittedOffsets(ctx, topics...)
		err = errors.Join(err, stable.Error())
		stable.Each(func(o kadm.ListedOffset) {
			if end, _ := ends.Lookup(o.Topic, o.Partition); o.Offset != end.Offset {
				err = fmt.Errorf("that of %s-%d is %d, and the end %d", o.Topic, o.Partition, o.Offset, end.Offset)
			}
		})
		return err
	})
}

// await waits until something is so.
func (c *copiers) await(what string, is func(context.Context) error) {
	c.t.Helper()
	if err := cluster.Until(c.ctx, recovery, is); err != nil {
		c.t.Fatalf("not within %v: %s: %v\n%s", recovery, what, err, c.report())
	}
}

// progress is where the orders end, and how far the copiers have come.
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
	c.t.Logf("%d records acknowledged as copies of %d, by %d transactions, %d were abandoned, %d copies in all; %d violations",
		len(o.Committed), len(o.Read), transactions, c.abandoned.Load(), copies, len(violations))
}

// committed are the copies that a reader of committed records gets.
func (c *copiers) committed() map[history.Position]history.Copy {
	c.t.Helper()
	all := map[history.Position]history.Copy{}
	ctx, cancel := context.WithTimeout(c.ctx, recovery)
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
			c.t.Fatalf("read the copies, %d came: %v", len(all), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				is, _ := history.ParseCopy(string(r.Value)) // what is none is unsent
				all[history.Position{Partition: r.Partition, Offset: r.Offset}] = is
			}
			end, _ := ends.Lookup(r.Topic, r.Partition)
			left[r.Partition] = r.Offset+1 < end.Offset
		})
	}
	return all
}
