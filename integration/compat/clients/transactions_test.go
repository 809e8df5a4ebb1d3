//go:build processes

package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

// producers lists the transactional clients. Each aborts one transaction and commits another that contains the job's values. If the job has a group,
// the committed transaction sets the offset of partition 0 to count. The aborted transaction has a higher offset, which must not take effect.
var producers = []struct {
	name, group string
	run         func(context.Context, *testing.T, *peer.Driver, job) error
}{
	{"franz-go", "", franzTransactions}, {"sarama", "by-sarama", saramaTransactions}, {"java", "", javaTransactions},
	{"librdkafka", "by-librdkafka", func(ctx context.Context, t *testing.T, _ *peer.Driver, j job) error {
		return programTransactions(ctx, nil, peer.Python(t), j.arguments(program(t, "transactions.py"))...)
	}},
	{"kafkajs", "by-kafkajs", func(ctx context.Context, t *testing.T, _ *peer.Driver, j job) error {
		return programTransactions(ctx, []string{"NODE_PATH=" + nodeModules(t)}, "node", j.arguments(program(t, "transactions.js"))...)
	}},
}

// TestTransactions runs transactions with every client that supports them. franz-go and the Java client must then consume exactly the committed
// records.
func TestTransactions(t *testing.T) {
	driver, node := peer.Require(t, peer.V43).StartDriver(t), single(t.Context(), t)
	for _, p := range producers {
		t.Run(p.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			j := job{node.Bootstrap, p.name, p.group, allCodecs[:1]}
			if err := create(ctx, j); err != nil {
				t.Fatal(err)
			}
			if err := p.run(ctx, t, driver, j); err != nil {
				t.Fatal(err)
			}
			if p.group != "" {
				if at, err := committed(kadm.RequireStable(ctx), j); err != nil || at != count {
					t.Errorf("committed offset is %d, want %d: %v", at, count, err)
				}
			}
			values, err := readCommitted(ctx, j, len(j.want()))
			if err != nil {
				t.Fatal(err)
			}
			j.check(t, "franz-go", values)
			var consumed struct{ Values []string }
			if err := driver.Do(ctx, "consume", peer.Args{"bootstrap": j.bootstrap, "topic": j.topic, "group": "java-" + p.name, "count": len(j.want()),
				"properties": map[string]string{"isolation.level": "read_committed"}}, &consumed); err != nil {
				t.Fatal(err)
			}
			j.check(t, "java", consumed.Values)
		})
	}
}

// TestTransactionEdgeCases runs librdkafka through edge cases: producers that are fenced, die or have their records deleted, and transactions that
// contain only offsets or only aborted records.
func TestTransactionEdgeCases(t *testing.T) {
	testtier.Peers(t)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	node := single(ctx, t)
	if err := programTransactions(ctx, nil, peer.Python(t), program(t, "edges.py"), node.Bootstrap); err != nil {
		t.Fatal(err)
	}
}

func programTransactions(ctx context.Context, env []string, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func franzTransactions(ctx context.Context, _ *testing.T, _ *peer.Driver, j job) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(j.bootstrap), kgo.TransactionalID("franz-go"), kgo.DefaultProduceTopic(j.topic))
	if err != nil {
		return err
	}
	defer client.Close()
	for _, end := range []struct {
		how    kgo.TransactionEndTry
		values []string
	}{{kgo.TryAbort, []string{"aborted"}}, {kgo.TryCommit, j.want()}} {
		if err := client.BeginTransaction(); err != nil {
			return err
		}
		var records []*kgo.Record
		for _, v := range end.values {
			records = append(records, kgo.KeyStringRecord(v, v))
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
		if err := client.EndTransaction(ctx, end.how); err != nil {
			return err
		}
	}
	return nil
}

func saramaTransactions(_ context.Context, _ *testing.T, _ *peer.Driver, j job) error {
	config := sarama.NewConfig()
	config.Version = sarama.V3_6_0_0
	config.Producer.RequiredAcks, config.Producer.Idempotent, config.Net.MaxOpenRequests = sarama.WaitForAll, true, 1
	config.Producer.Return.Successes, config.Producer.Transaction.ID = true, "sarama"
	producer, err := sarama.NewSyncProducer([]string{j.bootstrap}, config)
	if err != nil {
		return err
	}
	send := func(values ...string) error {
		var messages []*sarama.ProducerMessage
		for _, v := range values {
			messages = append(messages, &sarama.ProducerMessage{Topic: j.topic, Key: sarama.StringEncoder(v), Value: sarama.StringEncoder(v)})
		}
		return producer.SendMessages(messages)
	}
	offset := func(at int64) func() error {
		of := map[string][]*sarama.PartitionOffsetMetadata{j.topic: {{Offset: at}}}
		return func() error { return producer.AddOffsetsToTxn(of, j.group) }
	}
	for _, do := range []func() error{
		producer.BeginTxn, func() error { return send("aborted") }, offset(count + 1), producer.AbortTxn,
		producer.BeginTxn, func() error { return send(j.want()...) }, offset(count), producer.CommitTxn,
	} {
		if err := do(); err != nil {
			return errors.Join(err, producer.Close())
		}
	}
	return producer.Close()
}

