package verify

import (
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// build returns a batch with one record for each letter of values.
func build(base kafka.Offset, values string, options ...func(*record)) []byte {
	r := record{timestamp: 1000, key: []byte("k")}
	for _, option := range options {
		option(&r)
	}
	b := batch.NewBuilder(r.codec.Default())
	if r.producer > 0 {
		b.SetProducer(r.producer, 0, 0, false)
	}
	for _, value := range []byte(values) {
		b.Add(r.timestamp, r.key, []byte{value}, r.headers...)
	}
	return b.AppendTo(nil, base, r.epoch)
}

type record struct {
	timestamp int64
	key       []byte
	headers   []batch.Header
	codec     batch.Codec
	epoch     kafka.LeaderEpoch
	producer  kafka.ProducerID
}

func TestComparison(t *testing.T) {
	type log = [][]byte
	header := func(value string) func(*record) {
		return func(r *record) { r.headers = []batch.Header{{Key: "h", Value: []byte(value)}} }
	}
	first, last := build(0, "ab"), build(2, "cd")
	corrupt := slices.Clone(last)
	corrupt[len(corrupt)-2] ^= 1
	whole := log{first, last}
	for _, c := range []struct {
		name                string
		source, destination log
		compacted           string
		start               kafka.Offset
		want                Counts
		text                string
	}{
		{"another leader epoch", whole, log{first, build(2, "cd", func(r *record) { r.epoch = 7 })}, "", 0, Counts{Identical: 4}, ""},
		{"a start within a batch", whole, whole, "", 1, Counts{Identical: 3}, ""},
		{"other batch boundaries", whole, log{build(0, "a"), build(1, "bcd", func(r *record) { r.codec = batch.Zstd })}, "", 0, Counts{Identical: 4}, ""},
		{"compaction at the source", log{build(3, "d")}, whole, "source", 0, Counts{Identical: 1, Compacted: 3}, ""},
		{"compaction on both sides", log{first, build(3, "d")}, log{build(1, "b"), last}, "source destination", 0, Counts{Identical: 2, Compacted: 2}, ""},
		{"a lost record", whole, log{first, build(3, "d")}, "source", 0, Counts{Identical: 3, Different: 1}, "the destination does not have"},
		{"compaction at the destination only", whole, log{first, build(3, "d")}, "destination", 0, Counts{Identical: 3, Different: 1}, "does not have"},
		{"an extra record", log{build(1, "b"), last}, whole, "", 0, Counts{Identical: 3, Different: 1}, "the source does not have"},
		{"shifted offsets", log{first, build(2, "c"), build(3, "d")}, log{build(1, "ab"), build(3, "d")}, "", 0, Counts{Identical: 1, Different: 3}, "not have"},
		{"a value, despite compaction", whole, log{first, build(2, "cx")}, "source destination", 0, Counts{Identical: 3, Different: 1}, "values"},
		{"a null key", log{build(3, "d", func(r *record) { r.key = []byte{} })}, log{build(3, "d", func(r *record) { r.key = nil })}, "", 0,
			Counts{Different: 1}, "keys"},
		{"a timestamp", whole, log{first, build(2, "cd", func(r *record) { r.timestamp++ })}, "", 0, Counts{Identical: 2, Different: 2}, "timestamps"},
		{"a header", log{build(3, "d", header("1"))}, log{build(3, "d", header("2"))}, "", 0, Counts{Different: 1}, "headers"},
		{"a producer", whole, log{first, build(2, "cd", func(r *record) { r.producer = 9 })}, "", 0, Counts{Identical: 2, Different: 2}, "producers"},
		{"a corrupt batch", whole, log{first, corrupt}, "", 0, Counts{Identical: 2}, "read the destination at offset 2: batch is corrupt"},
		{"a log that ends early", log{first}, whole, "", 0, Counts{Identical: 2}, "read the source at offset 2: the leader returned no complete batch"},
	} {
		var result Partition
		side := func(name string, batches log) cursor {
			return cursor{side: name, log: &memoryLog{batches: batches}, cleanup: cleanup{compacted: strings.Contains(c.compacted, name)}}
		}
		compare := comparison{source: side("source", c.source), destination: side("destination", c.destination), next: c.start, result: &result}
		text := ""
		if err := compare.run(t.Context(), 4, func(int) {}); err != nil {
			text = err.Error()
		} else if result.FirstDifference != nil {
			text = result.FirstDifference.Reason
		}
		if result.Counts != c.want || !strings.Contains(text, c.text) || (text == "") != (c.text == "") {
			t.Errorf("%s: got %+v and %q, want %+v and %q", c.name, result.Counts, text, c.want, c.text)
		}
	}
}
