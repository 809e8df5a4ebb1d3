package browse

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/offsets"
	"kvorum/admin/ranges"
	"kvorum/admin/records"
	"kvorum/broker/kvorumtest"
	"kvorum/internal/testkit/testtier"
)

func TestScan(t *testing.T) {
	t.Parallel()
	logs := t.TempDir()
	on := kvorumtest.StartCluster(t, 1, kvorumtest.Property("log.cleaner.backoff.ms", "20"), kvorumtest.Property("log.dirs", filepath.ToSlash(logs)))
	for name, test := range map[string]func(*testing.T, *kvorumtest.Cluster){
		"pages are a merge by timestamp":       pagesAreAMerge,
		"equal timestamps have one order":      equalTimestamps,
		"an interrupted search continues":      interruptedSearchContinues,
		"text is found in every part":          textIsFoundInEveryPart,
		"transactions":                         transactions,
		"compaction gaps":                      compactionGaps,
		"retention during a scan":              retentionDuringAScan,
		"large records":                        largeRecords,
		"large records in every partition":     largeRecordsInEveryPartition,
		"millions of headers":                  millionsOfHeaders,
		"more partitions than a round":         func(t *testing.T, on *kvorumtest.Cluster) { manyPartitions(t, on, 2*roundPartitions+1) },
		"cursors survive topic changes":        cursorsSurviveTopicChanges,
		"a tail accounts for every new record": tailAccountsForEveryRecord,
		"corruption":                           func(t *testing.T, on *kvorumtest.Cluster) { corruption(t, on, logs) },
	} {
		t.Run(name, func(t *testing.T) { test(t, on) })
	}
}

// merged is the reference for the scan order: it repeatedly takes the best head of all partitions.
func merged(records []*kgo.Record, partitions int, forward bool) (order []*kgo.Record) {
	queues := make([][]*kgo.Record, partitions)
	for _, r := range records {
		queues[r.Partition] = append(queues[r.Partition], r)
	}
	sign := 1
	if !forward {
		sign = -1
		for _, q := range queues {
			slices.Reverse(q)
		}
	}
	for range records {
		best := -1
		for p, q := range queues {
			if len(q) > 0 && (best < 0 || sign*cmp.Or(q[0].Timestamp.Compare(queues[best][0].Timestamp), p-best) < 0) {
				best = p
			}
		}
		order, queues[best] = append(order, queues[best][0]), queues[best][1:]
	}
	return order
}

func pagesAreAMerge(t *testing.T, on *kvorumtest.Cluster) {
	const partitions = 12 // The last one stays empty.
	f := newFixture(t, on, "unordered", partitions)
	random, base := rand.New(rand.NewPCG(1, 2)), time.Now().Add(-time.Hour).Truncate(time.Second)
	var records []*kgo.Record
	for i := range 600 {
		// The partitions are skewed, and the timestamps have ties and run backward.
		records = append(records, &kgo.Record{Partition: int32(min(random.IntN(partitions-1), random.IntN(partitions-1))),
			Value: fmt.Appendf(nil, "class-%d", random.IntN(7)), Timestamp: base.Add(time.Duration(i/3+random.IntN(40)) * time.Second)})
	}
	for part := range slices.Chunk(records, 100) {
		f.produce(part...)
	}
	for _, q := range []Query{{}, {Text: "class-3"}, {Forward: true}, {Forward: true, Text: "class-3"}} {
		if q.Forward {
			q.From = &offsets.StartOfPartition
		}
		var want []string
		for _, r := range merged(records, partitions, q.Forward) {
			if bytes.Contains(r.Value, []byte(q.Text)) {
				want = append(want, name(r.Partition, r.Offset))
			}
		}
		for _, q.Limit = range []int{7, 50, 1000} {
			// Each page of a search ranks the partitions afresh, so unordered timestamps can shift matches between its pages.
			got, scanned := f.walk(q)
			if !sameSet(got, want) || scanned.Records != 600 || (q.Text == "" || q.Limit > len(want)) && !slices.Equal(got, want) {
				t.Errorf("%+v: scanned %d records and got\n%v, want\n%v", q, scanned.Records, got, want)
			}
		}
	}

	first, one := f.page(Query{Limit: 50})
	second, two := f.page(Query{Limit: 50, Cursor: one.Older})
	if back, _ := f.walk(Query{Limit: 20, Cursor: two.Newer, Forward: true}); !sameSet(back, names(first)) {
		t.Errorf("paging back returned %v, want %v", back, names(first))
	}
	if between, _ := f.page(Query{Limit: 1000, Cursor: two.Newer, Until: two.Older}); !slices.Equal(names(between), names(second)) {
		t.Errorf("between the cursors of a page: got %v, want %v", names(between), names(second))
	}

	since := base.Add(100 * time.Second)
	at, err := offsets.ParsePosition(fmt.Sprint("@", since.UnixMilli()), since)
	f.check(err)
	got, _ := f.walk(Query{Limit: 1000, From: &at, Forward: true})
	for _, r := range records {
		if !r.Timestamp.Before(since) && !slices.Contains(got, name(r.Partition, r.Offset)) {
			t.Errorf("a scan from a time missed %d@%d", r.Partition, r.Offset)
		}
	}
}

