package admin_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawfetch"
	"kvorum/admin/offsets"
	"kvorum/admin/records"
	"kvorum/broker/kvorumtest"
	"kvorum/internal/clock"
)

// writeCompacted creates a compacted topic and writes ten records with one key and one with another, each in its own segment.
func writeCompacted(ctx context.Context, t *testing.T, c *conn.Cluster, topic string) {
	t.Helper()
	value := func(s string) *string { return &s }
	client, a := c.Client, c.Admin
	_, err := a.CreateTopic(ctx, 1, 1, map[string]*string{
		"cleanup.policy": value("compact,delete"), "segment.ms": value("1"), "min.cleanable.dirty.ratio": value("0"),
		"message.timestamp.type": value("CreateTime"), "retention.ms": value("-1"),
	}, topic)
	if err != nil {
		t.Fatal(err)
	}
	start := time.Now().Add(-time.Hour)
	for n := range 11 {
		key := "a"
		if n == 10 {
			key = "b"
		}
		// Produce one at a time, so that each record is its own batch.
		r := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(strconv.Itoa(n)), Timestamp: start.Add(time.Duration(n) * time.Second)}
		if err := client.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

func startWithLogCleaner(ctx context.Context, t *testing.T) (*kvorumtest.Cluster, *conn.Cluster) {
	t.Helper()
	cluster := kvorumtest.StartCluster(t, 1, kvorumtest.Property("log.cleaner.backoff.ms", "50"))
	c, err := conn.Connect(ctx, conn.Access{Brokers: []string{cluster.Bootstrap}, Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return cluster, c
}

// TestCompactedOffsetsAreAGap checks the detection of offset ranges that compaction has emptied.
func TestCompactedOffsetsAreAGap(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	_, c := startWithLogCleaner(ctx, t)
	writeCompacted(ctx, t, c, "compacted")
	m, err := c.Metadata(ctx)
	if err != nil {
		t.Fatal(err)
	}
	empty := func(from, to int64, committed bool) bool {
		g := rawfetch.Gap{Topic: "compacted", ID: m.Topics["compacted"].ID, From: from, To: to, Committed: committed}
		return g.Empty(ctx, c.Client.Broker(1))
	}
	for !empty(0, 9, false) { // wait for the log cleaner
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			t.Fatal("the log was not compacted")
		}
	}
	for _, g := range []struct {
		from, to int64
		empty    bool
	}{{0, 10, false}, {3, 9, true}, {9, 10, false}, {10, 11, false}, {11, 12, false}} {
		for _, committed := range []bool{false, true} {
			if got := empty(g.from, g.to, committed); got != g.empty {
				t.Errorf("offsets %d to %d (committed %v): got empty = %v", g.from, g.to, committed, got)
			}
		}
	}
}

// TestConsumeEndsIfRecordsAreDeleted deletes all records after the end offsets of a read have been resolved.
func TestConsumeEndsIfRecordsAreDeleted(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cluster, c := startWithLogCleaner(ctx, t)
	writeCompacted(ctx, t, c, "deleted")
	end := offsets.EndOfPartition
	o := &records.Consume{Topics: []string{"deleted"}, Span: offsets.Span{To: &end}}
	// A read resolves the end offsets before its first Fetch request, which the broker holds until the records are deleted.
	held := cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Fetch}, Delay: time.Hour})
	done := make(chan error, 1)
	go func() {
		done <- records.Read(ctx, c, o, func(_ *kgo.FetchPartition, r *kgo.Record) error {
			return fmt.Errorf("read deleted record %d", r.Offset)
		}, func() error { return nil })
	}()
	for held.Count() == 0 && len(done) == 0 {
		time.Sleep(time.Millisecond)
	}
	var before kadm.Offsets
	before.AddOffset("deleted", 0, 11, -1)
	if deleted, err := c.Admin.DeleteRecords(ctx, before); err != nil || deleted.Error() != nil {
		t.Error(err, deleted.Error())
	}
	held.Remove()
	if err := <-done; err != nil || ctx.Err() != nil || held.Count() == 0 {
		t.Errorf("the read did not end after %d Fetch requests: %v, %v", held.Count(), err, ctx.Err())
	}
}
