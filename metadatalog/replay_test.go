package metadatalog_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replay"
	"kvorum/protocol/batch"
)

// logBuilder builds a test log from consecutive batches.
type logBuilder struct {
	data []byte
	end  kafka.Offset
}

func (l *logBuilder) add(t testing.TB, records ...record.Record) {
	t.Helper()
	var values [][]byte
	for _, r := range records {
		v, err := record.Message{Record: r}.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		values = append(values, v)
	}
	l.data = batch.AppendData(l.data, l.end, 7, 1000+int64(l.end), values)
	l.end += kafka.Offset(len(records))
}

func (l *logBuilder) addControl(t testing.TB, controls ...record.Control) {
	t.Helper()
	var records []batch.ControlRecord
	for _, c := range controls {
		v, err := record.AppendControl(nil, c)
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, batch.ControlRecord{Key: record.AppendControlKey(nil, c.ControlType()), Value: v})
	}
	l.data = batch.AppendControl(l.data, l.end, 7, 1000+int64(l.end), records)
	l.end += kafka.Offset(len(records))
}

func topic(n int) *record.TopicRecord {
	return &record.TopicRecord{Name: fmt.Sprintf("t%d", n), TopicID: topicID(n)}
}

func topicID(n int) kafka.TopicID { return kafka.TopicID{1, byte(n >> 16), byte(n >> 8), byte(n)} }

func begin() *record.BeginTransactionRecord { return &record.BeginTransactionRecord{} }
func end() *record.EndTransactionRecord     { return &record.EndTransactionRecord{} }
func abort() *record.AbortTransactionRecord { return &record.AbortTransactionRecord{} }

// summarize describes each step by its offset and the topics that it created, changed or deleted.
func summarize(steps []replay.Published) string {
	var lines []string
	for _, s := range steps {
		var names []string
		for c := range s.Changes.Topics() {
			switch {
			case c.Old == nil:
				names = append(names, "+"+c.New.Name)
			case c.New == nil:
				names = append(names, "-"+c.Old.Name)
			default:
				names = append(names, c.New.Name)
			}
		}
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%d: %s", s.Image.At().Offset, strings.Join(names, " "))))
	}
	return strings.Join(lines, "; ")
}

// TestTransactions feeds each log both batch by batch and in one call.
func TestTransactions(t *testing.T) {
	type b = []record.Record
	for _, c := range []struct {
		name          string
		batches       []b
		single, whole string // expected summary when fed batch by batch, and in one call
		err           string
	}{
		{"plain", []b{{topic(1), topic(2)}, {topic(3)}}, "1: +t1 +t2; 2: +t3", "2: +t1 +t2 +t3", ""},
		{"position only", []b{{&record.NoOpRecord{}}}, "0:", "0:", ""},
		{"in one batch", []b{{begin(), topic(1), end()}}, "2: +t1", "2: +t1", ""},
		{"across batches", []b{{begin(), topic(1)}, {topic(2)}, {topic(3), end()}}, "4: +t1 +t2 +t3", "4: +t1 +t2 +t3", ""},
		{"records before it in the batch", []b{{topic(1), begin(), topic(2)}, {end()}}, "0: +t1; 3: +t2", "0: +t1; 3: +t2", ""},
		{"records before it in an earlier batch", []b{{topic(1)}, {begin(), topic(2)}, {end()}}, "0: +t1; 3: +t2", "0: +t1; 3: +t2", ""},
		{"records after it", []b{{begin(), topic(1), end(), topic(2)}}, "3: +t1 +t2", "3: +t1 +t2", ""},
		{"two in one batch", []b{{begin(), topic(1), end(), begin(), topic(2), end()}}, "2: +t1; 5: +t2", "2: +t1; 5: +t2", ""},
		{"aborted", []b{{topic(1)}, {begin(), topic(2)}, {topic(3), abort()}}, "0: +t1; 4:", "0: +t1; 4:", ""},
		{"aborted, then more", []b{{begin(), topic(1), abort(), topic(2)}}, "3: +t2", "3: +t2", ""},
		{"aborted and retried", []b{{begin(), topic(1)}, {abort()}, {begin(), topic(1), end()}}, "2:; 5: +t1", "2:; 5: +t1", ""},
		{"still open", []b{{topic(1)}, {begin(), topic(2)}}, "0: +t1", "0: +t1", ""},
		{"nested", []b{{topic(1)}, {begin(), begin()}}, "0: +t1", "0: +t1",
			"BeginTransactionRecord at offset 2: the transaction that began at offset 1 is still open"},
		{"end without begin", []b{{topic(1)}, {end()}}, "0: +t1", "0: +t1", "EndTransactionRecord at offset 1: no transaction is open"},
		{"abort without begin", []b{{topic(1), abort()}}, "", "", "AbortTransactionRecord at offset 1: no transaction is open"},
		{"bad record after good ones", []b{{topic(1)}, {topic(2), topic(1)}}, "0: +t1", "0: +t1", "replay TopicRecord at offset 2: topic t1"},
		{"bad record in a transaction", []b{{begin(), topic(1)}, {topic(1)}}, "", "", "offset 2"},
		{"bad record after an end in the batch", []b{{begin(), topic(1)}, {end(), topic(2), begin(), topic(2)}}, "", "", "offset 5"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var log logBuilder
			single := replay.New(nil)
			var steps []replay.Published
			var err error
			for _, records := range c.batches {
				from := len(log.data)
				log.add(t, records...)
				var more []replay.Published
				more, err = single.Feed(log.data[from:])
				steps = append(steps, more...)
			}
			check := func(how string, r *replay.Replayer, steps []replay.Published, want string, err error) {
				if got := summarize(steps); got != want {
					t.Errorf("%s: got %q, want %q", how, got, want)
				}
				if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
					t.Errorf("%s: error %v, want %q", how, err, c.err)
				}
				checkChain(t, steps)
				if len(steps) > 0 && steps[len(steps)-1].Image != r.Image() {
					t.Errorf("%s: the last step's image is not the Replayer's", how)
				}
			}
			check("batch by batch", single, steps, c.single, err)
			whole := replay.New(nil)
			steps, err = whole.Feed(log.data)
			check("in one call", whole, steps, c.whole, err)
			if !whole.Image().Equal(single.Image()) || whole.NextOffset() != single.NextOffset() {
				t.Errorf("feeding in one call and batch by batch differ: next offsets %d and %d", whole.NextOffset(), single.NextOffset())
			}
			if err != nil { // feeding the batch again returns the same error and no steps
				again, err2 := whole.Feed(log.data)
				if len(again) != 0 || err2 == nil || err2.Error() != err.Error() {
					t.Errorf("fed again: got %d steps and %v, want %v", len(again), err2, err)
				}
			}
		})
	}
}