func equalTimestamps(t *testing.T, on *kvorumtest.Cluster) {
	f := newFixture(t, on, "ties", 3)
	at := time.Now()
	for i := range int32(9) {
		f.produce(&kgo.Record{Partition: i % 3, Timestamp: at})
	}
	latest, report := f.page(Query{Limit: 5})
	again, _ := f.page(Query{Limit: 5, Cursor: report.Older, Forward: true})
	if slices.Reverse(again); len(latest) != 5 || !slices.Equal(names(again), names(latest)) {
		t.Errorf("the latest page is %v, but %v after paging back", names(latest), names(again))
	}
}

// interruptedSearchContinues abandons each scan after a few steps and starts another one from its report.
func interruptedSearchContinues(t *testing.T, on *kvorumtest.Cluster) {
	const total, planted = 6000, 13
	f := newFixture(t, on, "planted", 3)
	f.fill(total, 3, planted)
	for _, q := range []Query{{}, {Forward: true, From: &offsets.StartOfPartition}} {
		q.Limit, q.Filter = 50, filterOf(t, "value.status=planted")
		var found []records.Record
		var scanned, runs int64
		for complete := false; !complete; runs++ {
			scan := f.start(q)
			for range 2 {
				records, err := scan.Step(t.Context())
				f.check(err)
				found = append(found, records...)
			}
			canceled, cancel := context.WithCancel(t.Context())
			cancel()
			if _, err := scan.Step(canceled); !errors.Is(err, context.Canceled) {
				t.Fatalf("a canceled step returned %v", err)
			}
			report := scan.Report()
			if scanned += report.Records; report.Remaining != total-scanned || report.Complete != (scanned == total) {
				t.Fatalf("after %d records: %+v", scanned, report)
			}
			complete, q.Cursor = report.Complete, f.onward(q, report)
		}
		if want := []string{name(planted%3, planted/3)}; !slices.Equal(names(found), want) || runs < 2 {
			t.Errorf("forward %t: got %v in %d runs, want %v in several", q.Forward, names(found), runs, want)
		}
	}
}

func textIsFoundInEveryPart(t *testing.T, on *kvorumtest.Cluster) {
	f := newFixture(t, on, "parts", 1)
	f.produce(&kgo.Record{Key: []byte("a needle")}, &kgo.Record{Value: []byte("\xff\x00needle\xca\xfe")}, &kgo.Record{Value: []byte("Needle")},
		&kgo.Record{Headers: []kgo.RecordHeader{{Key: "needle"}}}, &kgo.Record{Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("needles")}}})
	for text, want := range map[string][]string{"needle": {"0@4", "0@3", "0@1", "0@0"}, "0xCAFE": {"0@1"}, "hay": nil} {
		if got, _ := f.walk(Query{Limit: 10, Text: text}); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}

func transactions(t *testing.T, on *kvorumtest.Cluster) {
	f := newFixture(t, on, "transactions", 1)
	producer := f.producer(kgo.TransactionalID("t"))
	write := func(value string) {
		f.check(producer.BeginTransaction())
		f.check(producer.ProduceSync(t.Context(), kgo.StringRecord(value), kgo.StringRecord(value)).FirstErr())
	}
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		write("ended")
		f.check(producer.EndTransaction(t.Context(), end))
	}
	write("open")
	for _, q := range []Query{{Limit: 1}, {Limit: 1, Forward: true, From: &offsets.StartOfPartition}} {
		if got, _ := f.walk(q); !sameSet(got, []string{"0@0", "0@1", "0@3", "0@4", "0@6", "0@7", "0@9", "0@10"}) {
			t.Errorf("all records: %v", got)
		}
		q.Committed = true
		if got, _ := f.walk(q); !sameSet(got, []string{"0@0", "0@1", "0@6", "0@7"}) {
			t.Errorf("committed records: %v", got)
		}
	}
	if _, report := f.page(Query{Limit: 10, Committed: true, Text: "open"}); report.Withheld != 2 || report.Matches != 0 {
		t.Errorf("the report omits the open transaction: %+v", report)
	}
}

