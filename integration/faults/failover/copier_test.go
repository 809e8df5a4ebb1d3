//go:build processes && linux

package failover

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/history"
)

// copiesOfEach is the number of partitions that a transaction writes to.
const copiesOfEach = 2

// copier runs the transactions of a consume-transform-produce application. Its input is a counter instead of a topic, so that no consumer's timeouts
// count toward the failover time.
type copier struct {
	history    *history.Transactions
	index      int32 // the input partition in the history
	key, group coordinatorKey
	producer   *producer // nil after a failed transaction
	next       int64     // the next input offset
	started    int       // number of transactions
}

// copy runs one transaction. After a failure, it resumes from the committed offset, as a restarted application does.
func (c *copier) copy(ctx context.Context, r *router) (err error) {
	if c.producer == nil {
		if c.producer, err = r.initProducer(ctx, c.key.partition, &c.key.name); err == nil {
			c.next, err = r.fetchOffset(ctx, c.group)
		}
	}
	if err == nil {
		err = c.transact(ctx, r)
	}
	if err != nil {
		c.producer = nil
	}
	return err
}

func (c *copier) transact(ctx context.Context, r *router) error {
	c.started++
	name, p := fmt.Sprint(c.key.name, "-", c.started), c.producer
	for part := range copiesOfEach {
		record := history.Copy{Transaction: name, Of: history.Position{Partition: c.index, Offset: c.next}, Part: part}
		to := partition{copiesTopic, (c.index + int32(part)) % replicas}
		c.history.Writes(record)
		// Each transaction has a new producer epoch, so its sequence numbers start at 0.
		if _, err := r.send(ctx, to, p.produceRequest(to, 0, record.String())); err != nil {
			return err
		}
	}
	if _, err := r.send(ctx, c.group.partition, p.commitRequest(c.group.name, c.next+1)); err != nil {
		return err
	}
	c.history.Committed(name, history.Maybe)
	resp, err := r.send(ctx, c.key.partition, &kmsg.EndTxnRequest{TransactionalID: c.key.name, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: true})
	if err != nil {
		return err
	}
	c.history.Committed(name, history.Acknowledged)
	ended := resp.(*kmsg.EndTxnResponse)
	p.id, p.epoch = ended.ProducerID, ended.ProducerEpoch
	c.next++
	return nil
}
