package main

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/kafka"
)

// Every write is a snapshot, because the coordinator does not repeat a cold snapshot if only update records follow it. Those records would remain in the log
// whenever the first cold snapshot precedes the acknowledgement.
func TestShareGroupResumesFromPrunedState(t *testing.T) {
	t.Parallel()
	c := kvorumtest.StartCluster(t, 1, kvorumtest.Property("share.coordinator.state.topic.num.partitions", "1"),
		kvorumtest.Property("share.coordinator.state.topic.prune.interval.ms", "100"),
		kvorumtest.Property("share.coordinator.snapshot.update.records.per.snapshot", "0"),
		kvorumtest.Property("share.coordinator.cold.partition.snapshot.interval.ms", "100"))
	broker := c.Bootstrap
	deliver := func(job string) {
		t.Helper()
		if r := kvorumReads(t, job+"\n", "topic", "produce", "jobs", "-b", broker); r.code != exit.OK {
			t.Fatalf("produce: %+v", r)
		}
		if got := done(t, "topic", "consume", "jobs", "-g", "workers", "--share", "-n", "1", "-f", `%v`, "-b", broker); got != job {
			t.Fatalf("the group received %q, want %q", got, job)
		}
	}
	done(t, "topic", "create", "jobs", "-p", "1", "-b", broker)
	done(t, "group", "config", "set", "workers", "share.auto.offset.reset=earliest", "-b", broker)
	deliver("first")

	client, err := kgo.NewClient(kgo.SeedBrokers(broker))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	offset := func(list func(context.Context, ...string) (kadm.ListedOffsets, error)) int64 {
		t.Helper()
		listed, err := list(ctx, kafka.ShareStateTopic)
		if err != nil {
			t.Fatalf("waiting for the state topic to be pruned to one record: %v", err)
		}
		return listed[kafka.ShareStateTopic][0].Offset
	}
	for admin := kadm.NewClient(client); ; time.Sleep(20 * time.Millisecond) {
		if start := offset(admin.ListStartOffsets); start > 0 && offset(admin.ListEndOffsets) == start+1 {
			break
		}
	}
	c.Stop(1)
	if err := c.Start(ctx, 1); err != nil {
		t.Fatal(err)
	}
	deliver("second")
}
