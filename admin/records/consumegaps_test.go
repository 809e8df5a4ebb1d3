package records_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/internal/conn"
	"kvorum/admin/offsets"
	"kvorum/admin/records"
	"kvorum/broker/kvorumtest"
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

func connected(ctx context.Context, t *testing.T) *conn.Cluster {
	t.Helper()
	broker := kvorumtest.Start(t, kvorumtest.Property("log.cleaner.backoff.ms", "50"))
	c, err := conn.Connect(ctx, conn.Access{Brokers: []string{broker}, Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// TestCompactedOffsetsAreAGap checks the detection of offset ranges that compaction has emptied.
func TestCompactedOffsetsAreAGap(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	c := connected(ctx, t)
	writeCompacted(ctx, t, c, "compacted")
	empty := func(from, to int64, committed bool) bool {
		is, err := records.Gap(ctx, c, "compacted", from, to, committed)
		if err != nil {
			t.Fatal(err)
		}
		return is
	}
	for !empty(0, 9, false) { // wait for the log cleaner
		time.Sleep(20 * time.Millisecond)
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
	c := connected(ctx, t)
	writeCompacted(ctx, t, c, "deleted")
	end := offsets.EndOfPartition
	o := &records.Consume{Topics: []string{"deleted"}, Span: offsets.Span{To: &end}}
	err := records.ConsumeAfter(ctx, c, o, func() {
		var offsets kadm.Offsets
		offsets.AddOffset("deleted", 0, 11, -1)
		a := c.Admin
		if deleted, err := a.DeleteRecords(ctx, offsets); err != nil || deleted.Error() != nil {
			t.Error(err, deleted.Error())
		}
	}, func(_ *kgo.FetchPartition, r *kgo.Record) error {
		t.Errorf("read deleted record %d", r.Offset)
		return nil
	})
	if err != nil || ctx.Err() != nil {
		t.Error("the read did not end:", err, ctx.Err())
	}
}
