package object

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"reflect"
	"strings"
	"testing"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
)

const goldenLocation Location = "c1/zero-ey6Gy27BRY27SJjWeHuHUw/0/00000000000000000000-FbVFE99URDOUiycqvdXfmg"

var (
	kinds = []Kind{LogObject, IndexesObject, ManifestObject}
	modes = []string{"plain", "compressed", "encrypted", "encrypted-compressed"}
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func testdata(name string) []byte {
	if name == "plain.log" {
		return must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(testdata(name + ".gz"))))))
	}
	return must(os.ReadFile("testdata/" + name))
}

func testKeys() Keyring {
	return Keyring{"test": must(ParseKeyPair(testdata("test-only-public.pem"), testdata("test-only-private.pem")))}
}

func modeOptions(mode string, chunkSize int) Options {
	o := Options{Prefix: "c1/", ChunkSize: chunkSize, Compress: strings.Contains(mode, "compressed"), Keys: testKeys()}
	if strings.Contains(mode, "encrypted") {
		o.KeyID = "test"
	}
	return o
}

// goldenSource returns the segment that the objects in testdata hold.
func goldenSource() Source {
	log, indexes := testdata("plain.log"), testdata("plain.indexes")
	return Source{
		Partition: core.Partition{TopicPartition: kafka.TopicPartition{Topic: "zero"}, TopicID: must(kafka.ParseUUID("ey6Gy27BRY27SJjWeHuHUw"))},
		Segment: core.Segment{
			ID: core.SegmentID(must(kafka.ParseUUID("FbVFE99URDOUiycqvdXfmg"))), Last: 1020, MaxTimestampMs: 1798264176732, EventMs: 1798264177268,
			Epochs: []kafka.EpochStart{{}}, Size: int32(len(log)), Broker: 1,
		},
		Log:     bytes.NewReader(log),
		Indexes: Indexes{indexes[:528], indexes[528:576], indexes[576:632], indexes[632:]},
	}
}

func newStore(t *testing.T) bucket.Store { return must(bucket.OpenDirectory(t.TempDir())) }

func put(t *testing.T, store bucket.Store, kind Kind, data []byte) {
	t.Helper()
	if err := store.Put(t.Context(), goldenLocation.Key(kind), bytes.NewReader(data), int64(len(data))); err != nil {
		t.Fatal(err)
	}
}

func get(t *testing.T, store bucket.Store, kind Kind) []byte {
	body := must(store.Get(t.Context(), goldenLocation.Key(kind), 0, -1))
	defer body.Close()
	return must(io.ReadAll(body))
}

func pluginStore(t *testing.T, mode string) bucket.Store {
	store := newStore(t)
	for _, kind := range kinds {
		put(t, store, kind, testdata(mode+string(kind)))
	}
	return store
}

func readAll(t *testing.T, store bucket.Store, keys Keyring) (log []byte, indexes Indexes, err error) {
	r, err := Open(t.Context(), store, goldenLocation, keys)
	if err != nil {
		return nil, indexes, err
	}
	for i := range r.Chunks() {
		chunk, err := r.Chunk(t.Context(), i)
		if err != nil {
			return nil, indexes, err
		}
		log = append(log, chunk...)
	}
	for i := range indexCount {
		if indexes[i], err = r.Index(t.Context(), i); err != nil {
			break
		}
	}
	return log, indexes, err
}

func wantContent(t *testing.T, store bucket.Store, source Source) {
	t.Helper()
	log, indexes, err := readAll(t, store, testKeys())
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(log, must(io.ReadAll(io.NewSectionReader(source.Log, 0, int64(source.Segment.Size))))) {
		t.Error("the log differs")
	}
	for i := range indexCount {
		if !bytes.Equal(indexes[i], source.Indexes[i]) {
			t.Errorf("the %s index differs", i)
		}
	}
	p, s := must(LoadManifest(t.Context(), store, goldenLocation)).Describe()
	if p != source.Partition || !reflect.DeepEqual(s, source.Segment) {
		t.Errorf("the manifest describes %v %+v, want %v %+v", p, s, source.Partition, source.Segment)
	}
}

func wantError(t *testing.T, err, target error, kind Kind) {
	t.Helper()
	if !errors.Is(err, target) || !strings.Contains(err.Error(), goldenLocation.Key(kind)) {
		t.Errorf("got error %v, want %q for the %s object", err, target, kind)
	}
}
