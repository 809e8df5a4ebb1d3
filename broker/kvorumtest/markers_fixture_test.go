package kvorumtest_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/kvorumtest"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

var (
	coordinatorPartition = kafka.TopicPartition{Topic: kafka.TransactionsTopic}
	offsetsPartition     = kafka.TopicPartition{Topic: kafka.OffsetsTopic}
	// The two data partitions have different leaders, so that one of them reaches the coordinator over the network.
	dataPartitions        = []kafka.TopicPartition{{Topic: "t"}, {Topic: "t", Partition: 1}}
	transactionPartitions = append(slices.Clone(dataPartitions), offsetsPartition)
)

// markerTest is a transactional producer on a cluster of two brokers. It sends each request itself, so that a test determines the epochs and sequence numbers.
type markerTest struct {
	t       *testing.T
	ctx     context.Context
	cluster *kvorumtest.Cluster
	dirs    []string
	client  *kgo.Client

	version  int16
	producer txncore.Producer
	sequence int32
	written  []string
}

func newMarkerTest(t *testing.T, version int16) *markerTest {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	m := &markerTest{t: t, ctx: ctx, dirs: []string{t.TempDir(), t.TempDir()}, version: version}
	m.cluster = kvorumtest.StartCluster(t, 2, kvorumtest.Topics(kvorumtest.Topic{Name: "t", Partitions: 2, Replicas: 1}),
		kvorumtest.Property("log.flush.interval.messages", "9223372036854775807"),
		kvorumtest.Property("transaction.state.log.num.partitions", "1"), kvorumtest.Property("offsets.topic.num.partitions", "1"),
		kvorumtest.PropertyOf(1, "log.dirs", filepath.ToSlash(m.dirs[0])), kvorumtest.PropertyOf(2, "log.dirs", filepath.ToSlash(m.dirs[1])))
	versions := kversion.Tip()
	for key, latest := range map[kmsg.Key]int16{kmsg.Produce: 11, kmsg.EndTxn: 4, kmsg.TxnOffsetCommit: 4} {
		versions.SetMaxKeyVersion(key.Int16(), latest+version/2) // Transaction version 2 starts with the next version of each API.
	}
	versions.SetMaxKeyVersion(kmsg.AddPartitionsToTxn.Int16(), 3)
	versions.SetMaxKeyVersion(kmsg.OffsetFetch.Int16(), 7)
	var err error
	m.client, err = kgo.NewClient(kgo.SeedBrokers(m.cluster.Bootstrap), kgo.MaxVersions(versions))
	m.check(err)
	t.Cleanup(m.client.Close)
	for kind := range int8(2) { // The first request for a group or transaction coordinator creates its topic.
		m.until("a coordinator exists", func() bool {
			r, err := (&kmsg.FindCoordinatorRequest{CoordinatorType: kind, CoordinatorKey: "x"}).RequestWith(ctx, m.client)
			return err == nil && r.ErrorCode == 0
		})
	}
	m.initialize()
	return m
}

func (m *markerTest) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *markerTest) until(what string, done func() bool) {
	m.t.Helper()
	for poll := time.Tick(10 * time.Millisecond); !done(); <-poll {
		if m.ctx.Err() != nil {
			m.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// partition returns the metadata of a partition once it has a leader.
func (m *markerTest) partition(tp kafka.TopicPartition) (found kmsg.MetadataResponseTopicPartition) {
	m.t.Helper()
	m.until(tp.String()+" has a leader", func() bool {
		r, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &tp.Topic}}}).RequestWith(m.ctx, m.client)
		return err == nil && slices.ContainsFunc(r.Topics[0].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			found = p
			return p.Partition == int32(tp.Partition) && p.Leader > 0
		})
	})
	return found
}

// send sends a request to the leader of a partition until the response has the wanted code. Any other code must be retriable.
func (m *markerTest) send(to kafka.TopicPartition, req kmsg.Request, want errcode.Code, codeOf func(kmsg.Response) int16) {
	m.t.Helper()
	name := kmsg.NameForKey(req.Key())
	m.until(name+" has a final response", func() bool {
		r, err := m.client.Broker(int(m.partition(to).Leader)).Request(m.ctx, req)
		if err != nil {
			return false
		}
		code := errcode.Code(codeOf(r))
		if code != want && code != errcode.ConcurrentTransactions && !kerr.IsRetriable(kerr.ErrorForCode(int16(code))) {
			m.t.Fatalf("%s to the leader of %s: got %v, want %v", name, to, code, want)
		}
		return code == want
	})
}

// initialize starts a new producer with the same transactional ID.
func (m *markerTest) initialize() {
	m.t.Helper()
	req := &kmsg.InitProducerIDRequest{TransactionalID: kmsg.StringPtr("x"), TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1}
	m.send(coordinatorPartition, req, errcode.None, func(r kmsg.Response) int16 {
		res := r.(*kmsg.InitProducerIDResponse)
		m.producer = txncore.Producer{ID: kafka.ProducerID(res.ProducerID), Epoch: res.ProducerEpoch}
		return res.ErrorCode
	})
	m.sequence = 0
}

// write writes a value to each data partition, and commits an offset for the group with that name.
func (m *markerTest) write(value string) {
	m.t.Helper()
	m.wantWrite(value, errcode.None)
}

