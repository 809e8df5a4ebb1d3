//go:build processes

package durability

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
	"kvorum/internal/testkit/testseeds"
)

const (
	groups = 3
	// progress is the number of acknowledgements that each client adds between two steps of a test.
	progress = 6
	// A client pauses for at most busyPause while a test waits for progress and for busyPeriod after
	// that, so that a fault meets requests in flight. Otherwise it saves CPU time with idlePause.
	busyPause, idlePause, busyPeriod = 20 * time.Millisecond, 400 * time.Millisecond, 300 * time.Millisecond
)

// load is an idempotent acks=all producer for each partition, and groups that commit increasing offsets.
type load struct {
	*operator
	history                    *history.History
	stopProducers, stopCommits func()

	acked     [cluster.TopicPartitions]atomic.Int64 // The number of acknowledged records.
	committed [groups]atomic.Int64                  // The offset that each group has to retain.
	busyUntil atomic.Int64                          // In Unix milliseconds.
}

func startLoad(o *operator) *load {
	l := &load{operator: o, history: history.New()}
	l.stopProducers = l.spawn(cluster.TopicPartitions, l.produce)
	l.stopCommits = l.spawn(groups, func(ctx context.Context, group int) {
		for ctx.Err() == nil {
			_ = l.commit(ctx, group) // The next commit repeats a failed one.
			l.pause()
		}
	})
	return l
}

// spawn runs n workers until the function that it returns is called, or the test ends.
func (l *load) spawn(n int, work func(ctx context.Context, i int)) (stop func()) {
	ctx, cancel := context.WithCancel(l.ctx)
	var workers sync.WaitGroup
	for i := range n {
		workers.Go(func() { work(ctx, i) })
	}
	stop = func() {
		cancel()
		workers.Wait()
	}
	l.t.Cleanup(stop)
	return stop
}

func (l *load) pause() {
	if time.Now().UnixMilli() < l.busyUntil.Load() {
		time.Sleep(testseeds.Duration(busyPause))
	} else {
		time.Sleep(testseeds.Duration(idlePause))
	}
}

// produce writes to one partition without waiting for responses, so that requests are pipelined.
// Each partition has its own producer: a client that detects a legitimate loss changes its epoch,
// and would then duplicate the batches that it has in flight to other partitions.
func (l *load) produce(ctx context.Context, partition int) {
	client := l.NewClient(kgo.ProducerLinger(0), kgo.MaxBufferedRecords(20), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	for n := 0; ctx.Err() == nil; n++ {
		client.Produce(ctx, l.record(partition, fmt.Sprintf("p%d-%d", partition, n)), l.noteResult)
		if n%3 == 2 {
			l.pause()
		}
	}
}

func (l *load) record(partition int, value string) *kgo.Record {
	l.history.Sent(value)
	return &kgo.Record{Topic: cluster.Topic, Partition: int32(partition), Value: []byte(value)}
}

func (l *load) noteResult(r *kgo.Record, err error) {
	if err == nil {
		l.history.Acked(string(r.Value), history.Position{Partition: r.Partition, Offset: r.Offset})
		l.acked[r.Partition].Add(1)
	}
}

func groupName(group int) string { return fmt.Sprint("group-", group) }

// commit commits a group's next offset.
func (l *load) commit(ctx context.Context, group int) error {
	name, next := groupName(group), l.committed[group].Load()+1
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: cluster.Topic, At: next, LeaderEpoch: -1, Metadata: commitMetadata(name, next)})
	err := l.Admin().CommitAllOffsets(ctx, name, offsets)
	if err == nil {
		l.committed[group].Store(next)
	}
	return err
}

// awaitProgress waits until every producer and every group has received more acknowledgements.
func (l *load) awaitProgress() {
	l.t.Helper()
	l.awaitGrowth("every group commits", l.committed[:])
	l.awaitRecords()
}

func (l *load) awaitRecords() {
	l.t.Helper()
	l.awaitGrowth("every partition accepts records", l.acked[:])
}

func (l *load) awaitGrowth(what string, counters []atomic.Int64) {
	l.t.Helper()
	before := make([]int64, len(counters))
	for i := range counters {
		before[i] = counters[i].Load()
	}
	l.Eventually(what, func(context.Context) error {
		l.busyUntil.Store(time.Now().Add(busyPeriod).UnixMilli())
		for i := range counters {
			if now := counters[i].Load(); now < before[i]+progress {
				return fmt.Errorf("client %d went from %d to %d acknowledgements", i, before[i], now)
			}
		}
		return nil
	})
}

// crash limits the records and commits that must survive to the ones that the surviving disks hold.
func (l *load) crash(disks []map[history.Position]string, commits map[string]int64) {
	l.history.Crash(disks...)
	for group := range groups {
		l.committed[group].Store(min(l.committed[group].Load(), commits[groupName(group)]))
	}
}

// verify reads all records and committed offsets as a client, and compares them with what was
// acknowledged. It returns the offsets at which partitions forked. The load must be stopped.
func (l *load) verify() (forks map[int32]int64) {
	l.t.Helper()
	var records map[history.Position]string
	l.Eventually("all records are read", func(ctx context.Context) (err error) {
		records, err = l.readAll(ctx)
		return err
	})
	if violations := l.history.CheckRecords(records); len(violations) > 0 {
		l.t.Errorf("%d violations among %d required records, such as %q", len(violations), l.history.Required(), violations[:min(3, len(violations))])
	}
	for group := range groups {
		var offsets kadm.OffsetResponses
		l.Eventually("the committed offsets are read", func(ctx context.Context) (err error) {
			offsets, err = l.Admin().FetchOffsets(ctx, groupName(group))
			return errors.Join(err, offsets.Error())
		})
		got, _ := offsets.Lookup(cluster.Topic, 0)
		if err := history.CheckCommit(got.At, l.committed[group].Load(), math.MaxInt64); err != nil { // A disk can hold a commit that was in flight.
			l.t.Errorf("%s: %s: %v", history.LostCommit, groupName(group), err)
		}
	}
	if l.t.Failed() {
		l.t.FailNow()
	}
	return l.history.Forks(records)
}

// readAll consumes every partition up to its high watermark.
func (l *load) readAll(ctx context.Context) (map[history.Position]string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	ends, err := l.Admin().ListEndOffsets(ctx, cluster.Topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return nil, err
	}
	client := l.NewClient(kgo.ConsumeTopics(cluster.Topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(100*time.Millisecond))
	defer client.Close()
	return cluster.ReadRecords(ctx, client, ends[cluster.Topic])
}

// verifyWritable checks that a new producer can write to every partition, that every group can
// commit, and that the brokers' logs then become identical.
func (l *load) verifyWritable(brokers []*cluster.Node) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.ctx, waitTimeout)
	defer cancel()
	var records []*kgo.Record
	for partition := range cluster.TopicPartitions {
		records = append(records, l.record(partition, fmt.Sprint("last-", partition)))
	}
	l.NoError(l.NewClient().ProduceSync(ctx, records...).FirstErr())
	for group := range groups {
		l.Eventually("a group commits", func(ctx context.Context) error { return l.commit(ctx, group) })
	}
	l.verifyReplicasAreEqual(brokers)
}

// verifyReplicasAreEqual waits until the brokers' logs of the topic are identical. The load must be stopped.
func (l *load) verifyReplicasAreEqual(brokers []*cluster.Node) {
	l.t.Helper()
	dirs := cluster.DataDirs(brokers...)
	cluster.SameBytes(l.ctx, l.t, dirs, cluster.Topic, cluster.TopicPartitions)
}
