package storage

import (
	"bytes"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// fuzzDir returns the options for an in-memory directory that contains the given files.
func fuzzDir(t testing.TB, files map[string][]byte) Options {
	t.Helper()
	mem := pebblevfs.NewMem()
	o := testOptions(t, mem, "/orders-3")
	for name, data := range files {
		f, err := vfs.Create(mem, mem.PathJoin(o.Dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write(bytes.Clone(data)); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return o
}

// seedLog returns the files of a log that has one segment with five batches.
func seedLog(t testing.TB) map[string][]byte {
	t.Helper()
	o := fuzzDir(t, nil)
	o.Config.IndexIntervalBytes = 100
	l := mustOpen(t, o)
	for i := range int32(5) {
		b := batch.NewBuilder(batch.Compression{})
		b.SetProducer(5, 0, i, false)
		b.Add(testNow+int64(i), []byte("k"), make([]byte, 90))
		if _, err := l.AppendLeader(b.AppendTo(nil, 0, 0), 0, AppendOptions{NowMs: testNow}); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	names, err := o.Files.FS().List(o.Dir)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	for _, name := range names {
		if files[name], err = logfile.Read(o.Files.FS(), o.Files.FS().PathJoin(o.Dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// FuzzRecover recovers a segment with arbitrary content after an unclean shutdown. The result must be a prefix of the input that consists of complete
// batches with valid checksums, and must be unchanged after reopening.
func FuzzRecover(f *testing.F) {
	const name = "00000000000000000000.log"
	data := seedLog(f)[name]
	f.Add(data)
	f.Add(data[:len(data)-7])
	f.Add(append(bytes.Clone(data), make([]byte, 300)...))
	for _, dir := range apacheDirs(f) {
		f.Add(logBytes(f, dir))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		o := fuzzDir(t, map[string][]byte{name: data})
		l, err := Open(o)
		if err != nil {
			return // The input has messages in an old format.
		}
		kept := segmentBytes(t, l)
		if !bytes.HasPrefix(data, kept) {
			t.Fatalf("the %d recovered bytes are not a prefix of the %d input bytes", len(kept), len(data))
		}
		for v, err := range batch.All(kept) {
			if err != nil || v.CheckCRC() != nil {
				t.Fatalf("recovery kept an invalid batch: %v, %v", err, v.CheckCRC())
			}
		}
		end := l.LogEnd()
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		for _, clean := range []bool{true, false} {
			o.Clean, o.Files = clean, NewFiles(o.Files.FS(), 4)
			again := mustOpen(t, o)
			if again.LogEnd() != end || !bytes.Equal(segmentBytes(t, again), kept) {
				t.Fatalf("clean %v: got log end offset %d, want %d", clean, again.LogEnd(), end)
			}
			if err := again.Close(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// segmentBytes returns the content of the log's only segment.
func segmentBytes(t testing.TB, l *Log) []byte {
	t.Helper()
	data, err := logfile.Read(l.dir.FS, l.dir.At("00000000000000000000.log"))
	if err != nil || int64(len(data)) != l.Size() {
		t.Fatalf("%d bytes, size %d: %v", len(data), l.Size(), err)
	}
	return data
}

// fuzzIndexFile opens a log in which the named index file has arbitrary content. Every batch must still be served correctly.
func fuzzIndexFile(f *testing.F, name string) {
	files := seedLog(f)
	f.Add(files[name], true)
	f.Add([]byte{}, true)
	f.Add(make([]byte, 120), false)
	f.Add(append(bytes.Clone(files[name]), 0xff, 0xff, 0xff, 0xff, 0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 1), true)
	want := files["00000000000000000000.log"]
	f.Fuzz(func(t *testing.T, data []byte, clean bool) {
		mine := map[string][]byte{}
		for k, v := range files {
			mine[k] = v
		}
		mine[name] = data
		o := fuzzDir(t, mine)
		o.Clean = clean
		l, err := Open(o)
		if err != nil {
			t.Fatalf("cannot open a log with an intact segment: %v", err)
		}
		defer l.Close()
		for v := range batch.All(want) {
			s, err := l.Read(v.BaseOffset(), 1, 5, true)
			if err != nil {
				t.Fatal(err)
			}
			got, err := s.AppendTo(nil)
			s.Release()
			if err != nil || !bytes.Equal(got, v) {
				t.Fatalf("read at offset %d: got %d bytes that do not match: %v", v.BaseOffset(), len(got), err)
			}
			if found, err := l.OffsetForTimestamp(v.MaxTimestamp()); err != nil || found.Offset != v.BaseOffset() {
				t.Fatalf("lookup of the timestamp of offset %d: got %+v, %v", v.BaseOffset(), found, err)
			}
		}
		if err := l.TruncateTo(2); err != nil || l.LogEnd() != 2 {
			t.Fatalf("truncation: got log end offset %d, %v; want 2", l.LogEnd(), err)
		}
	})
}

func FuzzOffsetIndex(f *testing.F) { fuzzIndexFile(f, "00000000000000000000.index") }

func FuzzTimeIndex(f *testing.F) { fuzzIndexFile(f, "00000000000000000000.timeindex") }

// FuzzVerify checks that verifyPartition never returns an error because of the content of the files.
func FuzzVerify(f *testing.F) {
	files := seedLog(f)
	f.Add(files["00000000000000000000.log"], files["00000000000000000000.index"], files["00000000000000000000.timeindex"])
	f.Fuzz(func(t *testing.T, log, index, times []byte) {
		o := fuzzDir(t, map[string][]byte{
			"00000000000000000000.log": log, "00000000000000000000.index": index, "00000000000000000000.timeindex": times,
		})
		if _, err := verifyPartition(o.Files.FS(), o.Dir); err != nil {
			t.Fatal(err)
		}
	})
}
