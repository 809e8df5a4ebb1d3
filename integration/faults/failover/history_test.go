//go:build processes && linux

package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
)

// checkHistory stops the load, compares its histories with the state of the cluster, and checks that the replicas are identical. It returns the
// number of acknowledged records.
func (b *testbed) checkHistory() (records int) {
	b.stopLoad()
	ctx, cancel := context.WithTimeout(b.t.Context(), recoveryTimeout)
	defer cancel()
	r := b.newRouter(&probe{})
	violations := slices.Concat(b.load.records.CheckRecords(b.readCommitted(ctx, cluster.Topic)), b.load.transactions.Check(b.copied(ctx, r)))
	for _, c := range b.load.committers {
		if err := c.verify(ctx, r); err != nil {
			b.t.Fatalf("fetch the offset of group %s: %v", c.group.name, err)
		}
		violations = append(violations, c.violations...)
	}
	for _, v := range violations[:min(len(violations), 20)] {
		b.t.Error(v)
	}
	dirs := cluster.DataDirs(b.brokers...)
	cluster.SameBytes(ctx, b.t, dirs, cluster.Topic, cluster.TopicPartitions)
	_, _, records = b.load.records.Counts()
	transactions, _ := b.load.transactions.Counts()
	b.t.Logf("%d records acknowledged, %d transactions committed, %d violations", records, transactions, len(violations))
	return records
}

func (b *testbed) stopLoad() {
	b.load.stopping.Store(true)
	b.await("the load has stopped", func(context.Context, *kgo.Client) error {
		if b.load.running.Load() > 0 {
			return fmt.Errorf("an operation has not succeeded: %v", b.load.probes)
		}
		return nil
	})
}

// copied returns the committed records and offsets of the copiers.
func (b *testbed) copied(ctx context.Context, r *router) history.Copied {
	o := history.Copied{Committed: b.readCommitted(ctx, copiesTopic), Offsets: map[int32]int64{}}
	for _, c := range b.load.copiers {
		offset, err := r.fetchOffset(ctx, c.group)
		if err != nil {
			b.t.Fatalf("fetch the offset of group %s: %v", c.group.name, err)
		}
		o.Offsets[c.index] = offset
		for at := range int64(c.started) {
			o.Read = append(o.Read, history.Position{Partition: c.index, Offset: at})
		}
	}
	return o
}

// readCommitted reads a topic up to its end offsets. A hanging transaction makes it time out.
func (b *testbed) readCommitted(ctx context.Context, topic string) map[history.Position]string {
	var ends kadm.ListedOffsets
	b.await("the end offsets are available", func(ctx context.Context, client *kgo.Client) (err error) {
		ends, err = kadm.NewClient(client).ListEndOffsets(ctx, topic)
		return errors.Join(err, ends.Error())
	})
	client := b.NewClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(100*time.Millisecond), kgo.MetadataMinAge(100*time.Millisecond))
	values, err := cluster.ReadRecords(ctx, client, ends[topic])
	if err != nil {
		b.t.Fatal(err)
	}
	return values
}
