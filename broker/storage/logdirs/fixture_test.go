package logdirs

import (
	"errors"
	"os"
	"testing"

	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/producer"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// testNow is the broker's clock in tests, in milliseconds.
const testNow = 1_700_000_000_000

// testOptions returns the options for a log in dir with the default config.
func testOptions(t testing.TB, fsys vfs.FS, dir string) storage.Options {
	t.Helper()
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return storage.Options{
		Partition: kafka.TopicPartition{Topic: "orders", Partition: 3}, Dir: dir,
		Files:  storage.NewFiles(fsys, 8),
		Config: defaultConfig(), ProducerExpirationMs: 86_400_000, NowMs: testNow,
	}
}

func defaultConfig() storage.LogConfig { return storage.NewLogConfig(config.Layers{}, nil) }

func mustOpen(t testing.TB, o storage.Options) *storage.Log {
	t.Helper()
	l, err := storage.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// appendN appends batches and returns the bytes that the log should store for them.
func appendN(t testing.TB, l *storage.Log, batches, perBatch, size int, epoch kafka.LeaderEpoch) []byte {
	t.Helper()
	var all []byte
	for i := range batches {
		data := storagetest.Records(perBatch, size, testNow+int64(i))
		want := l.LogEnd()
		a, err := l.AppendLeader(data, epoch, storage.AppendOptions{NowMs: testNow})
		if err != nil {
			t.Fatal(err)
		}
		if a.First != want || a.Last != want+kafka.Offset(perBatch)-1 {
			t.Fatalf("appended offsets %d to %d, want first offset %d", a.First, a.Last, want)
		}
		all = append(all, data...)
	}
	return all
}

// removeOld removes the segments below the log start offset and deletes their files, as the background tasks of Dirs do.
func removeOld(l *storage.Log) error {
	paths, err := l.DeleteOldSegments(testNow)
	for _, path := range paths {
		err = errors.Join(err, os.Remove(path))
	}
	return err
}

// corruptBatch corrupts the length field of the batch at an offset, and reads the batch so that the log detects it.
func corruptBatch(t *testing.T, fsys vfs.FS, l *storage.Log, at kafka.Offset) {
	t.Helper()
	where, err := l.Locate(at)
	if err != nil {
		t.Fatal(err)
	}
	storagetest.Overwrite(t, fsys, where.File, where.Position+8, 0xff, 0xff, 0xff, 0xff)
	if _, err := l.Read(at, 1<<20, l.LogEnd(), true); errcode.CodeOf(err) != errcode.CorruptMessage {
		t.Fatalf("read of the corrupt batch at offset %d: got %v, want CORRUPT_MESSAGE", at, err)
	}
}

// wantReadable verifies that the last batch of the log can be read at its first offset.
func wantReadable(t *testing.T, l *storage.Log, a storage.Appended, size int) {
	t.Helper()
	s, err := l.Read(a.First, 1<<20, l.LogEnd(), true)
	if err != nil || s.Len() != size {
		t.Errorf("read at offset %d: got %d bytes, %v; want %d", a.First, s.Len(), err, size)
	}
	s.Release()
}

// appendSequence appends the one-record batch of producer 7 with a sequence number and returns its offset.
func appendSequence(t *testing.T, l *storage.Log, sequence int32) kafka.Offset {
	t.Helper()
	b := batch.NewBuilder(batch.Compression{})
	b.SetProducer(7, 0, sequence, false)
	b.Add(testNow, nil, make([]byte, 3000))
	a, err := l.AppendLeader(b.AppendTo(nil, 0, 0), 0, storage.AppendOptions{Origin: producer.Client, NowMs: testNow})
	if err != nil {
		t.Fatalf("sequence %d: %v", sequence, err)
	}
	return a.First
}

// appendPipeline appends sequence numbers 0 to 7, each at the offset of the same number.
func appendPipeline(t *testing.T, l *storage.Log) {
	t.Helper()
	for sequence := range int32(8) {
		appendSequence(t, l, sequence)
	}
}

func checkRetriesAreRecognized(t *testing.T, l *storage.Log) {
	t.Helper()
	for sequence := int32(8 - producer.Retained); sequence < 8; sequence++ {
		if at := appendSequence(t, l, sequence); at != kafka.Offset(sequence) {
			t.Errorf("the retry of sequence %d got offset %d", sequence, at)
		}
	}
}

func mustSucceed(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// appendKeyed appends and commits one record with a header. It is the first record of the producer, unless id is negative.
func appendKeyed(t *testing.T, l *storage.Log, id kafka.ProducerID, key string, nowMs int64) {
	t.Helper()
	b := batch.NewBuilder(batch.Compression{})
	if id >= 0 {
		b.SetProducer(id, 0, 0, false)
	}
	b.Add(nowMs, []byte(key), []byte("v"), batch.Header{Key: "h", Value: []byte("v")})
	if a, err := l.AppendLeader(b.AppendTo(nil, 0, 0), 0, storage.AppendOptions{NowMs: nowMs}); err != nil || a.Duplicate {
		t.Fatal(a, err)
	}
	l.SetHighWatermark(l.LogEnd())
}

// keyedOffsets verifies the records that appendKeyed has written and returns their offsets.
func keyedOffsets(t *testing.T, l *storage.Log) (offsets []kafka.Offset) {
	t.Helper()
	for v, err := range batch.All(storagetest.ReadAll(t, l, 1<<20)) {
		mustSucceed(t, err)
		mustSucceed(t, v.CheckCRC())
		it := v.Records()
		for it.Next() {
			if r := it.Record(); r.HeaderCount != 1 || v.BaseTimestamp()+r.TimestampDelta != v.MaxTimestamp() {
				t.Fatalf("the record at offset %d has lost its header or its timestamp: %+v", it.Offset(), r)
			}
			offsets = append(offsets, it.Offset())
		}
		mustSucceed(t, it.Err())
	}
	return offsets
}

// cleanEpoch returns the broker epoch in which all directories were shut down cleanly, or NoBrokerEpoch.
func cleanEpoch(d *Dirs) kafka.BrokerEpoch {
	states := d.StartupStates()
	for _, s := range states {
		if !s.Clean || s.Epoch != states[0].Epoch {
			return kafka.NoBrokerEpoch
		}
	}
	return states[0].Epoch
}

func offlineIDs(d *Dirs) (ids []kafka.DirectoryID) {
	for _, s := range d.StartupStates() {
		if s.Err != nil {
			ids = append(ids, s.ID)
		}
	}
	return ids
}