// javaTransactions only commits with the Java client. The aborted transaction comes from a franz-go producer with the same transactional ID, which
// the Java producer fences.
func javaTransactions(ctx context.Context, _ *testing.T, driver *peer.Driver, j job) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(j.bootstrap), kgo.TransactionalID("java"), kgo.DefaultProduceTopic(j.topic))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, kgo.StringRecord("aborted")).FirstErr(); err != nil {
		return err
	}
	if err := driver.Do(ctx, "produce", peer.Args{"bootstrap": j.bootstrap, "topic": j.topic,
		"prefix": "value-none", "count": count, "properties": map[string]string{"transactional.id": "java"}}, nil); err != nil {
		return err
	}
	if err := client.EndTransaction(ctx, kgo.TryCommit); err == nil {
		return errors.New("a fenced producer committed its transaction")
	}
	return nil
}

// readCommitted consumes at least n committed records.
func readCommitted(ctx context.Context, j job, n int) (values []string, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(j.bootstrap), kgo.ConsumeTopics(j.topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for len(values) < n {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("consume failed after %d records: %w", len(values), err)
		}
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values, nil
}

// TestReadProcessWrite copies a topic in transactions, aborts every third transaction, and restarts the node partway through. The target topic must
// have each record exactly once, and the group must have consumed all records.
func TestReadProcessWrite(t *testing.T) {
	testtier.Peers(t)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	node := single(ctx, t)
	in := job{node.Bootstrap, "in", "copier", allCodecs[:1]}
	out := job{node.Bootstrap, "out", "", in.codecs}
	if err := errors.Join(create(ctx, in), create(ctx, out), franzTransactions(ctx, t, nil, in)); err != nil {
		t.Fatal(err)
	}
	if err := copyRecords(ctx, t, node, in, out.topic); err != nil {
		t.Fatal(err)
	}
	values, err := readCommitted(ctx, out, count)
	if err != nil {
		t.Fatal(err)
	}
	out.check(t, "franz-go", values)
}

// TestJavaReadProcessWrite is like TestReadProcessWrite, but uses the Java clients of both transaction protocol versions, each on its own topics.
func TestJavaReadProcessWrite(t *testing.T) {
	testtier.Peers(t)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	node := single(ctx, t)
	var copying errgroup.Group
	for _, v := range peer.Versions {
		in, out := job{node.Bootstrap, "in-" + string(v), "", allCodecs[:1]}, job{node.Bootstrap, "out-" + string(v), "", allCodecs[:1]}
		if err := errors.Join(create(ctx, in), create(ctx, out), franzTransactions(ctx, t, nil, in)); err != nil {
			t.Fatal(err)
		}
		driver := peer.Require(t, v).StartDriver(t)
		copying.Go(func() error {
			var stats struct{ Copied, Aborted, Failed int }
			err := driver.Do(ctx, "copy", peer.Args{"bootstrap": node.Bootstrap, "topic": in.topic, "to": out.topic, "count": count,
				"transactionalId": "copier-" + string(v), "group": "copier-" + string(v)}, &stats)
			t.Logf("%s: %+v", v, stats)
			return err
		})
	}
	// Kill the node after a few transactions.
	if _, err := readCommitted(ctx, job{node.Bootstrap, "out-" + string(peer.V43), "", nil}, count/4); err != nil {
		t.Fatal(err)
	}
	node.Kill()
	node.StartReady(ctx, t)
	if err := copying.Wait(); err != nil {
		t.Fatal(err)
	}
	for _, v := range peer.Versions {
		out := job{node.Bootstrap, "out-" + string(v), "", allCodecs[:1]}
		values, err := readCommitted(ctx, out, count)
		if err != nil {
			t.Fatal(err)
		}
		out.check(t, "franz-go", values)
	}
}

// copyRecords copies a job's committed records to another topic, a few records per transaction, until the group has consumed all of them.
func copyRecords(ctx context.Context, t *testing.T, node *cluster.Single, in job, to string) error {
	s, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(in.bootstrap), kgo.TransactionalID("copier"), kgo.ConsumeTopics(in.topic),
		kgo.ConsumerGroup(in.group), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DefaultProduceTopic(to))
	if err != nil {
		return err
	}
	defer s.Close()
	for copied, n := 0, 1; copied < len(in.want()); n++ {
		if n == 5 {
			node.Kill()
			node.StartReady(ctx, t)
		}
		fetches := s.PollRecords(ctx, 7)
		if ctx.Err() != nil {
			return fmt.Errorf("after %d records: %w", copied, ctx.Err())
		}
		if err := s.Begin(); err != nil {
			return err
		}
		produced := kgo.AbortingFirstErrPromise(s.Client())
		fetches.EachRecord(func(r *kgo.Record) {
			s.Produce(ctx, kgo.KeyStringRecord(string(r.Key), string(r.Value)), produced.Promise())
		})
		committed, err := s.End(ctx, kgo.TransactionEndTry(produced.Err() == nil && n%3 != 0))
		if err != nil {
			return fmt.Errorf("end transaction %d: %w", n, err)
		}
		if committed {
			copied += fetches.NumRecords()
		}
	}
	// The coordinator responds to EndTxn before the transaction marker makes the offsets visible in the group.
	return cluster.Until(ctx, time.Minute, func(ctx context.Context) error { return caughtUp(ctx, s.Client(), in) })
}

// caughtUp returns an error unless the group's offsets are past the last record of each partition.
func caughtUp(ctx context.Context, client *kgo.Client, in job) error {
	lags, err := kadm.NewClient(client).Lag(ctx, in.group)
	if err != nil {
		return err
	}
	for _, p := range lags[in.group].Lag.Sorted() {
		if p.Lag > 1 { // a transaction marker may follow the last record
			return fmt.Errorf("the group has a lag of %d records on partition %d", p.Lag, p.Partition)
		}
	}
	return nil
}