func (m *markerTest) wantWrite(value string, want errcode.Code) {
	m.t.Helper()
	id, epoch := int64(m.producer.ID), m.producer.Epoch
	if m.version < 2 {
		m.send(coordinatorPartition, &kmsg.AddPartitionsToTxnRequest{
			TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0, 1}}},
		}, errcode.None, func(r kmsg.Response) int16 {
			return r.(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode
		})
		m.send(coordinatorPartition, &kmsg.AddOffsetsToTxnRequest{TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch, Group: value},
			errcode.None, func(r kmsg.Response) int16 { return r.(*kmsg.AddOffsetsToTxnResponse).ErrorCode })
	}
	b := batch.NewBuilder(batch.None.Default())
	b.SetProducer(m.producer.ID, epoch, m.sequence, true)
	b.Add(time.Now().UnixMilli(), nil, []byte(value))
	for _, tp := range dataPartitions {
		m.send(tp, &kmsg.ProduceRequest{TransactionID: kmsg.StringPtr("x"), Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
			Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: int32(tp.Partition), Records: b.AppendTo(nil, 0, kafka.NoEpoch)}},
		}}}, want, func(r kmsg.Response) int16 { return r.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode })
	}
	m.send(offsetsPartition, &kmsg.TxnOffsetCommitRequest{
		TransactionalID: "x", Group: value, ProducerID: id, ProducerEpoch: epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}},
	}, want, func(r kmsg.Response) int16 {
		return r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	})
	m.sequence++
	m.written = append(m.written, value)
}

// end ends the transaction and waits until its markers are written.
func (m *markerTest) end(commit bool) {
	m.t.Helper()
	req := &kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: int64(m.producer.ID), ProducerEpoch: m.producer.Epoch, Commit: commit}
	m.send(coordinatorPartition, req, errcode.None, func(r kmsg.Response) int16 {
		res := r.(*kmsg.EndTxnResponse)
		if m.version >= 2 {
			m.producer.Epoch = res.ProducerEpoch
			m.sequence = 0
		}
		return res.ErrorCode
	})
	m.until("the transaction has completed", func() bool {
		r, err := (&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"x"}}).RequestWith(m.ctx, m.client)
		return err == nil && slices.Contains([]string{"CompleteCommit", "CompleteAbort"}, r.TransactionStates[0].State)
	})
}

func (m *markerTest) transact(value string, commit bool) {
	m.t.Helper()
	m.write(value)
	m.end(commit)
}

// tailOf returns the current size of the only segment of each partition, by path.
func (m *markerTest) tailOf(partitions ...kafka.TopicPartition) map[string]int64 {
	m.t.Helper()
	sizes := map[string]int64{}
	for _, tp := range partitions {
		path := filepath.Join(m.dirs[m.partition(tp).Leader-1], tp.String(), "00000000000000000000.log")
		info, err := os.Stat(path)
		m.check(err)
		sizes[path] = info.Size()
	}
	return sizes
}

// withoutLastBatch reduces each size by the last batch of its segment.
func (m *markerTest) withoutLastBatch(sizes map[string]int64) map[string]int64 {
	m.t.Helper()
	for path, size := range sizes {
		data, err := os.ReadFile(path)
		m.check(err)
		for v, err := range batch.All(data[:size]) {
			m.check(err)
			sizes[path] = size - int64(v.Size())
		}
	}
	return sizes
}

// lose restarts the cluster with segments truncated to the given sizes. It also removes the files of a clean shutdown, which a power loss would not leave.
func (m *markerTest) lose(sizes map[string]int64) {
	m.t.Helper()
	m.cluster.Stop(2)
	m.cluster.Stop(1)
	for path, size := range sizes {
		m.check(os.Truncate(path, size))
		for _, pattern := range []string{"*.snapshot*", "*index", "../.kafka_cleanshutdown", "../*-offset-checkpoint"} {
			files, err := filepath.Glob(filepath.Join(filepath.Dir(path), pattern))
			m.check(err)
			for _, file := range files {
				m.check(os.Remove(file))
			}
		}
	}
	m.check(m.cluster.Start(m.ctx, 1))
	m.check(m.cluster.Start(m.ctx, 2))
}

// wantCommitted commits a last transaction with a new producer, and checks the values and the group offsets that were committed before it.
func (m *markerTest) wantCommitted(want ...string) {
	m.t.Helper()
	m.initialize()
	m.transact("last", true)
	want = append(want, "last")
	reader, err := kgo.NewClient(kgo.SeedBrokers(m.cluster.Bootstrap), kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	m.check(err)
	defer reader.Close()
	var values [2][]string
	m.until("the consumer has the last transaction", func() bool {
		for _, r := range reader.PollFetches(m.ctx).Records() {
			values[r.Partition] = append(values[r.Partition], string(r.Value))
		}
		return slices.Contains(values[0], "last") && slices.Contains(values[1], "last")
	})
	var groups []string
	for _, group := range m.written {
		req := &kmsg.OffsetFetchRequest{Group: group, RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
		m.send(offsetsPartition, req, errcode.None, func(r kmsg.Response) int16 {
			res := r.(*kmsg.OffsetFetchResponse)
			if res.ErrorCode != 0 {
				return res.ErrorCode
			}
			if res.Topics[0].Partitions[0].Offset >= 0 {
				groups = append(groups, group)
			}
			return res.Topics[0].Partitions[0].ErrorCode
		})
	}
	if !slices.Equal(values[0], want) || !slices.Equal(values[1], want) || !slices.Equal(groups, want) {
		m.t.Errorf("got the records %q and the offsets of the groups %q, want %q", values, groups, want)
	}
}
