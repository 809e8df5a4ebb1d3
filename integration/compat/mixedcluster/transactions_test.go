//go:build processes

package mixedcluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
)

// TestTransactions runs the transaction part of TestMixed in a cluster with the latest feature levels, in which partition leaders add partitions to
// transactions (KIP-890).
func TestTransactions(t *testing.T) {
	kit := peer.Require(t, peer.V43)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	w := &fixture{T: t, ctx: ctx, driver: kit.StartDriver(t)}
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1})
	w.connect(q.Brokers(ctx, t, w.driver, stateTopics, kit), q.StartKvorumBrokers(ctx, t, 2, stateTopics))
	w.transactions()
}

// transactions has every broker coordinate transactions that span partitions on all brokers and commit offsets for a group on each broker. It then
// moves the coordinators from broker to broker while a producer keeps running.
func (w *fixture) transactions(options ...kgo.Opt) {
	start := time.Now()
	w.create(w.nodes[0], "copied", []int32{w.nodes[0].id}, []int32{w.nodes[1].id}, []int32{w.nodes[2].id})
	var want []string
	offsets := map[string]int64{}
	for _, t := range w.nodes {
		id := w.coordinated("transaction", t, func(ids ...string) kadm.FindCoordinatorResponses { return w.Admin().FindTxnCoordinators(w.ctx, ids...) })
		c := w.NewClient(append(options, kgo.TransactionalID(id), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
		for _, g := range w.nodes {
			group := w.coordinated("offsets-"+t.name, g,
				func(ids ...string) kadm.FindCoordinatorResponses {
					return w.Admin().FindGroupCoordinators(w.ctx, ids...)
				})
			name := fmt.Sprintf("%s with a group on %s", t.name, g.name)
			w.transaction(c, "aborted by "+name, id, group, 99, kgo.TryAbort)
			offsets[group] = int64(len(offsets)) + 1
			w.transaction(c, name, id, group, offsets[group], kgo.TryCommit)
			want = append(want, name, name, name)
		}
	}
	want = append(want, w.coordinatorsMove(options)...)
	var read struct{ Values []string }
	w.NoError(w.driver.Do(w.ctx, "consume", peer.Args{"bootstrap": w.nodes[1].address, "topic": "copied", "group": "java-copied", "count": len(want),
		"properties": map[string]string{"isolation.level": "read_committed"}}, &read))
	w.checkValues("committed records", read.Values, want)
	for group, at := range offsets {
		found, err := w.Admin().FetchOffsets(kadm.RequireStable(w.ctx), group)
		if o, _ := found.Lookup("copied", 0); err != nil || o.At != at {
			w.Errorf("%s has committed %d, want %d: %v", group, o.At, at, err)
		}
	}
	w.Eventually("no transaction to be open", func(context.Context) error {
		stable, err := w.Admin().ListCommittedOffsets(w.ctx, "copied")
		ends, failed := w.Admin().ListEndOffsets(w.ctx, "copied")
		stable.Each(func(o kadm.ListedOffset) {
			if end, _ := ends.Lookup(o.Topic, o.Partition); end.Offset != o.Offset {
				err = errors.Join(err, fmt.Errorf("partition %d has end offset %d and last stable offset %d", o.Partition, end.Offset, o.Offset))
			}
		})
		return errors.Join(err, failed)
	})
	w.Logf("transactions on each broker: %v", time.Since(start).Round(time.Millisecond))
}

// coordinated returns a group ID or transactional ID whose coordinator is the given broker.
func (w *fixture) coordinated(prefix string, by node, find func(...string) kadm.FindCoordinatorResponses) (name string) {
	w.Helper()
	names := make([]string, 50)
	for i := range names {
		names[i] = fmt.Sprintf("%s-%d", prefix, i)
	}
	w.Eventually("an ID that "+by.name+" coordinates", func(context.Context) error {
		var failed error
		for id, found := range find(names...) {
			if failed = errors.Join(failed, found.Err); found.Err == nil && found.NodeID == by.id {
				name = id
				return nil
			}
		}
		return errors.Join(errors.New("no candidate maps to this broker"), failed)
	})
	return name
}

// transaction runs a transaction that produces a record to each partition and commits an offset for a group.
func (w *fixture) transaction(c *kgo.Client, value, id, group string, at int64, how kgo.TransactionEndTry) {
	w.Helper()
	w.NoError(c.BeginTransaction())
	for p := range int32(3) {
		w.NoError(c.ProduceSync(w.ctx, &kgo.Record{Topic: "copied", Partition: p, Value: []byte(value)}).FirstErr())
	}
	w.NoError(commitOffset(w.ctx, c, id, group, at))
	w.NoError(c.EndTransaction(w.ctx, how))
}

// commitOffset commits a group's offset in the client's transaction, as a producer that is not a member of the group would.
func commitOffset(ctx context.Context, c *kgo.Client, id, group string, at int64) error {
	producer, epoch, err := c.ProducerID(ctx)
	if err != nil {
		return err
	}
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = id, producer, epoch, group
	added, err := add.RequestWith(ctx, c)
	if err == nil {
		err = kerr.ErrorForCode(added.ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("add the offsets of %s: %w", group, err)
	}
	commit, topic, partition := kmsg.NewPtrTxnOffsetCommitRequest(), kmsg.NewTxnOffsetCommitRequestTopic(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	commit.TransactionalID, commit.ProducerID, commit.ProducerEpoch, commit.Group = id, producer, epoch, group
	topics, err := kadm.NewClient(c).ListTopics(ctx, "copied")
	if err != nil {
		return err
	}
	topic.Topic, topic.TopicID, partition.Offset = "copied", topics["copied"].ID, at // versions 6 and later use the topic ID
	topic.Partitions = append(topic.Partitions, partition)
	commit.Topics = append(commit.Topics, topic)
	done, err := commit.RequestWith(ctx, c)
	if err == nil {
		err = kerr.ErrorForCode(done.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("commit the offsets of %s: %w", group, err)
	}
	return nil
}

// coordinatorsMove makes each broker in turn the coordinator of all transactions, and returns the values that a producer committed during the moves.
func (w *fixture) coordinatorsMove(options []kgo.Opt) (committed []string) {
	w.Helper()
	c := w.NewClient(append(options, kgo.TransactionalID("continuous"), kgo.DefaultProduceTopic("copied"))...)
	ctx, stop := context.WithCancel(w.ctx)
	defer stop()
	var ended sync.WaitGroup
	var mu sync.Mutex
	ended.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			value, how := fmt.Sprint("continuous ", n), kgo.TransactionEndTry(n%4 != 0)
			err := c.BeginTransaction()
			if err == nil {
				err = c.ProduceSync(w.ctx, kgo.StringRecord(value)).FirstErr()
			}
			if err = errors.Join(err, c.EndTransaction(w.ctx, how)); err != nil {
				w.Errorf("transaction %d, while coordinators move: %v", n, err)
				return
			}
			if how == kgo.TryCommit {
				mu.Lock()
				committed = append(committed, value)
				mu.Unlock()
			}
		}
	})
	partitions, err := w.Admin().ListTopics(w.ctx, kafka.TransactionsTopic)
	w.NoError(err)
	for i := range w.nodes {
		order := []int32{w.nodes[i].id, w.nodes[(i+1)%3].id, w.nodes[(i+2)%3].id}
		var to kadm.AlterPartitionAssignmentsReq
		var all kadm.TopicsSet
		for p := range partitions[kafka.TransactionsTopic].Partitions {
			to.Assign(kafka.TransactionsTopic, p, order)
			all.Add(kafka.TransactionsTopic, p)
		}
		moved, err := w.Admin().AlterPartitionAssignments(w.ctx, to)
		w.NoError(errors.Join(err, moved.Error()))
		w.Eventually("all coordinators on "+w.nodes[i].name, func(context.Context) error {
			if _, err := w.Admin().ElectLeaders(w.ctx, kadm.ElectPreferredReplica, all); err != nil {
				return err
			}
			now, err := w.Admin().ListTopics(w.ctx, kafka.TransactionsTopic)
			for _, p := range now[kafka.TransactionsTopic].Partitions {
				if p.Leader != order[0] {
					err = errors.Join(err, fmt.Errorf("partition %d is led by %d", p.Partition, p.Leader))
				}
			}
			return err
		})
		mu.Lock()
		before := len(committed)
		mu.Unlock()
		w.Eventually("commits on "+w.nodes[i].name, func(context.Context) error {
			mu.Lock()
			defer mu.Unlock()
			if len(committed) < before+3 && !w.Failed() {
				return fmt.Errorf("only %d new commits", len(committed)-before)
			}
			return nil
		})
	}
	stop()
	ended.Wait()
	return committed
}

// olderClients limits a client to the protocol versions from before Kafka 4.0.
var olderClients = kgo.MaxVersions(kversion.V3_9_0())