func compactionGaps(t *testing.T, on *kvorumtest.Cluster) {
	f := newFixture(t, on, "compacted", 1, "cleanup.policy", "compact", "segment.ms", "1", "min.cleanable.dirty.ratio", "0")
	base := time.Now().Add(-time.Hour)
	records := []*kgo.Record{{Key: []byte("first"), Value: []byte("v"), Timestamp: base}}
	for range 5000 {
		records = append(records, &kgo.Record{Key: []byte("same"), Value: []byte("v"), Timestamp: base})
	}
	f.produce(records...)
	f.produce(&kgo.Record{Key: []byte("last"), Value: []byte("v"), Timestamp: base.Add(time.Minute)})
	f.await(func() bool { _, report := f.page(Query{Limit: 10, Text: "none"}); return report.Records == 3 })
	for _, q := range []Query{{Limit: 1}, {Limit: 1, Forward: true, From: &offsets.StartOfPartition}} {
		if got, _ := f.walk(q); !sameSet(got, []string{"0@0", "0@5000", "0@5001"}) {
			t.Errorf("forward %t: got %v", q.Forward, got)
		}
	}
}

func retentionDuringAScan(t *testing.T, on *kvorumtest.Cluster) {
	f := newFixture(t, on, "retention", 1)
	f.fill(1000, 1, 600)
	scans := []*Scan{f.start(Query{Limit: 5, Text: "planted"}), f.start(Query{Limit: 5, Text: "planted", Forward: true, From: &offsets.StartOfPartition})}
	var before kadm.Offsets
	before.AddOffset(f.topic, 0, 600, -1)
	deleted, err := f.admin.DeleteRecords(t.Context(), before)
	f.check(errors.Join(err, deleted.Error()))
	for _, scan := range scans {
		records, err := scan.Page(t.Context(), nil)
		f.check(err)
		report := scan.Report()
		if !slices.Equal(names(records), []string{"0@600"}) || report.Records != 400 || !report.Complete ||
			!slices.Equal(report.Partitions[0].Gaps, []Gap{{0, 600, ranges.ErrDeleted.Error(), true}}) {
			t.Errorf("got %v with %+v", names(records), report)
		}
	}
}