// checkChain checks that each step starts where the previous one ended.
func checkChain(t testing.TB, steps []replay.Published) {
	t.Helper()
	for i, s := range steps {
		if s.Changes.New != s.Image || i > 0 && s.Changes.Old != steps[i-1].Image {
			t.Errorf("step %d does not lead from the previous image to its own", i)
		}
	}
}

func TestControlRecordsMoveThePosition(t *testing.T) {
	var log logBuilder
	log.addControl(t, &record.LeaderChange{LeaderID: 3}, &record.KRaftVersion{KRaftVersion: 1})
	log.add(t, begin(), topic(1))
	log.addControl(t, &record.LeaderChange{LeaderID: 4})
	log.add(t, end())
	log.addControl(t, &record.LeaderChange{LeaderID: 5})
	var seen []string
	r := replay.New(func(o kafka.Offset, e kafka.LeaderEpoch, c record.Control) {
		seen = append(seen, fmt.Sprintf("%d %d %s", o, e, c.RecordName()))
	})
	steps, err := r.Feed(log.data)
	if err != nil || summarize(steps) != "1:; 6: +t1" {
		t.Errorf("%q, %v", summarize(steps), err)
	}
	if want := []string{"0 7 LeaderChange", "1 7 KRaftVersion", "4 7 LeaderChange", "6 7 LeaderChange"}; !slices.Equal(seen, want) {
		t.Errorf("observed %q, want %q", seen, want)
	}
	if at := r.Image().At(); at != (image.Position{Offset: 6, Epoch: 7, TimestampMs: 1006}) {
		t.Errorf("position %+v", at)
	}
}

func TestFeedRejectsInvalidBatches(t *testing.T) {
	var log logBuilder
	log.add(t, topic(1), topic(2))
	first := slices.Clone(log.data)
	log.add(t, topic(3))
	corrupt := slices.Clone(log.data)
	corrupt[len(corrupt)-3] ^= 1
	compressed := slices.Clone(first)
	compressed[22] |= 1
	for _, c := range []struct {
		name string
		data []byte
		want error
		text string
	}{
		{"a gap", log.data[len(first):], nil, "at offset 0: the next batch is not contiguous: it has offsets 2 to 2"},
		{"a truncated batch", log.data[:len(log.data)-1], batch.ErrShort, "at offset 2"},
		{"a wrong checksum", corrupt, batch.ErrCorrupt, "at offset 2"},
		{"a compressed batch", compressed, nil, "at offset 0"},
	} {
		r := replay.New(nil)
		_, err := r.Feed(c.data)
		if err == nil || c.want != nil && !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: %v, want %v and %q", c.name, err, c.want, c.text)
		}
	}
	r := replay.New(nil)
	if _, err := r.Feed(first); err != nil {
		t.Fatal(err)
	}
	if steps, err := r.Feed(log.data); err != nil || summarize(steps) != "2: +t3" {
		t.Errorf("an already applied batch was not skipped: %q, %v", summarize(steps), err)
	}
}

