package reader

import (
	"bytes"
	"regexp"
	"testing"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/storage"
)

var manifestSizes = regexp.MustCompile(`("originalFileSize"|"finalTransformedChunkSize"):\d+`)

// makeEmpty replaces a segment with what Apache Kafka and the plugin's S3 backend store for a segment that compaction has emptied. It has no log object,
// and its largest timestamp is the modification time of its file.
func (f *fixture) makeEmpty(segment int, modifiedMs int64) {
	f.dropChecksums(segment)
	f.edit(segment, object.ManifestObject, func(data []byte) []byte { return manifestSizes.ReplaceAll(data, []byte("$1:0")) })
	f.edit(segment, object.LogObject, func([]byte) []byte { return nil })
	f.segments[segment].Size, f.segments[segment].MaxTimestampMs = 0, modifiedMs
	f.catalog = core.Catalog{}
	for _, s := range f.segments {
		f.setState(s, core.CopyStarted)
		f.setState(s, core.CopyFinished)
	}
}

func TestEmptySegmentOfApacheKafka(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.fill(3, 10, 100)
	l := f.upload(object.Options{ChunkSize: 4000})
	f.makeEmpty(1, testNow+1000)
	r, stop := f.start(Config{CacheBytes: 1 << 20})
	defer stop()

	want := storage.TimestampOffset{TimestampMs: testNow + 29, Offset: 29}
	if got, err := r.MaxTimestamp(t.Context(), testPartition, l, noRecord); got != want || err != nil {
		t.Errorf("MaxTimestamp = %v, %v; want %v", got, err, want)
	}
	want = storage.TimestampOffset{TimestampMs: testNow + 20, Offset: 20}
	if got, _, err := r.OffsetForTimestamp(t.Context(), testPartition, l, testNow+15); got != want || err != nil {
		t.Errorf("OffsetForTimestamp = %v, %v; want %v", got, err, want)
	}
	if got, err := consume(r, l, 0, 30, 1000); !bytes.Equal(got, append(f.local(0, 10), f.local(20, 30)...)) || err != nil {
		t.Errorf("read %d bytes and error %v, want the records of the other two segments", len(got), err)
	}
	r.Check(t.Context(), testPartition, f.segments[1], func() bool { return true })
	if problems := r.Problems(); len(problems) > 0 {
		t.Errorf("the problems are %+v", problems)
	}
}
