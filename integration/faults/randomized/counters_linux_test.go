//go:build processes

package randomized

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/history"
)

const (
	counterID    = "counter"
	counterPause = 10 * time.Millisecond
)

// counters are two clients that commit increasing offsets, one of them in transactions. They do not join their groups, because a rebalance would take
// longer than a round of TestReferencePowerLossOfAll. The transactions copy orders that exist only as offsets.
type counters struct {
	*testbed
	history  *history.Transactions
	admin    *kadm.Client
	ordersID [16]byte
	// While a client runs, it owns its fields.
	transactions                     int
	ordered                          int64 // the end offset of the orders that a transaction has tried to copy
	sentCommits, acknowledgedCommits int64
}

func newCounters(s *testbed) *counters {
	client := s.client()
	s.t.Cleanup(client.Close)
	c := &counters{testbed: s, history: history.NewTransactions(), admin: kadm.NewClient(client)}
	c.await("the orders topic is listed", func(ctx context.Context) error {
		topics, err := c.admin.ListTopics(ctx, ordersTopic)
		c.ordersID = topics[ordersTopic].ID
		return errors.Join(err, topics.Error())
	})
	return c
}

// startCommits commits offsets until stop is called.
func (c *counters) startCommits() (stop func()) {
	return c.background("the group coordinator", func(ctx context.Context, served func()) {
		for ; ctx.Err() == nil; time.Sleep(counterPause) {
			c.sentCommits++
			var offsets kadm.Offsets
			offsets.AddOffset(recordsTopic, 0, c.sentCommits, -1)
			if c.admin.CommitAllOffsets(ctx, nodeGroup, offsets) == nil {
				c.acknowledgedCommits = c.sentCommits
				served()
			}
		}
	})
}

// checkCommits checks that the last acknowledged commit of startCommits has survived.
func (c *counters) checkCommits() {
	c.t.Helper()
	var got int64
	c.await("the offsets can be fetched", func(ctx context.Context) (err error) {
		got, err = c.committedOffset(ctx, nodeGroup, recordsTopic)
		return err
	})
	if err := history.CheckCommit(got, c.acknowledgedCommits, c.sentCommits); err != nil {
		c.t.Errorf("%s: %v", history.LostCommit, err)
	}
}

// committedOffset returns a group's offset for partition 0 of a topic, or 0 if it has none.
func (c *counters) committedOffset(ctx context.Context, group, topic string) (int64, error) {
	offsets, err := c.admin.FetchOffsets(kadm.RequireStable(ctx), group)
	found, _ := offsets.Lookup(topic, 0)
	return found.At, errors.Join(err, offsets.Error())
}

// startTransactions runs transactions until stop is called.
func (c *counters) startTransactions() (stop func()) {
	return c.background("the transaction coordinator", func(ctx context.Context, served func()) {
		for ; ctx.Err() == nil; time.Sleep(counterPause) {
			client, next, err := c.takeOver(ctx)
			stillOpen := context.AfterFunc(ctx, client.Close) // The context does not cancel a Produce request that has been sent.
			for ; err == nil; time.Sleep(counterPause) {
				// Every fifth transaction is aborted.
				try := kgo.TransactionEndTry(c.transactions%5 != 4)
				if err = c.transact(ctx, client, next, try); err == nil && try == kgo.TryCommit {
					next++
					served()
				}
			}
			if stillOpen() {
				client.Close()
			}
		}
	})
}

// takeOver ends the transaction that an earlier client has left open, and returns the next order. The caller must close the client, even on error.
func (c *counters) takeOver(ctx context.Context) (client *kgo.Client, next int64, err error) {
	client = c.client(kgo.TransactionalID(counterID), kgo.DefaultProduceTopic(copiesTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0))
	if _, _, err = client.ProducerID(ctx); err == nil {
		next, err = c.committedOffset(ctx, copiersGroup, ordersTopic)
	}
	return client, next, err
}

// transact writes a copy of an order to each partition, and commits the offset after the order.
func (c *counters) transact(ctx context.Context, client *kgo.Client, order int64, try kgo.TransactionEndTry) error {
	name := fmt.Sprint(counterID, c.transactions)
	c.transactions++
	c.ordered = max(c.ordered, order+1)
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	var records []*kgo.Record
	for part := range partitions {
		is := history.Copy{Transaction: name, Of: history.Position{Offset: order}, Part: part}
		c.history.Writes(is)
		records = append(records, &kgo.Record{Partition: int32(part), Value: []byte(is.String())})
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	if err := c.sendOffset(ctx, client, order+1); err != nil {
		return err
	}
	if try == kgo.TryAbort {
		return client.EndTransaction(ctx, try)
	}
	c.history.Committed(name, history.Maybe)
	if err := client.EndTransaction(ctx, try); err != nil {
		return err
	}
	c.history.Committed(name, history.Acknowledged)
	return nil
}

// sendOffset adds an offset to the open transaction. With KIP-890, the group coordinator adds its own partition to the transaction.
func (c *counters) sendOffset(ctx context.Context, client *kgo.Client, offset int64) (err error) {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	if req.ProducerID, req.ProducerEpoch, err = client.ProducerID(ctx); err != nil {
		return err
	}
	req.TransactionalID, req.Group, req.Generation = counterID, copiersGroup, -1
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{
		Topic: ordersTopic, TopicID: c.ordersID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
	}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// check ends the last transaction, and compares the committed copies and the committed offset with the history.
func (c *counters) check() {
	c.t.Helper()
	var offset int64
	c.await("the last transaction has ended", func(ctx context.Context) error {
		client, next, err := c.takeOver(ctx)
		client.Close()
		offset = next
		return err
	})
	c.awaitNoOpenTransaction()
	c.checkCopies(offset)
}
