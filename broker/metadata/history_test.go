package metadata

import (
	"errors"
	"log/slog"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/snapshot"
	"kvorum/snapshot/loader"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// The log starts at offset 10. Apache Kafka has left a later snapshot, which lacks the ID.
func TestHistorySurvivesASnapshotOfApacheKafka(t *testing.T) {
	f := &Fetcher{store: must(metadatalog.Open(t.TempDir(), metadatalog.Options{Log: slog.New(slog.DiscardHandler)}))}
	defer f.Close()
	f.snapshots = must(snapshot.OpenDir(nil, t.TempDir()))
	imageBefore := func(end kafka.Offset) *image.Image {
		d := image.NewDelta(image.Empty())
		if err := d.Replay(&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MaxMetadataVersion)}); err != nil {
			t.Fatal(err)
		}
		return d.Apply(image.Position{Offset: end - 1, Epoch: 1})
	}
	own := historyid.History{ID: kafka.UUID{1}, Since: 5}
	check := func(when string) {
		t.Helper()
		if err := f.readHistory(); err != nil || f.history.Load().History.ID != own.ID || f.history.Load().End != 12 {
			t.Fatalf("%s: got %+v, %v", when, f.history.Load(), err)
		}
	}
	noOp := must(record.Message{Record: &record.NoOpRecord{}}.Append(nil))
	err := f.store.Reset(kafka.EpochOffset{Offset: 10, Epoch: 1}, 0, nil)
	if err = errors.Join(err, f.store.Append(metadatalog.Append{Batches: batch.AppendData(batch.AppendData(nil, 10, 1, 1, [][]byte{noOp}), 11, 1, 1,
		[][]byte{noOp})})); err != nil {
		t.Fatal(err)
	}
	if err := f.readHistory(); !errors.Is(err, nodedir.ErrCorrupt) {
		t.Errorf("without a snapshot: got %v, want corruption", err)
	}
	must(loader.SaveSnapshot(f.snapshots, must(own.AddTo(imageBefore(10))), snapshot.Header{}, 1))
	must(loader.SaveSnapshot(f.snapshots, imageBefore(11), snapshot.Header{}, 1))
	check("with both snapshots")
	if err := errors.Join(f.saveSnapshot(imageBefore(12)), f.snapshots.DeleteBefore(12, 1)); err != nil {
		t.Fatal(err)
	}
	check("with a snapshot of an image that lacks the ID")
}