// largeRecords uses records that compress well, so that one response holds more than a chunk may decompress.
func largeRecords(t *testing.T, on *kvorumtest.Cluster) {
	const total = 24
	f := newFixture(t, on, "large", 2, "max.message.bytes", "100000000")
	f.client = f.producer(kgo.ProducerBatchMaxBytes(80<<20), kgo.BrokerMaxWriteBytes(100<<20), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	value := bytes.Repeat([]byte("x"), 1<<20)
	for i := range total {
		f.produce(&kgo.Record{Partition: int32(i % 8 / 7), Value: value})
	}
	for _, q := range []Query{{Limit: 50}, {Limit: 50, Forward: true, From: &offsets.StartOfPartition}} {
		if records, report := f.page(q); len(records) != MaxPageBytes>>20 || report.State != PageFull {
			t.Errorf("got %d records in state %s", len(records), report.State)
		}
		if got, scanned := f.walk(q); len(slices.Compact(slices.Sorted(slices.Values(got)))) != total || scanned.Bytes != total<<20 {
			t.Errorf("got %v and %+v", got, scanned)
		}
	}
	f.produce(&kgo.Record{Partition: 1, Value: make([]byte, 65<<20)})
	_, report := f.page(Query{Limit: 5, Text: "y", Partitions: []int32{1}})
	if gaps := report.Partitions[0].Gaps; report.Complete || report.Records != total/8 || len(gaps) != 1 || !strings.Contains(gaps[0].Reason, "too large") {
		t.Errorf("an oversized batch is not reported: %+v", report)
	}
}

// millionsOfHeaders uses a batch that is small even when decompressed, but would take 20 times as much memory when decoded.
func millionsOfHeaders(t *testing.T, on *kvorumtest.Cluster) {
	f := newFixture(t, on, "headers", 1)
	f.client = f.producer(kgo.ProducerBatchMaxBytes(4<<20), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	for _, headers := range []int{1000, 1_000_001, 1000} {
		f.produce(&kgo.Record{Headers: make([]kgo.RecordHeader, headers)})
	}
	records, report := f.page(Query{Limit: 5})
	gaps := report.Partitions[0].Gaps
	if !slices.Equal(names(records), []string{"0@2", "0@0"}) || len(gaps) != 1 || !strings.Contains(gaps[0].Reason, "too large") {
		t.Errorf("got %v with %+v", names(records), report)
	}
}

func largeRecordsInEveryPartition(t *testing.T, on *kvorumtest.Cluster) {
	const partitions, size = 7, roundBytes/4 + 1
	f := newFixture(t, on, "heavy", partitions)
	f.client = f.producer(kgo.ProducerBatchMaxBytes(2*size), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	var want []string
	value, base := make([]byte, size), time.Now().Add(-time.Hour)
	for p := range int32(partitions) {
		f.produce(&kgo.Record{Partition: p, Value: value, Timestamp: base.Add(time.Duration(p) * time.Second)})
		want = append(want, name(p, 0))
	}
	scan := f.start(Query{Limit: 50})
	_, err := scan.Step(t.Context())
	f.check(err)
	postponed := slices.DeleteFunc(slices.Clone(scan.partitions), func(p *partition) bool { return p.at.rank != math.MinInt64 })
	if len(postponed) != partitions-4 {
		t.Errorf("the first round held %d records, want 4", partitions-len(postponed))
	}
	slices.Reverse(want)
	if got, _ := f.walk(Query{Limit: 50}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func manyPartitions(t *testing.T, on *kvorumtest.Cluster, partitions int) {
	f := newFixture(t, on, "wide", int32(partitions))
	var records []*kgo.Record
	var want []string
	base := time.Now().Add(-time.Hour)
	for i := range 3 * partitions {
		at := base.Add(time.Duration(i) * time.Second)
		records = append(records, &kgo.Record{Partition: int32(i % partitions), Value: fmt.Appendf(nil, "<%d>", i), Timestamp: at})
		want = append(want, name(int32(i%partitions), int64(i/partitions)))
	}
	f.produce(records...)
	slices.Reverse(want)
	if got, _ := f.walk(Query{Limit: partitions / 2}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got, scanned := f.walk(Query{Limit: 50, Text: "<100>"}); !slices.Equal(got, []string{"100@0"}) || scanned.Records != int64(len(want)) {
		t.Errorf("got %v after %+v", got, scanned)
	}
}

func TestThousandPartitions(t *testing.T) {
	testtier.Soak(t)
	manyPartitions(t, kvorumtest.StartCluster(t, 1), 1000)
}

func cursorsSurviveTopicChanges(t *testing.T, on *kvorumtest.Cluster) {
	f := newFixture(t, on, "growing", 1)
	f.produce(kgo.StringRecord("old"))
	_, report := f.page(Query{Limit: 5})
	_, err := f.admin.UpdatePartitions(t.Context(), 2, f.topic)
	f.check(err)
	f.client = f.producer()
	f.produce(&kgo.Record{Partition: 1})
	if got, _ := f.walk(Query{Limit: 5, Cursor: report.Newer, Forward: true}); !slices.Equal(got, []string{"1@0"}) {
		t.Errorf("newer records: got %v, want the record in the new partition", got)
	}
	other := newFixture(t, on, "other", 1)
	if _, err := Start(t.Context(), f.cluster, &Query{Topic: other.topic, Limit: 5, Cursor: report.Newer}); !errors.As(err, &QueryError{}) {
		t.Errorf("the cursor of another topic: got %v", err)
	}
	if _, err := Start(t.Context(), f.cluster, &Query{Topic: f.topic, Limit: 5, Cursor: report.Newer, Partitions: []int32{1}}); !errors.As(err, &QueryError{}) {
		t.Errorf("the cursor of other partitions: got %v", err)
	}
}

func corruption(t *testing.T, on *kvorumtest.Cluster, logs string) {
	f := newFixture(t, on, "corrupt", 1)
	f.client = f.producer(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for _, value := range []string{"needle", "victim", "needle"} {
		f.produce(kgo.StringRecord(value))
	}
	path := filepath.Join(logs, "corrupt-0", "00000000000000000000.log")
	data, err := os.ReadFile(path)
	f.check(err)
	segment, err := os.OpenFile(path, os.O_WRONLY, 0)
	f.check(err)
	_, err = segment.WriteAt([]byte("V"), int64(bytes.Index(data, []byte("victim"))))
	f.check(errors.Join(err, segment.Close()))
	records, report := f.page(Query{Limit: 5, Text: "needle"})
	if !slices.Equal(names(records), []string{"0@2", "0@0"}) || report.Complete ||
		!slices.Equal(report.Partitions[0].Gaps, []Gap{{1, 2, "the records are corrupt", false}}) {
		t.Errorf("got %v with %+v", names(records), report)
	}
}

func tailAccountsForEveryRecord(t *testing.T, on *kvorumtest.Cluster) {
	f := newFixture(t, on, "tail", 3)
	f.fill(10, 3, -1)
	tail, err := Follow(t.Context(), f.cluster, &Query{Topic: f.topic, Limit: 25})
	f.check(err)
	before, err := tail.Poll(t.Context())
	if f.check(err); len(before.Records) != 0 {
		t.Errorf("a tail starts at the end, but got %v", names(before.Records))
	}
	f.fill(9000, 3, 77)
	last := &kgo.Record{Partition: 1, Timestamp: time.Now().Add(time.Minute)}
	f.produce(last)
	u, err := tail.Poll(t.Context())
	if f.check(err); len(u.Records) != 25 || u.Dropped != 9001-25 || u.Skipped != 0 || u.Records[0].Offset != last.Offset {
		t.Errorf("got %v, %d dropped and %d skipped", names(u.Records), u.Dropped, u.Skipped)
	}
	resumed, err := Follow(t.Context(), f.cluster, &Query{Topic: f.topic, Limit: 25, Cursor: before.Cursor, Text: "planted"})
	f.check(err)
	u, err = resumed.Poll(t.Context())
	if f.check(err); len(u.Records) != 1 || u.Dropped != 0 || u.Counts.Records != 9001 {
		t.Errorf("a filtered tail from a cursor: %+v", u)
	}
}

func TestOfflinePartitionIsReportedAndSearchedLater(t *testing.T) {
	t.Parallel()
	on := kvorumtest.StartCluster(t, 2)
	f := newFixture(t, on, "split", 2)
	f.produce(&kgo.Record{Value: []byte("needle")}, &kgo.Record{Partition: 1, Value: []byte("needle")})
	q := Query{Limit: 5, Text: "needle"}
	started := f.start(q)
	on.Stop(2)
	var seen []string
	for _, scan := range []*Scan{started, f.start(q)} { // The partition goes offline during the first scan, and before the second.
		records, err := scan.Page(t.Context(), nil)
		f.check(err)
		report := scan.Report()
		if len(records) != 1 || report.Complete || report.Partitions[1-records[0].Partition].Error == "" {
			t.Fatalf("got %v with %+v", names(records), report)
		}
		seen, q.Cursor = names(records), report.Older
	}
	f.check(on.Start(t.Context(), 2))
	f.await(func() bool { _, report := f.page(q); return report.Complete })
	if rest, _ := f.walk(q); !sameSet(append(seen, rest...), []string{"0@0", "1@0"}) {
		t.Errorf("got %v, and then %v", seen, rest)
	}
}

func TestTieredSegmentsAreSearched(t *testing.T) {
	t.Parallel()
	logs := t.TempDir()
	on := kvorumtest.StartCluster(t, 1, kvorumtest.Property("log.dirs", filepath.ToSlash(logs)), kvorumtest.Property("remote.log.storage.system.enable", "true"),
		kvorumtest.Property("kvorum.remote.storage.url", "file://"+filepath.ToSlash(t.TempDir())),
		kvorumtest.Property("remote.log.manager.task.interval.ms", "50"), kvorumtest.Property("log.retention.check.interval.ms", "50"),
		kvorumtest.Property("log.initial.task.delay.ms", "0"))
	f := newFixture(t, on, "tiered", 3, "remote.storage.enable", "true", "local.retention.ms", "1", "segment.ms", "1")
	f.fill(3000, 3, 4)
	f.await(func() bool {
		f.fill(3, 3, -1) // rolls the segments
		first, err := filepath.Glob(filepath.Join(logs, "tiered-*", "00000000000000000000.log"))
		return err == nil && len(first) == 0
	})
	if records, report := f.page(Query{Limit: 5, Text: "planted"}); !slices.Equal(names(records), []string{"1@1"}) || !report.Complete ||
		report.Records != report.Covered {
		t.Errorf("got %v with %+v", names(records), report)
	}
}

func FuzzParseCursor(f *testing.F) {
	f.Add(Cursor{offsets: []int64{5, unknown, 1 << 62, 0}}.String())
	f.Add("AAAAAP__________")
	f.Fuzz(func(t *testing.T, text string) {
		c, err := ParseCursor(text)
		if err != nil {
			return
		}
		if again, err := ParseCursor(c.String()); err != nil || !slices.Equal(again.offsets, c.offsets) || slices.Min(c.offsets) < unknown {
			t.Errorf("%v became %v: %v", c, again, err)
		}
	})
}
