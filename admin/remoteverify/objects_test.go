package remoteverify

import (
	"strings"
	"testing"

	"kvorum/admin/remoteverify/internal/core"
	"kvorum/admin/remoteverify/report"
	"kvorum/broker/remote/bucket"
	remote "kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/internal/kafka"
)

// emptyManifest describes a segment that compaction has emptied, in the format of Aiven's plugin.
const emptyManifest = `{"version":"1","compression":false,
"chunkIndex":{"type":"fixed","originalChunkSize":4096,"originalFileSize":0,"transformedChunkSize":4096,"finalTransformedChunkSize":0},
"segmentIndexes":{"offset":{"position":0,"size":0},"timestamp":{"position":0,"size":0},"producerSnapshot":{"position":0,"size":0},
"leaderEpoch":{"position":0,"size":8},"transaction":null}}`

// TestOnlyAnEmptySegmentNeedsNoLogObject covers the plugin's S3 backend, which writes no object of 0 bytes.
func TestOnlyAnEmptySegmentNeedsNoLogObject(t *testing.T) {
	store, err := bucket.OpenDirectory(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	const location object.Location = "events/0/segment"
	v := &verification{Options: Options{Store: store, Checksums: true}, sizes: map[string]*objectSizes{string(location): {-1, -1, -1}}}
	for kind, content := range map[object.Kind]string{object.ManifestObject: emptyManifest, object.IndexesObject: "0\n1\n0 0\n"} {
		key, size := location.Key(kind), int64(len(content))
		if err := store.Put(t.Context(), key, strings.NewReader(content), size); err != nil {
			t.Fatal(err)
		}
		v.recordSize(bucket.Object{Key: key, Size: size})
	}
	if finding, err := v.inspect(t.Context(), &core.Segment{Location: string(location)}); finding != nil || err != nil {
		t.Errorf("empty segment: got %+v, %v; want no finding", finding, err)
	}
	finding, err := v.inspect(t.Context(), &core.Segment{Location: string(location), Segment: remote.Segment{Size: 1}})
	if err != nil || finding == nil || finding.Kind != report.Missing || finding.Key != location.Key(object.LogObject) {
		t.Errorf("segment with records: got %+v, %v; want a missing log object", finding, err)
	}
}

func TestOnlyDeletionsSinceTheListingAreRetained(t *testing.T) {
	for want, sizes := range []map[string]*objectSizes{nil, {}} {
		v := &verification{catalogs: map[remote.Partition]*remote.Catalog{}, segments: map[remote.SegmentID]*core.Segment{}, sizes: sizes}
		r := remote.Record{Type: remote.SegmentAdded, Segment: remote.Segment{Epochs: []kafka.EpochStart{{}}}}
		for ; r.Segment.State <= remote.DeleteFinished; r.Segment.State++ {
			if err := v.apply(r.Append(nil)); err != nil {
				t.Fatal(err)
			}
			r.Type = remote.SegmentUpdated
		}
		if len(v.segments) != want {
			t.Errorf("got %d segments, want %d", len(v.segments), want)
		}
	}
}