// The batches of one Feed share a delta. A bad batch must not discard the changes of earlier batches or leave any of its own.
func TestBadBatchDoesNotAffectEarlierBatches(t *testing.T) {
	var log logBuilder
	log.add(t, topic(1))
	log.addControl(t, &record.KRaftVersion{KRaftVersion: 1})
	log.add(t, topic(2))
	log.add(t, begin(), topic(3), end())
	log.add(t, topic(4))
	log.add(t, topic(5), topic(1))
	log.add(t, topic(6))
	var observed []kafka.Offset
	r := replay.New(func(offset kafka.Offset, _ kafka.LeaderEpoch, _ record.Control) { observed = append(observed, offset) })
	for _, want := range []string{"2: +t1 +t2; 6: +t3 +t4", ""} {
		steps, err := r.Feed(log.data)
		if err == nil || !strings.Contains(err.Error(), "at offset 8") || summarize(steps) != want || r.NextOffset() != 7 {
			t.Errorf("steps %q, next offset %d, %v; want %q, 7 and an error at offset 8", summarize(steps), r.NextOffset(), err, want)
		}
	}
	if !slices.Equal(observed, []kafka.Offset{1}) {
		t.Errorf("control records were observed at %v, want once at 1", observed)
	}
}

const goldenLogs = "../protocol/batch/testdata/golden"

func readGolden(t testing.TB, pattern string) []byte {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) != 1 {
		t.Fatalf("%s: %q, %v", pattern, files, err)
	}
	data, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestGoldenLogSplitAnywhere(t *testing.T) {
	log := readGolden(t, filepath.Join(goldenLogs, "4.3.1-main", "*.log"))
	var batches [][]byte
	for v := range batch.All(log) {
		batches = append(batches, v)
	}
	whole := replay.New(nil)
	if _, err := whole.Feed(log); err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, func(t *rapid.T) {
		r := replay.New(nil)
		seen := image.Empty()
		for i := 0; i < len(batches); {
			n := rapid.IntRange(1, len(batches)-i).Draw(t, "batches")
			steps, err := r.Feed(slices.Concat(batches[i : i+n]...))
			if err != nil {
				t.Fatal(err)
			}
			for _, s := range steps {
				if s.Changes.Old.At() != seen.At() {
					t.Fatalf("step from %+v after %+v", s.Changes.Old.At(), seen.At())
				}
				checkChanges(t, s.Changes)
				seen = s.Image
			}
			i += n
		}
		if r.Image().Hash() != whole.Image().Hash() || r.Image().At() != whole.Image().At() {
			t.Fatal("the image differs from the image of the whole log")
		}
	})
}

// checkChanges compares the changes reported from the log with a full comparison of the images.
func checkChanges(t *rapid.T, c *image.Changes) {
	touched := map[kafka.TopicID]int{}
	for tc := range c.Topics() {
		for range tc.Partitions() {
			touched[topicIDOf(tc)]++
		}
	}
	for tc := range image.Diff(c.Old, c.New).Topics() {
		n := 0
		for range tc.Partitions() {
			n++
		}
		if touched[topicIDOf(tc)] != n {
			t.Fatalf("topic %s: %d changed partitions according to the log, %d according to Diff", topicIDOf(tc), touched[topicIDOf(tc)], n)
		}
		delete(touched, topicIDOf(tc))
	}
	for id, n := range touched {
		if n > 0 {
			t.Fatalf("topic %s: %d changed partitions according to the log, none according to Diff", id, n)
		}
	}
}

func topicIDOf(c image.TopicChange) kafka.TopicID {
	if c.New != nil {
		return c.New.ID
	}
	return c.Old.ID
}

// FuzzFeed checks that arbitrary bytes produce an image or an error, and that the result does not depend on how the input is split.
func FuzzFeed(f *testing.F) {
	for _, run := range []string{"3.9.2-main", "4.3.1-old"} {
		var head []byte // whole logs make slow seeds
		for v := range batch.All(readGolden(f, filepath.Join(goldenLogs, run, "*.log"))) {
			if head = append(head, v...); len(head) > 2_000 {
				break
			}
		}
		f.Add(head)
	}
	var log logBuilder
	log.add(f, begin(), topic(1))
	log.add(f, topic(2), abort(), topic(3))
	f.Add(log.data)
	f.Fuzz(func(t *testing.T, data []byte) {
		whole := replay.New(nil)
		steps, err := whole.Feed(data)
		checkChain(t, steps)
		single := replay.New(nil)
		for v, e := range batch.All(data) {
			if e != nil {
				break
			}
			if _, e := single.Feed(v); e != nil {
				break
			}
		}
		if whole.NextOffset() != single.NextOffset() || whole.Image().At() != single.Image().At() || !whole.Image().Equal(single.Image()) {
			t.Fatalf("the result depends on how the input is split: next offsets %d and %d (%v)", whole.NextOffset(), single.NextOffset(), err)
		}
	})
}
