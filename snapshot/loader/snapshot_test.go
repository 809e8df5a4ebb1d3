package loader

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/snapshot"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// emptyDir returns an empty snapshot directory.
func emptyDir(t testing.TB) *snapshot.Dir {
	t.Helper()
	d, err := snapshot.OpenDir(vfs.Default, t.TempDir())
	must(t, err)
	return d
}

// TestGoldenImages loads Apache Kafka's snapshots as images, saves the images, and loads them again.
func TestGoldenImages(t *testing.T) {
	files, err := filepath.Glob("../testdata/golden/*/*.checkpoint")
	must(t, err)
	topics := 0
	for _, path := range files {
		id, ok := snapshot.ParseName(filepath.Base(path))
		if !ok || id == snapshot.Bootstrap {
			continue
		}
		r, err := snapshot.OpenFile(vfs.Default, path)
		must(t, err)
		im, err := readImage(id, r)
		must(t, errors.Join(err, r.Close()))
		topics += im.TopicCount()
		d := emptyDir(t)
		got, err := SaveSnapshot(d, im, r.Header(), 77)
		must(t, err)
		if got != id {
			t.Fatalf("%s: saved as %+v", path, got)
		}
		again, err := d.Open(id)
		must(t, err)
		im2, err := readImage(id, again)
		must(t, errors.Join(err, again.Close()))
		if !im.Equal(im2) || im.At() != im2.At() {
			t.Errorf("%s: the image changed in a round trip", path)
		}
		h, want := again.Header(), r.Header()
		if h.LastContainedLogTimestampMs != want.LastContainedLogTimestampMs || (h.Voters == nil) != (want.Voters == nil) {
			t.Errorf("%s: header %+v", path, h)
		}
	}
	if topics == 0 {
		t.Fatal("no topics in any checkpoint")
	}
}

// TestUnknownRecordIsNotCorruption checks that a snapshot with a record that cannot be decoded or applied is not treated as corrupt and stays in place.
func TestUnknownRecordIsNotCorruption(t *testing.T) {
	orphan, err := record.Message{Record: &record.PartitionRecord{TopicID: kafka.UUID{1}}}.Append(nil)
	must(t, err)
	for name, value := range map[string][]byte{"unknown type": []byte("\x01\xff\x01\x00\x00"), "partition without topic": orphan} {
		d := emptyDir(t)
		w, err := d.Create(kafka.EpochOffset{Offset: 20, Epoch: 1}, snapshot.Header{}, 2)
		must(t, err)
		must(t, errors.Join(w.Append(value), w.Finish()))
		_, ok, corruptFiles, err := d.LoadLatest(0, func(id kafka.EpochOffset, r *snapshot.Reader) error {
			_, err := readImage(id, r)
			return err
		})
		if ok || err == nil || len(corruptFiles) != 0 || errors.Is(err, snapshot.ErrCorrupt) || len(d.List()) != 1 {
			t.Errorf("%s: %v, %v, %v, %v", name, ok, corruptFiles, err, d.List())
		}
	}
}

func TestSaveOfEmptyImage(t *testing.T) {
	d := emptyDir(t)
	if _, err := SaveSnapshot(d, image.Empty(), snapshot.Header{}, 0); err == nil {
		t.Fatal("SaveSnapshot accepted an empty image")
	}
	if _, ok := d.Latest(); ok {
		t.Fatal("found a snapshot in a directory that should be empty")
	}
}

func TestOlderSnapshotUnderALaterNameIsCorrupt(t *testing.T) {
	path := t.TempDir()
	d, err := snapshot.OpenDir(nil, path)
	must(t, err)
	older, err := SaveSnapshot(d, image.NewSnapshotDelta().Apply(image.Position{Offset: 9, Epoch: 1}), snapshot.Header{}, 1)
	must(t, err)
	must(t, os.Link(filepath.Join(path, snapshot.Name(older)), filepath.Join(path, snapshot.Name(kafka.EpochOffset{Offset: 20, Epoch: 1}))))
	d, err = snapshot.OpenDir(nil, path)
	must(t, err)
	loaded, _, corrupt, err := d.LoadLatest(0, func(kafka.EpochOffset, *snapshot.Reader) error { return nil })
	if err != nil || loaded != older || len(corrupt) != 1 {
		t.Errorf("loaded %+v, %v, and set aside %v; want %+v", loaded, err, corrupt, older)
	}
}
